import os

TEST_MAP = {'default': ['mjsunit', 'cctest']}
DEFAULT_FLAGS = {'standard_runner': []}
RELEASE_FLAGS = ['--nohard-abort']
AI_AGENT_ENV_VARS = ('SOME_AGENT', 'OTHER_AGENT')


def _setup_env():
  os.environ['LANG'] = 'en_US.UTF-8'
