import os


class TestLoader:

  def __init__(self, root):
    self.root = root

  def _should_filter_by_name(self, file):
    return not file.endswith('.js') or file == 'mjsunit.js'

  def _filename_to_testname(self, file):
    return file[:-len('.js')]

  def _create_test(self, name):
    on_load(name)
    return name

  def list_tests(self):
    for file in sorted(os.listdir(self.root)):
      if not self._should_filter_by_name(file):
        yield self._create_test(self._filename_to_testname(file))


class TestSuite:
  name = 'mjsunit'

  def __init__(self, test_root):
    self._test_loader = TestLoader(os.path.join(test_root, self.name))

  def ListTests(self):
    return self._test_loader.list_tests()


def on_load(name):
  pass
