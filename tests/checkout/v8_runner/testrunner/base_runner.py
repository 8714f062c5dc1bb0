TEST_MAP = {'default': ['mjsunit', 'cctest']}
DEFAULT_FLAGS = {'standard_runner': []}
RELEASE_FLAGS = ['--nohard-abort']
AI_AGENT_ENV_VARS = ('SOME_AGENT', 'OTHER_AGENT')
