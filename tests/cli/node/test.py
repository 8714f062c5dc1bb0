"""A small stand-in for Node's tools/test.py, with the names that `runner verify` relies on."""

import argparse
import glob
import os
import sys


class Case:
  outcomes = {'pass'}

  def __init__(self, file, options):
    self.file, self.options = file, options
    self.path = os.path.splitext(file)[0].split('/')[-2:]
    self.parallel = self.path[0] == 'parallel'

  def IsNegative(self):
    return False

  def Run(self):
    env = dict(os.environ, TEST_SERIAL_ID='0', TEST_THREAD_ID='0', TEST_PARALLEL='%d' % self.parallel)
    for name in 'NODE_PATH', 'NODE_OPTIONS', 'NODE_REPL_EXTERNAL_MODULE':
      env.pop(name, None)
    args = [self.options.shell] + self.options.node_args + [self.file]
    RunProcess(None, 120, args=args, env=env, stdin=None, preexec_fn=None)


class Configuration:
  ClassifyTests = None


def Main():
  parser = argparse.ArgumentParser()
  for name in 'test-root mode flaky-tests skip-tests shell type'.split():
    parser.add_argument('--' + name)
  parser.add_argument('--node-args', action='append', default=[])
  parser.add_argument('tests', nargs='*', default=['*/'])
  options = parser.parse_args(sys.argv[1:])
  if options.type:
    print('There is no such type.')
    return 1
  starts = [os.path.join(options.test_root, test.replace('test/', '')) for test in options.tests]
  files = [file for start in starts for file in glob.glob(start) + glob.glob(start + '/*')]
  RunTestCases([Case(file, options) for file in files if file.endswith('js')], None, 1, options.flaky_tests)
