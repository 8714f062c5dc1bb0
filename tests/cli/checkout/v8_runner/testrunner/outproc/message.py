IGNORED = 'V8 is running with experimental features enabled. Stability and security will suffer.'
