# A directory ~/myrt, which becomes the current one, with a tiny imitation of the Web Platform Tests in wpt.
# shellcheck shell=bash
mkdir -p ~/myrt/wpt/{resources,url,streams}
cd ~/myrt || return
cp "$REPOSITORY/tests/support/src/testharness.js" wpt/resources
echo 'test(() => assert_equals(new URL("http://a").href, "http://a/"), "href");' >wpt/url/href.any.js
echo 'test(() => assert_equals(new ReadableStream().locked, false), "locked");' >wpt/streams/locked.any.js
