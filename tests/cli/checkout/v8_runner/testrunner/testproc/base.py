DROP_RESULT = 0


class TestProc:

  def _send_result(self, test, result):
    pass


class TestProcObserver(TestProc):
  pass
