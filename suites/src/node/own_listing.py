"""Prints the tests that Node's own runner would run, for own_listing.rs: one line of JSON each.

usage, in the root of a checkout: python3 own_listing.py LEFT-OUT,SUITES [--default-suites=ALL,SUITES] [test.py's arguments]

With --default-suites, it prints only the names of the suites that run by default.

The code of tools/test.py selects, classifies and runs each test. Only the start of the test's process is replaced.
"""

import sys

if sys.version_info[0] < 3:
  sys.exit('python3 is Python %d.%d' % sys.version_info[:2])

import functools
import importlib.util
import inspect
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
# If these were not replaced, the tests would run.
for name in 'RunProcess', 'RunTestCases':
  if not hasattr(test, name):
    sys.exit('tools/test.py has no function ' + name)


def answer(value):
  ANSWERS.write('\nflotilla: %s\n' % json.dumps(value))


@functools.lru_cache(maxsize=None)
def judge(kind):
  """Returns a name for the code that judges the tests of a class."""
  method = getattr(kind, 'IsFailureOutput', None)
  if not method or ''.join(inspect.getsource(method).split()).endswith('):returnoutput.exit_code!=0'):
    return 'exit code'
  return method.__qualname__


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
      'file': os.path.abspath(case.file),
      'judge': judge(type(case)),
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
      answer(case.path[0] if all_suites else describe(case, flaky_tests))
  return {'allPassed': True, 'failed': []}


def note_classification(kind):
  classify = kind.ClassifyTests

  def classify_tests(*args):
    classified.append(True)
    return classify(*args)

  kind.ClassifyTests = classify_tests


def hide_suites():
  """Keeps the code of suites that are left out from running, since it may be broken. Their status files still count."""
  load = test.TestRepository.GetConfiguration

  def configuration(repository, context):
    name = os.path.basename(repository.path)
    if name not in LEFT_OUT:
      return load(repository, context)
    hidden = test.TestConfiguration(context, repository.path, name)
    hidden.ListTests = lambda *_: []
    return hidden

  test.TestRepository.GetConfiguration = configuration


arguments = sys.argv[2:]
all_suites = None
if arguments[0].startswith('--default-suites='):
  all_suites = arguments.pop(0).split('=', 1)[1].split(',')
  # Without this function, all tests have to be listed.
  if hasattr(test, 'ArgsToTestPaths'):
    paths = test.ArgsToTestPaths('test', [], all_suites)
    for suite in all_suites:
      if any(path[0].match(suite) for path in paths):
        answer(suite)
    sys.exit()

classified = []
for kind in vars(test).values():
  if inspect.isclass(kind) and 'ClassifyTests' in vars(kind):
    note_classification(kind)
if hasattr(test, 'TestRepository') and hasattr(test, 'TestConfiguration'):
  hide_suites()
test.RunTestCases = list_tests
# The runner starts the binary several times, and looks for its end after longer and longer pauses.
test.INITIAL_SLEEP_TIME, test.SLEEP_TIME_FACTOR = 0.0005, 1
sys.argv = [RUNNER] + arguments
# The result is also 1 if no test would run. That is an answer, unless the runner has not got as far as the tests.
code = test.Main()
sys.exit(0 if classified else code)
