KEYWORDS = {}
for key in ['ALWAYS', 'FAIL', 'PASS', 'SKIP', 'SLOW']:
  KEYWORDS[key] = key
ALWAYS = 'ALWAYS'
VARIABLES = {ALWAYS: True}
for var in ['debug', 'release']:
  VARIABLES[var] = var
