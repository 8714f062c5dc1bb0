# Makes git fetch test262 from the checkout in $FLOTILLA_TEST262 instead of GitHub.
# shellcheck shell=bash
[ -n "${FLOTILLA_TEST262:-}" ] || lacks 'a checkout of test262 (FLOTILLA_TEST262)'
git config --global "url.file://$FLOTILLA_TEST262.insteadOf" https://github.com/tc39/test262.git
# The checkout may belong to another user.
git config --global safe.directory '*'
