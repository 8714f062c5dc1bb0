"""A small stand-in for V8's runner, with the names that `runner` relies on. It knows only the suite mjsunit.

Its tables need Python, as those of V8 15.6 do. Its rules are those of 13.8, so that tests can add each later one.
"""
