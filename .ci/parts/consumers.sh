# Gives our reports to other programs' parsers and to editors, and runs the book's GitLab pipeline under gitlab-ci-local.
need_programs python3 npm git rsync curl make mujs vim emacs cc gdb
tools=$logs/consumers
python3 -m venv "$tools" || skip "python3 with venv"
"$tools/bin/pip" install --quiet junitparser==5.0.3 test-results-parser==0.6.1 || skip "the JUnit parsers from PyPI"
npm install --silent --prefix "$tools" tap-parser@18.3 gitlab-ci-local@4.75 || skip "npm's tap-parser and gitlab-ci-local"
[ "$RUNNER" != "$target/release/runner" ] || build_runner
PATH=$tools/node_modules/.bin:$PATH "$tools/bin/python" tests/conformance/consumers.py "$RUNNER"
PATH=$tools/node_modules/.bin:$PATH python3 tests/conformance/editors.py "$RUNNER" ${FLOTILLA_D8:+"$FLOTILLA_D8"}
