# Runs the tests in shards, merges their results, and compares them with those of the default branch. Save it as
# .gitlab-ci.yml, set FLOTILLA_REV, and replace `make`. conf/ci/gitlab.md has its limits and its tests.
stages: [test, report]

workflow:
  rules: # Add rules for other branches and tags.
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH

variables:
  FLOTILLA_GIT: https://github.com/OWNER/flotilla
  FLOTILLA_REV: COMMIT # A full commit hash.

# GitLab caches only files in the project's directory.
.flotilla-cache: &flotilla-cache
  key: flotilla-$FLOTILLA_REV
  paths: [.cache/programs]
  when: always

default:
  image: rust:1.100
  before_script:
    - export XDG_CACHE_HOME="$CI_PROJECT_DIR/.cache"
    - flotilla=$XDG_CACHE_HOME/programs
    - test -x "$flotilla/bin/runner" || (cd / && cargo install --locked --no-default-features --root "$flotilla" --git "$FLOTILLA_GIT" --rev "$FLOTILLA_REV" flotilla-runner)
    - export PATH="$flotilla/bin:$PATH"

tests:
  stage: test
  parallel: 2 # The number of shards.
  variables:
    GIT_SUBMODULE_STRATEGY: normal
  # The history lets the slowest tests start first.
  cache:
    - *flotilla-cache
    - key: history-$CI_NODE_INDEX
      paths: [.cache/flotilla/history/*.sqlite]
      when: always
  script:
    - make
    - shard=${CI_NODE_INDEX:-1}
    # If runner.toml pins test262 with test262-commit, add --fetch.
    - runner --shard "$shard/$CI_NODE_TOTAL" --events "shard-$shard-of-$CI_NODE_TOTAL.ndjson"
  artifacts:
    when: always
    paths: [shard-*.ndjson]

report:
  stage: report
  variables:
    GIT_STRATEGY: empty # Only the logs are needed.
  # Runs even if tests failed. Only the default branch saves its results.
  rules:
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
      when: always
      variables:
        RESULTS_POLICY: pull-push
    - when: always
      variables:
        RESULTS_POLICY: pull
  cache:
    - *flotilla-cache
    - key: main-results
      paths: [main/run.ndjson]
      policy: $RESULTS_POLICY
      unprotect: true # Other branches may read it.
      when: always
  script:
    - |
      # Exit code 3 means that a shard stopped early.
      runner runs merge shard-*.ndjson || { [ $? -eq 3 ] || exit 1; touch incomplete; }
    - |
      runner diff main/run.ndjson last || if [ $? -eq 2 ]; then
        echo "There are no results of main to compare with."
        rm -f main/run.ndjson
      fi
    - if [ -e main/run.ndjson ]; then set -- --against main/run.ndjson --markdown changes.md; fi
    - runner runs replay --junit results.xml --html report.html --events run.ndjson "$@" || touch failed
    - mkdir -p main
    # An incomplete run would make the missing tests look new in every branch.
    - test -e incomplete || cp run.ndjson main/run.ndjson
    # Fail unless the whole run passed.
    - test ! -e failed
    - test ! -e incomplete
  artifacts:
    when: always
    paths: [changes.md, report.html, run.ndjson]
    reports:
      junit: results.xml
