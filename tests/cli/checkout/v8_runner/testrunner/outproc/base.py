def is_ignored(line):
  return line == 'Warning: unknown flag --enable-slow-asserts.'


class Lines:

  def differs(self, blocks):
    for block in blocks:
      for line in block:
        if line not in self.expected:
          return True
      return False
