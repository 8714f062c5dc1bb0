//! The first line of a log.

use std::num::NonZeroU64;

use flotilla_messages::{BuildHeader, Forecast, Rounds, RunHeader};

use super::values::{each, os_string, text_of};

/// The version that this program writes. It reads all with the same major number.
pub const FORMAT: FormatVersion = FormatVersion { major: 1, minor: 4 };

forms! {
    /// The version of the format.
    struct FormatVersion {
        /// Rises if a field is removed or changes its meaning.
        major: u32,
        /// Rises if fields, events or words are added.
        minor: u32,
    }

    /// What a run is about to do.
    struct StartForm {
        /// The version of the format.
        format: FormatVersion,
        /// How and where the run was started.
        run: RunInfo,
        /// The builds under test.
        builds: Vec<BuildForm>,
    } optional {
        /// How often each test runs, if not just once.
        rounds: Option<RoundsForm>,
        /// The seed of `--shuffle`.
        shuffle: Option<u32>,
        /// What `--report` found.
        forecast: Option<ForecastForm>,
        /// What `--warn-unused` found.
        unused_rules: Vec<String>,
        /// Why all tests run on its machine, if no peer can be asked.
        local_only: Option<String>,
        /// Whether flaky tests make it fail.
        flaky_fails: bool,
    }

    /// How and where a run was started.
    struct RunInfo {
        /// The version of the runner.
        version: String,
        /// The host name of its machine.
        machine: String,
        /// Its command line, with the program.
        argv: Vec<String>,
        /// The root of the tree, in which tests run.
        root: String,
    } optional {
        /// The runner's working directory.
        cwd: String,
        /// The commit that the tree had checked out, if it is in a git checkout.
        commit: Option<String>,
        /// The names of its environment variables.
        env_names: Vec<String>,
        /// The configuration under which the history keeps the results.
        configuration: String,
        /// The number of job slots on its machine.
        jobs: usize,
        /// What chose its tests, apart from the shard: TESTS and filters, in a fixed order.
        selection: String,
        /// The part of the tests that it runs.
        shard: Option<ShardForm>,
        /// The runner of V8 that it follows: `standard_runner` or `num_fuzzer`.
        framework: String,
        /// The words that start the built-in shell.
        builtin_argv: Vec<String>,
        /// The words that run a test again, before its name.
        again_argv: Vec<String>,
        /// How to run the failed tests again.
        rerun: Option<RerunForm>,
        /// The directory of `--keep-compiled`.
        compiled_dir: Option<String>,
        /// In a checkout of test262, the features that are only proposed.
        proposed_features: Option<Vec<String>>,
        /// Whether tests are labelled with the modules of Node.js.
        by_module: bool,
        /// Whether `runner runs import` has made this record.
        imported: bool,
        /// If `runner runs merge` has made it, the number of its parts. The other fields are those of the first one.
        merged: usize,
    }

    /// A shard.
    struct ShardForm {
        /// Its number, from 1.
        number: u32,
        /// The number of shards.
        count: u32,
    }

    /// Commands for a shell that run the failed tests again.
    struct RerunForm {
        /// The command.
        command: String,
        /// The command without a limit on failures.
        unlimited: String,
        /// Whether they select the same tests as the run.
        is_exact: bool,
    } optional {
        /// The number of failures that ends `command`.
        limit: Option<NonZeroU64>,
    }

    /// A build under test.
    struct BuildForm {
        /// The programs that run tests, separated by commas.
        engine: String,
        /// The selected variants.
        variants: Vec<String>,
    } optional {
        /// Its directory.
        dir: Option<String>,
        /// Its options, such as `asan`.
        detected: Vec<String>,
        /// Its architecture and mode, such as `x64.release`.
        product: Option<String>,
        /// The version of V8 whose rules apply, with `--report` or `--verbose`.
        rules: Option<String>,
    }

    /// How often each test runs.
    struct RoundsForm {
        /// Whether each round has another seed.
        seeds: bool,
    } optional {
        /// The number of rounds, unless they go on until the run is ended.
        count: Option<u32>,
    }

    /// The numbers of tests by expected outcome.
    struct ForecastForm {
        /// All tests.
        total: u64,
        /// Those that are skipped.
        skipped: u64,
        /// Those that cannot run.
        unrunnable: u64,
        /// Those that must pass.
        pass: u64,
        /// Those that must fail.
        fail: u64,
        /// Those that may crash.
        may_crash: u64,
        /// Those that may pass or fail.
        either: u64,
    }
}

impl StartForm {
    /// Converts the header of a run.
    pub fn new(run: RunInfo, header: RunHeader) -> Self {
        let RunHeader {
            builds,
            rounds,
            shuffle,
            forecast,
            unused_rules,
            local_only,
            flaky_fails,
        } = header;
        let rounds = rounds.map(|Rounds { count, seeds }| RoundsForm { seeds, count });
        let forecast = forecast.map(
            |Forecast {
                 total,
                 skipped,
                 unrunnable,
                 pass,
                 fail,
                 may_crash,
                 either,
             }| {
                ForecastForm {
                    total,
                    skipped,
                    unrunnable,
                    pass,
                    fail,
                    may_crash,
                    either,
                }
            },
        );
        Self {
            format: FORMAT,
            run,
            builds: each(builds),
            rounds,
            shuffle,
            forecast,
            unused_rules,
            local_only,
            flaky_fails,
        }
    }
}

impl From<StartForm> for RunHeader {
    fn from(form: StartForm) -> Self {
        let StartForm {
            format: _,
            run: _,
            builds,
            rounds,
            shuffle,
            forecast,
            unused_rules,
            local_only,
            flaky_fails,
        } = form;
        let rounds = rounds.map(|RoundsForm { count, seeds }| Rounds { count, seeds });
        let forecast = forecast.map(
            |ForecastForm {
                 total,
                 skipped,
                 unrunnable,
                 pass,
                 fail,
                 may_crash,
                 either,
             }| {
                Forecast {
                    total,
                    skipped,
                    unrunnable,
                    pass,
                    fail,
                    may_crash,
                    either,
                }
            },
        );
        Self {
            builds: each(builds),
            rounds,
            shuffle,
            forecast,
            unused_rules,
            local_only,
            flaky_fails,
        }
    }
}

impl From<BuildHeader> for BuildForm {
    fn from(
        BuildHeader {
            build_dir,
            detected,
            product,
            engine,
            variants,
            rules,
        }: BuildHeader,
    ) -> Self {
        Self {
            engine,
            variants,
            dir: build_dir.map(text_of),
            detected,
            product,
            rules,
        }
    }
}

impl From<BuildForm> for BuildHeader {
    fn from(
        BuildForm {
            engine,
            variants,
            dir,
            detected,
            product,
            rules,
        }: BuildForm,
    ) -> Self {
        Self {
            build_dir: dir.map(|dir| os_string(&dir).into()),
            detected,
            product,
            engine,
            variants,
            rules,
        }
    }
}
