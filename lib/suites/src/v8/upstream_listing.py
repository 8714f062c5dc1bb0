"""Prints the tests that V8's upstream runner would run, for upstream_listing.rs: one line of JSON each.

usage, in the root of a tree of V8 9.8 or later: python3 upstream_listing.py LEFT-OUT,SUITES [--fast PART/COUNT] [run-tests.py's arguments]

The tree's own classes do all the work. Only the processor that would start the tests, and the progress, are replaced.

--fast also patches V8's loading to avoid repeated work. `runner verify` omits it, and so checks those patches.
It lists one of COUNT parts of the tests, numbered from 0, and its last argument is a JSON file with the selections.
The last line has the number of lines of JSON.
"""

import collections
import contextlib
import copy
import fnmatch
import functools
import gc
import importlib.util
import inspect
import json
import os
import pathlib
import re
import shlex
import sys
import types
import typing
import zlib

ROOT = os.getcwd()
sys.path[0] = os.path.join(ROOT, 'tools')
LEFT_OUT = sys.argv[1].split(',')
IS_FAST = sys.argv[2:3] == ['--fast']
PART, PART_COUNT = map(int, sys.argv[3].split('/')) if IS_FAST else (0, 1)
ARGUMENTS = sys.argv[4:-1] + json.loads(pathlib.Path(sys.argv[-1]).read_bytes()) if IS_FAST else sys.argv[2:]
INHERITED = dict(os.environ)
ANSWERS = sys.stdout
sys.stdout = sys.stderr

# V8 10.8 and later import this package to upload results, which never happens here.
if importlib.util.find_spec('requests') is None:
  sys.modules['requests'] = types.ModuleType('requests')


def find_module(name, directories):
  path = os.path.join(directories[0], name + '.py')
  return open(path), path, None


def load_module(name, _file, path, _description):
  spec = importlib.util.spec_from_file_location(name, path)
  module = sys.modules[name] = importlib.util.module_from_spec(spec)
  spec.loader.exec_module(module)
  return module


# V8 before 12.0 loads its suites with this module, which Python 3.12 removed.
if importlib.util.find_spec('imp') is None:
  sys.modules['imp'] = types.SimpleNamespace(find_module=find_module, load_module=load_module)

from testrunner import standard_runner
from testrunner.testproc import base

# The attributes of V8's judges, with the name of the corresponding `Fact`.
JUDGE = {
    'negative': 'inverted',
    '_expected_fail': 'must_fail',
    'expect_d8_fails': 'must_fail',
    '_expected_exception': 'exception',
    '_async': 'must_complete',
}
EXPECTED_FILES = ['_expected_filename', '_expected_path', '_js_file']
# The errors from optimizing a runner whose internals have changed. Its listing is then slower, but still correct.
CHANGED_INTERFACE = (AttributeError, KeyError, TypeError)


def cached_if_fast(function):
  return functools.lru_cache(1024)(function) if IS_FAST else function


@cached_if_fast
def word(text):
  normalized = os.path.normpath(text)
  return normalized if normalized != text and os.path.isabs(text) and os.path.exists(text) else text


@cached_if_fast
def takes_context(test_class):
  """Since V8 10.5, commands are created by a context."""
  return len(inspect.signature(test_class.get_command).parameters) > 1


def environment_key():
  """Returns a value that changes with the environment, which some tests modify. Decoding the variables would be slow."""
  return tuple(getattr(os.environ, '_data', os.environ).items())


@cached_if_fast
def changed_variables(command_variables, _environment_key):
  env = dict(os.environ, **dict(command_variables))
  return {name: env.get(name) for name in set(env) | set(INHERITED) if env.get(name) != INHERITED.get(name)}


def judge_name(judge):
  """Returns the module that contains the judge, such as `message`, or the class name if that module is `base`."""
  method = getattr(judge, '_is_failure_output', None)
  if not method:
    return type(judge).__module__.replace('testrunner.outproc.', '')
  module = method.__module__.replace('testrunner.outproc.', '')
  return method.__qualname__.split('.')[0] if module == 'base' else module


def source_of(test):
  path = hasattr(test, '_get_source_path') and test._get_source_path()
  return os.path.abspath(path) if path and os.path.isfile(path) else None


def judge_facts(judge):
  facts = {words: getattr(judge, name) for name, words in JUDGE.items() if hasattr(judge, name)}
  files = [getattr(judge, name) for name in EXPECTED_FILES if hasattr(judge, name)]
  facts['expected_file'] = word(str(files[0])) if files else None
  return facts


def describe(test, context):
  # The order matters: querying the expected outcomes may clear a test's marks.
  facts = {'slow': test.is_slow, 'heavy': test.is_heavy}
  command = test.get_command(*context)
  facts['timeout'] = float(command.timeout)
  facts['outcomes'] = sorted(test.expected_outcomes)
  # A suite and a runner from different versions may be incompatible. Everything else about a test can still be compared.
  try:
    judge = test.output_proc
    facts.update(judge_facts(judge))
  except TypeError:
    judge = None
  # `runner` adds the prefix itself to the commands that it runs.
  prefix = [] if IS_FAST else list(map(str, command.cmd_prefix))
  variation = getattr(test, 'procid', '').rpartition('VariantProc')[2]
  return {
      'name': '%s/%s' % (test.suite.name, test.name),
      'variant': test.variant,
      'strict': '-strict-' in variation,
      'reverse': '-fail-phase-reverse' in variation,
      'file': source_of(test),
      'judge': judge and judge_name(judge),
      'argv': prefix + [os.path.abspath(command.shell)] + [word(str(it)) for it in command.args],
      'env': changed_variables(tuple(command.env.items()), environment_key()),
      'facts': facts,
      'fork_server': bool(getattr(command, 'use_fork_server', False)),
  }


def is_in_part(name):
  """Takes a test's name or its file's path in the suite, which are equal up to the first dot."""
  return zlib.crc32(os.fsencode(str(name).replace(os.sep, '/').partition('.')[0])) % PART_COUNT == PART


class Passed(object):
  has_unexpected_output = is_rerun = is_skipped = is_grouped = False
  output = None
  as_list = []


class Listing(base.TestProc):
  """Replaces the processor that would run the tests."""

  count = 0
  # The names of the suites whose loaders only load this part. A loader may know a test by another name than its final one, so
  # dividing such a suite again would lose tests.
  divided_suites = set()

  def __init__(self, first, *_, **__):
    super().__init__()
    self.first = first
    self.waiting = collections.deque()
    self._requirement = base.DROP_RESULT

  def next_test(self, test):
    if test.suite.name in Listing.divided_suites or is_in_part(test.name):
      # The context is the processor's first argument.
      context = [self.first] if takes_context(type(test)) else []
      ANSWERS.write('\nflotilla: %s\n' % json.dumps(describe(test, context)))
      Listing.count += 1
    self.waiting.append(test)
    return True

  def run(self, *_):
    while self.waiting:
      self._send_result(self.waiting.popleft(), Passed())


class NoProgress(base.TestProcObserver):

  def __init__(self, *_, **__):
    super().__init__()

  def finished(self):
    pass


def skip_unselected(suite, selection):
  """Makes a suite's loader filter by name before it constructs a test, which reads the test's source."""
  loader = suite._test_loader
  # A loader that constructs tests in its own way may not name them after their files.
  if loader._create_test.__qualname__ != 'TestLoader._create_test':
    return
  is_excluded = loader._should_filter_by_name
  to_name = loader._filename_to_testname
  name_filter = standard_runner.NameFilterProc(selection)

  def is_filtered(name):
    return name_filter._filter(types.SimpleNamespace(suite=suite, name=str(name).replace(os.sep, '/')))

  def is_unselected(name):
    Listing.divided_suites.add(suite.name)
    return not is_in_part(name) or is_filtered(name)

  # If the filter needs more than a name, fail before the loader is changed.
  is_filtered('')
  loader._should_filter_by_name = lambda file: is_excluded(file) or is_unselected(to_name(file))


class NarrowWalk(object):
  """Like `os.walk`, but omits other parts and what no selection can match, provided that tests are named after their paths from the top."""

  # An invented file, which shows whether a loader names its tests in that way.
  PROBE = os.path.join('flotilla', 'probe.js')

  def __init__(self, patterns):
    self.walk = os.walk
    self.walk_count = 0
    # fnmatch ignores case on Windows.
    patterns = [os.path.normcase(pattern) for pattern in patterns]
    self.globs = [pattern + '*' for pattern in patterns if '*' in pattern]
    self.prefixes = tuple(re.split(r'[*?[]', glob)[0] for glob in self.globs)
    # Extensions such as `.any.js` have several dots, so compare only up to the first.
    self.stems = {pattern.split('.')[0] for pattern in patterns}
    self.parents = {pattern[:end] for pattern in patterns for end, char in enumerate(pattern) if char == os.sep}

  def has_file(self, path):
    return path.split('.')[0] in self.stems or any(fnmatch.fnmatchcase(path, glob) for glob in self.globs)

  def has_directory(self, path):
    return path in self.parents or path.startswith(self.prefixes)

  def __call__(self, top, **options):
    self.walk_count += 1
    yield str(top), [], [self.PROBE]
    for parent, directories, files in self.walk(top, **options):
      prefix = os.path.join(parent[len(str(top)):], '').lstrip(os.sep)
      own_files = [name for name in files if is_in_part(prefix + name)]
      yield parent, directories, [name for name in own_files if self.has_file(os.path.normcase(prefix + name))]
      directories[:] = [name for name in directories if self.has_directory(os.path.normcase(prefix + name))]


def narrow_walks(selection):
  """Makes the loaders of the two large suites list only files that may be selected. V8's filter still decides."""
  generic_loader = sys.modules['testrunner.local.testsuite'].GenericTestLoader
  list_all = generic_loader._list_test_filenames

  # V8 walks once to count the files, and again to load them. Some suites change their root in between.
  @functools.lru_cache(None)
  def list_selected(loader, _root):
    prefix = loader.suite.name + '/'
    walk = os.walk = NarrowWalk(text[len(prefix):] for text in selection if text.startswith(prefix))
    try:
      files = list(list_all(loader))
    finally:
      os.walk = walk.walk
    names = [str(loader._filename_to_testname(file)) + '.js' for file in files if str(file) == walk.PROBE]
    if names != [walk.PROBE] * walk.walk_count:
      return list(list_all(loader))
    return [file for file in files if str(file) != walk.PROBE]

  def list_files(loader):
    with contextlib.suppress(OSError, *CHANGED_INTERFACE):
      overrides = vars(type(loader)).keys() & {'_list_test_filenames', '_to_relpath', '_filename_to_testname', 'list_tests'}
      is_familiar = not overrides and loader._create_test.__qualname__ == 'TestLoader._create_test'
      if is_familiar and loader.suite.name in ('mjsunit', 'test262'):
        return list(list_selected(loader, loader.test_root))
    return list_all(loader)

  if len(inspect.signature(list_all).parameters) == 1:
    generic_loader._list_test_filenames = list_files


def speed_up_loading(selection):
  """Makes suites load only the selected tests, and only once. V8 loads all of them three times."""
  testsuite = sys.modules['testrunner.local.testsuite']
  list_tests = testsuite.TestSuite.ListTests
  loaded = {}

  def list_once(suite):
    if suite not in loaded:
      with contextlib.suppress(*CHANGED_INTERFACE):
        skip_unselected(suite, selection)
      loaded[suite] = list(list_tests(suite))
    return map(copy.copy, loaded[suite])

  if len(inspect.signature(list_tests).parameters) == 1:
    testsuite.TestSuite.ListTests = list_once


def list_programs_once() -> None:
  """A loader lists its tests to count them, and again to load them. For compiled tests, that starts a program."""
  testsuite = sys.modules['testrunner.local.testsuite']
  initialize = testsuite.TestLoader.__init__

  def initialize_with_cache(loader: typing.Any, *args: object, **kwargs: object) -> None:
    list_names = loader._list_test_filenames
    if not isinstance(loader, testsuite.GenericTestLoader):
      loader._list_test_filenames = functools.cache(lambda: list(list_names()))
    initialize(loader, *args, **kwargs)

  testsuite.TestLoader.__init__ = initialize_with_cache


def cache_resolved_paths():
  """V8 resolves the build directory again for every test. Relative paths depend on the current directory, so are not cached."""
  resolve = pathlib.Path.resolve
  resolve_once = functools.lru_cache(None)(resolve)

  def resolve_path(path, *args, **kwargs):
    method = resolve_once if path.is_absolute() else resolve
    return method(path, *args, **kwargs)

  pathlib.Path.resolve = resolve_path


def cache_split_flags():
  """Most tests have the same few lines of flags, and `shlex` is slow."""
  split_once = functools.lru_cache(None)(shlex.split)
  shlex.split = lambda *args, **kwargs: list(split_once(*args, **kwargs))


class Runner(standard_runner.StandardTestRunner):

  def _args_to_suite_names(self, selection, *args):
    if IS_FAST:
      with contextlib.suppress(*CHANGED_INTERFACE):
        speed_up_loading(selection)
        narrow_walks(selection)
        list_programs_once()
    return [name for name in super()._args_to_suite_names(selection, *args) if name not in LEFT_OUT]

  def _create_progress_indicators(self, *_):
    return []


# If this class were not replaced, the tests would run.
if not hasattr(standard_runner, 'ExecutionProc'):
  sys.exit('standard_runner.py has no ExecutionProc')
standard_runner.ExecutionProc = Listing
standard_runner.ProgressProc = NoProgress
if IS_FAST:
  cache_resolved_paths()
  cache_split_flags()
  # The loaded tests live until the end, so the cycle collector would only scan them again and again.
  gc.disable()
code = Runner().execute(ARGUMENTS)
ANSWERS.write('\nlisted %d\n' % Listing.count)
# The exit code is 2 if no test would run.
sys.exit(0 if code == 2 else code)
