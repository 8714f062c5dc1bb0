# A made-up checkout of V8 13.8 in ~/v8, which becomes the current directory. Its d8 passes every test.
# shellcheck shell=bash
mkdir -p ~/v8/{include,out/x64.release,test/{mjsunit/es6,webkit/resources}}
cd ~/v8 || return
printf '#define V8_%s_VERSION %s\n' MAJOR 13 MINOR 8 >include/v8-version.h

cat >out/x64.release/v8_build_config.json <<'END'
{
  "arch": "x64", "i18n": true, "asan": false, "cfi": false, "ubsan": false, "msan": false, "tsan": false,
  "component_build": false, "dcheck_always_on": false, "debugging_features": false, "verify_heap": false,
  "slow_dchecks": false, "is_android": false, "is_ios": false, "simulator_run": false, "verify_predictable": false,
  "full_debug": false, "lite_mode": false, "use_sanitizer": false
}
END
printf '#!/bin/sh\n' >out/x64.release/d8
chmod +x out/x64.release/d8

touch test/mjsunit/{mjsunit,array-{concat,join,sort,splice},date,json,regexp,es6/{promises,typedarray-sort}}.js
touch test/webkit/{array-every,date-constructor,sort-stability}{.js,-expected.txt}
touch test/webkit/resources/standalone-{pre,post}.js
echo '[]' | tee test/mjsunit/mjsunit.status >test/webkit/webkit.status
