# A made-up checkout of V8 5.4 in ~/v8, which becomes the current directory. Its two builds pass every test.
# shellcheck shell=bash
mkdir -p ~/v8/{include,out/ia32.{release,debug},test/mjsunit,tools/testrunner/local}
cd ~/v8 || return
printf '#define V8_%s_VERSION %s\n' MAJOR 5 MINOR 4 >include/v8-version.h
touch tools/testrunner/local/execution.py
printf '%s\n' "VARIANTS = ['default']" "TEST_MAP = {'default': ['mjsunit']}" >tools/run-tests.py

printf '#!/bin/sh\n' | tee out/ia32.release/d8 >out/ia32.debug/d8
chmod +x out/*/d8

touch test/mjsunit/{mjsunit,array-{concat,join,sort,splice},date,json,regexp}.js
echo '[]' >test/mjsunit/mjsunit.status
