"""Runs before each script of python.rs."""

import atexit
import sys

# Errors show the end of stderr. On an old Python, a checkout's code fails with tracebacks that do not mention the cause.
version_note = 'python3 is Python %d.%d.%d' % sys.version_info[:3]
if sys.version_info < (3, 10):
  version_note += '; recent checkouts need 3.10 or later'
atexit.register(sys.stderr.write, version_note + '\n')

if sys.version_info[0] < 3:
  sys.exit(1)
