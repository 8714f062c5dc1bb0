import argparse
import fnmatch
import types

from testrunner import base_runner
from testrunner.local.testsuite import TestSuite
from testrunner.objects.testcase import TestCase

VARIANT_ALIASES = {'dev': ['default']}
GC_STRESS_FLAGS = ['--gc-interval=7']
ExecutionProc = None


class NameFilterProc:

  def __init__(self, patterns):
    self.patterns = patterns

  def _filter(self, test):
    return not any(fnmatch.fnmatch('mjsunit/' + test.name, pattern) for pattern in self.patterns)


class StandardTestRunner:

  def execute(self, words):
    parser = argparse.ArgumentParser(allow_abbrev=False)
    for name in 'test-root outdir random-seed command-prefix slow-tests pass-fail-tests'.split():
      parser.add_argument('--' + name)
    parser.add_argument('--variants', default='default')
    parser.add_argument('--timeout', type=int, default=60)
    parser.add_argument('--extra-flags', action='append', default=[])
    parser.add_argument('tests', nargs='*')
    options = parser.parse_args(words)
    base_runner._setup_env()
    patterns = options.tests or [suite + '/*' for suite in base_runner.TEST_MAP['default']]
    assert self._args_to_suite_names(patterns) == ['mjsunit'], 'cannot load the suites'
    execution = ExecutionProc('context')
    suite = TestSuite(options.test_root)
    # Like V8, go over the tests more than once.
    list(suite.ListTests())
    for name in suite.ListTests():
      if not NameFilterProc(patterns)._filter(types.SimpleNamespace(name=name)):
        for variant in options.variants.split(','):
          execution.next_test(TestCase(name, variant, options))
    execution.run()
    return 0

  def _args_to_suite_names(self, patterns):
    return sorted({pattern.split('/')[0] for pattern in patterns})
