import os
import re
import types

from testrunner import base_runner
from testrunner.local import variants


class TestCase:
  suite = types.SimpleNamespace(name='mjsunit')
  is_slow = is_heavy = False
  output_proc = None

  def __init__(self, name, variant, options):
    self.name, self.variant, self.options = name, variant, options
    self.file = os.path.join(options.test_root, 'mjsunit', name + '.js')

  @property
  def expected_outcomes(self):
    refused = variants.INCOMPATIBLE_FLAGS_PER_VARIANT[self.variant]
    return ['FAIL'] if set(refused) & set(self._get_source_flags()) else ['PASS']

  def get_command(self, context):
    args = ['--test'] + self._get_files_params() + self.get_flags()
    shell = os.path.join(self.options.outdir, 'd8')
    prefix = (self.options.command_prefix or '').split()
    return types.SimpleNamespace(cmd_prefix=prefix, shell=shell, args=args, env={}, timeout=self.options.timeout)

  def _get_files_params(self):
    return [os.path.join(self.options.test_root, 'mjsunit', 'mjsunit.js'), self.file]

  def get_flags(self):
    return (self._get_random_seed_flags() + self._get_mode_flags() + self._get_extra_flags() +
            self._get_variant_flags() + self._get_source_flags() + self._get_suite_flags() +
            self._get_statusfile_flags())

  def _get_random_seed_flags(self):
    return ['--random-seed=' + self.options.random_seed]

  def _get_mode_flags(self):
    return base_runner.RELEASE_FLAGS

  def _get_extra_flags(self):
    return self.options.extra_flags

  def _get_variant_flags(self):
    return variants.ALL_VARIANT_FLAGS[self.variant]

  def _get_source_flags(self):
    with open(self.file) as source:
      return ' '.join(re.findall(r'// Flags:(.*)', source.read())).split()

  def _get_suite_flags(self):
    return []

  def _get_statusfile_flags(self):
    return []
