"""Prints the tests that Node's upstream runner would run, for upstream_listing.rs: one line of JSON each.

usage, in the root of a checkout: python3 upstream_listing.py LEFT-OUT,SUITES [--default-suites=ALL,SUITES] [test.py's arguments]

With --default-suites, it prints only the names of the suites that run by default.

The code of tools/test.py selects, classifies and runs each test. Only the start of the test's process is replaced.
"""

import functools
import importlib.util
import inspect
import json
import os
import sys
import zlib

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
# Checksums of the methods that turn an output into an outcome in Node 18 to 26: those of TestOutput, and DidFail.
KNOWN_JUDGING = {0xde3b9831, 0xfd397ea5, 0xc596e300, 0xb354245a, 0x461b7a73}
# The variables that Node's runner unsets. They are listed even if they are not set here, since they may be on other machines.
REMOVED = {'NODE_OPTIONS', 'NODE_PATH', 'NODE_REPL_EXTERNAL_MODULE'}

# The suites import the runner as `test`, which is also the name of a standard Python package.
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
def code_of(function):
  return ''.join(inspect.getsource(function).split())


def method(case, name):
  """Returns the function behind a method, or None."""
  found = getattr(case, name, None)
  return getattr(found, '__func__', found)


def judge(case):
  """Returns a name for the code that judges the output of a test."""
  function = method(case, 'IsFailureOutput')
  if not function:
    return 'template' if hasattr(case, 'expected') else 'exit code'
  return 'exit code' if code_of(function).endswith('):returnoutput.exit_code!=0') else function.__qualname__


def unknown_judging(case, result):
  """Returns the name of an unknown function that affects the outcome of a test, or None."""
  functions = [function for name, function in vars(type(result)).items() if name != '__init__']
  for function in filter(inspect.isfunction, functions + [method(case, 'DidFail')]):
    if zlib.crc32(code_of(function).encode()) not in KNOWN_JUDGING:
      return function.__qualname__
  # `runner` itself inspects the judges that are defined in a testcfg.py.
  function = method(case, 'IsFailureOutput')
  if function and judge(case) != 'exit code' and not function.__code__.co_filename.endswith('testcfg.py'):
    return function.__qualname__
  return None


def start(case):
  """Runs a test without spawning its process. Returns how it would be spawned, its limits, and the runner's result."""
  started, limits = {}, {}

  def run_process(context, timeout, args, env=os.environ, stdin=None, preexec_fn=None, stdout=None, stderr=None, **others):
    env = {name: SUPPLIED.get(name, value) for name, value in env.items()}
    others = sorted(name for name, value in others.items() if value is not None)
    started.update(timeout=timeout, argv=args, env=env, input=bool(stdin), others=others)
    if preexec_fn:
      preexec_fn()
    return None, 0, False

  test.RunProcess = run_process
  if resource:
    names = {resource.RLIMIT_AS: 'AS', resource.RLIMIT_CORE: 'CORE'}
    resource.setrlimit = lambda which, values: limits.update({names.get(which): values[0]})
  return started, limits, case.Run()


def check_start(case, started):
  """Exits if `runner` could not start a test the same way as the upstream runner."""
  if started['others']:
    sys.exit('a test is started with unknown settings: ' + ', '.join(started['others']))
  if type(case) in checked_kinds:
    return
  checked_kinds.add(type(case))
  case.serial_id, case.thread_id = 7, 3
  if start(case)[0] != started:
    sys.exit('the command or the variables of a test change from run to run, or with the number of its thread')


def describe(case, flaky_tests):
  started, limits, result = start(case)
  check_start(case, started)
  # `runner` provides the test's terminal without this script.
  in_terminal = any(word.endswith('pseudo-tty.py') for word in started['argv'][:2])
  env = started['env']
  changed = {name for name in set(env) | set(INHERITED) if env.get(name) != INHERITED.get(name)}
  name = '/'.join(case.path)
  is_tolerated = flaky_tests == 'dontcare' and 'flaky' in case.outcomes
  return {
      'name': os.path.splitext(name)[0] if case.file.replace(os.sep, '/').endswith(name) else name,
      'variant': 'default',
      'file': os.path.abspath(case.file),
      'judge': judge(case),
      'unknown_judging': unknown_judging(case, result),
      'argv': started['argv'][2:] if in_terminal else started['argv'],
      'env': {name: env.get(name) for name in changed | (REMOVED - set(env))},
      'facts': {
          'timeout': float(started['timeout']),
          'outcomes': sorted(word.upper() for word in (OUTCOMES if is_tolerated else OUTCOMES & case.outcomes)),
          'slow': 'slow' in case.outcomes,
          'flaky': 'flaky' in case.outcomes,
          'inverted': bool(case.IsNegative()),
          'expected_file': getattr(case, 'expected', None),
          'serial': not case.parallel,
          'terminal': in_terminal,
          'input': started['input'],
          'address_space': limits.get('AS'),
          'no_core': 'CORE' in limits,
      },
  }


def list_tests(cases, _progress, _jobs, flaky_tests, *_, **__):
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
  """Prevents the code of excluded suites from running, since it may be broken. Their status files still apply."""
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

classified, checked_kinds = [], set()
for kind in vars(test).values():
  if inspect.isclass(kind) and 'ClassifyTests' in vars(kind):
    note_classification(kind)
if hasattr(test, 'TestRepository') and hasattr(test, 'TestConfiguration'):
  hide_suites()
test.RunTestCases = list_tests
# The runner spawns the binary several times, and polls for its exit with growing delays.
test.INITIAL_SLEEP_TIME, test.SLEEP_TIME_FACTOR = 0.0005, 1
sys.argv = [RUNNER] + arguments
# The result is also 1 if no test would run. That is a valid listing, unless the runner failed before it reached the tests.
code = test.Main()
sys.exit(0 if classified else code)
