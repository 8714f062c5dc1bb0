"""A small stand-in for Node's tools/test.py, with the names that `runner` relies on when it asks."""

import argparse
import glob
import os
import re
import sys

RunProcess = RunTestCases = None
IGNORED_SUITES = ['pummel']
# For each suite that has one, a function that returns its cases in the place of the usual ones.
OWN_LISTS = {}


class Case:
  outcomes = {'pass'}

  def __init__(self, file, options):
    self.file, self.options, self.env = file, options, {}
    self.path = os.path.splitext(file)[0].split('/')[-2:]
    self.parallel = self.path[0] == 'parallel'

  def IsNegative(self):
    return False

  def Run(self):
    env = dict(os.environ, TEST_SERIAL_ID='0', TEST_THREAD_ID='0', TEST_PARALLEL='%d' % self.parallel, **self.env)
    for name in 'NODE_PATH', 'NODE_OPTIONS', 'NODE_REPL_EXTERNAL_MODULE':
      env.pop(name, None)
    args = [self.options.shell] + self.options.node_args + [self.file]
    RunProcess(None, 120, args=args, env=env, stdin=None, preexec_fn=None)


class Configuration:

  def ClassifyTests(self, cases):
    return [case for case in cases if 'skipped' not in case.file]


def Main():
  parser = argparse.ArgumentParser()
  for name in 'test-root mode flaky-tests skip-tests shell type'.split():
    parser.add_argument('--' + name)
  parser.add_argument('--node-args', action='append', default=[])
  parser.add_argument('tests', nargs='*')
  options = parser.parse_args(sys.argv[1:])
  if options.type:
    print('There is no such type.')
    return 1
  cases = []
  for test in options.tests or [suite for suite in os.listdir(options.test_root) if suite not in IGNORED_SUITES]:
    suite, _, name = test.replace('test/', '', 1).partition('/')
    pattern = re.sub(r'\.js$', '', name or '*').replace('*', '.*')
    files = sorted(glob.glob(os.path.join(options.test_root, suite, 'test-*js')))
    usual = [Case(file, options) for file in files]
    usual = [case for case in usual if re.fullmatch(pattern, case.path[1])]
    cases += OWN_LISTS.get(suite, list)(usual)
  RunTestCases(Configuration().ClassifyTests(cases), None, 1, options.flaky_tests)
