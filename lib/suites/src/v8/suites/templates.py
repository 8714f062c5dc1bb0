"""Prints the tests that the preparser suite's templates generate, for templates.rs: one line of JSON each.

usage: python3 templates.py FILE.pyt...

`Test` and `Template` are the interface that V8's test/preparser/testcfg.py gives to these files.
"""

import json
import os
import re
import sys


def generate(path):
  stem = os.path.splitext(os.path.basename(path))[0]

  def test(name, source, expectation, extra_flags=()):
    record = {'name': stem + '/' + name, 'source': source, 'throws': bool(expectation), 'flags': extra_flags}
    print('flotilla: ' + json.dumps(record))

  def template(name, source):
    return lambda values, expectation: test(substitute(name, values), substitute(source, values), expectation)

  with open(path, 'rb') as file:
    # The templates were written for Python 2, which leaves these escapes to JavaScript.
    code = re.sub(br'(?<!\\)\\u', br'\\\\u', file.read())
  exec(compile(code, path, 'exec'), {'Test': test, 'Template': template})


def substitute(text, values):
  # Longest first, so that `$id` leaves `$idx` alone.
  for key in sorted(values, key=len, reverse=True):
    text = text.replace('$' + key, values[key])
  return text


for argument in sys.argv[1:]:
  generate(argument)
