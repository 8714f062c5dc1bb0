"""A small stand-in for V8's runner, with the names that `runner` relies on. It knows only the suite mjsunit."""
