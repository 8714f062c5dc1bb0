"""Prints the tests that Node's own runner would run, for own_listing.rs: one line of JSON each.

usage, in the root of a checkout: python3 own_listing.py LEFT-OUT,SUITES [test.py's arguments]

The code of tools/test.py selects, classifies and runs each test. Only the start of the test's process is replaced.
"""

import sys

if sys.version_info[0] < 3:
  sys.exit('python3 is Python %d.%d' % sys.version_info[:2])

import importlib.util
import json
import os

try:
  import resource
except ImportError:
  # Windows has no such limits, and the runner sets none there.
  resource = None

RUNNER = os.path.abspath('tools/test.py')
sys.path[0] = os.path.dirname(RUNNER)
LEFT_OUT = sys.argv[1].split(',')
INHERITED = dict(os.environ)
ANSWERS = sys.stdout
sys.stdout = sys.stderr
OUTCOMES = {'pass', 'fail', 'crash', 'timeout'}
# The values of these variables are only known when a test starts.
SUPPLIED = {'TEST_SERIAL_ID': 'supplied', 'TEST_THREAD_ID': 'supplied'}

# The suites import the runner by the name `test`, which a package of Python has too.
spec = importlib.util.spec_from_file_location('test', RUNNER)
test = sys.modules['test'] = importlib.util.module_from_spec(spec)
spec.loader.exec_module(test)


def describe(case, flaky_tests):
  started, limits = {}, {}

  def start(context, timeout, args, env, stdin, preexec_fn, **_):
    started.update(timeout=timeout, argv=args, env=env, input=bool(stdin))
    if preexec_fn:
      preexec_fn()
    return None, 0, False

  test.RunProcess = start
  if resource:
    names = {resource.RLIMIT_AS: 'AS', resource.RLIMIT_CORE: 'CORE'}
    resource.setrlimit = lambda which, values: limits.update({names.get(which): values[0]})
  case.Run()
  # `runner` gives a test its terminal without this script.
  in_terminal = any(word.endswith('pseudo-tty.py') for word in started['argv'][:2])
  env = {name: SUPPLIED.get(name, value) for name, value in started['env'].items()}
  name = '/'.join(case.path)
  is_excused = flaky_tests == 'dontcare' and 'flaky' in case.outcomes
  return {
      'name': os.path.splitext(name)[0] if case.file.endswith(name) else name,
      'variant': 'default',
      'argv': started['argv'][2:] if in_terminal else started['argv'],
      'env': {name: env.get(name) for name in set(env) | set(INHERITED) if env.get(name) != INHERITED.get(name)},
      'facts': {
          'time limit': float(started['timeout']),
          'expected outcomes': sorted(word.upper() for word in (OUTCOMES if is_excused else OUTCOMES & case.outcomes)),
          'mark SLOW': 'slow' in case.outcomes,
          'mark FLAKY': 'flaky' in case.outcomes,
          'inverted outcome': bool(case.IsNegative()),
          'expected file': getattr(case, 'expected', None),
          'serial execution': not case.parallel,
          'terminal': in_terminal,
          'input': started['input'],
          'address space': limits.get('AS'),
          'ban on core files': 'CORE' in limits,
      },
  }


def list_tests(cases, _progress, _jobs, flaky_tests, *_):
  for case in cases:
    if case.path[0] not in LEFT_OUT:
      ANSWERS.write('\nflotilla: %s\n' % json.dumps(describe(case, flaky_tests)))
  return {'allPassed': True, 'failed': []}


def classify_tests(*args):
  classified.append(True)
  return classify(*args)


classified = []
classify = test.Configuration.ClassifyTests
test.Configuration.ClassifyTests = classify_tests
test.RunTestCases = list_tests
sys.argv = [RUNNER] + sys.argv[2:]
# The result is also 1 if no test would run. That is an answer, unless the runner has not got as far as the tests.
code = test.Main()
sys.exit(0 if classified else code)
