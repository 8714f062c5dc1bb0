# Makes git fetch the Web Platform Tests from the repository in $FLOTILLA_WPT instead of GitHub.
# shellcheck shell=bash
[ -n "${FLOTILLA_WPT:-}" ] || lacks 'a repository of the Web Platform Tests (FLOTILLA_WPT)'
git config --global "url.file://$FLOTILLA_WPT.insteadOf" https://github.com/web-platform-tests/wpt.git
# The repository may belong to another user.
git config --global safe.directory '*'
