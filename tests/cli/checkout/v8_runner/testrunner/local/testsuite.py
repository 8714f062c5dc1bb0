import os


class TestLoader:

  def __init__(self, root):
    self.test_root = root
    self.test_count_estimation = len(list(self._list_test_filenames()))

  def _should_filter_by_name(self, file):
    return not file.endswith('.js') or file == 'mjsunit.js'

  def _filename_to_testname(self, file):
    return file[:-len('.js')]

  def _create_test(self, name):
    on_load(name)
    return name

  def list_tests(self):
    for file in self._list_test_filenames():
      if not self._should_filter_by_name(file):
        yield self._create_test(self._filename_to_testname(file))


class GenericTestLoader(TestLoader):

  def _list_test_filenames(self):
    return sorted(os.listdir(self.test_root))


class TestSuite:
  name = 'mjsunit'

  def __init__(self, test_root):
    # Like V8's suites with downloaded data, change the loader's root after it has counted the files.
    self._test_loader = GenericTestLoader(test_root)
    self._test_loader.test_root = os.path.join(test_root, self.name)

  def ListTests(self):
    return self._test_loader.list_tests()


def on_load(name):
  pass
