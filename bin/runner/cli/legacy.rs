//! Options of V8's runners that have no effect here or another name. Existing commands of people and bots keep working,
//! and print once what to write instead.

use clap::Args;

use super::given;

options! {
    /// The options. Each one that is given gets a line on standard error ([`Legacy::notes`]).
    #[derive(Debug, Default, Args)]
    #[command(next_help_heading = "Compatibility with V8's runners")]
    pub struct Legacy {
        /// Print how to fetch the data that suites lack, and then run the tests.
        [harmless] #[arg(long)]
        pub download_data: bool,
        /// Same as --download-data, but run no tests.
        [harmless] #[arg(long)]
        pub download_data_only: bool,
        /// Same as --variants=default,nocrankshaft.
        [harmless]
        #[arg(long, alias = "nostress", conflicts_with_all = ["stress_only", "variants", "no_variants", "exhaustive_variants", "quickcheck"])]
        no_stress: bool,
        /// Same as --variants=stress.
        [harmless]
        #[arg(long, conflicts_with_all = ["variants", "no_variants", "exhaustive_variants", "quickcheck"])]
        stress_only: bool,
        /// No effect: use --variants=ignition.
        [harmless] #[arg(long)]
        ignition: bool,
        /// No effect: use --variants=ignition_turbofan.
        [harmless] #[arg(long)]
        ignition_turbofan: bool,
        /// No effect: the suite inspector runs if the build has its shell.
        [harmless] #[arg(long)]
        enable_inspector: bool,
        /// No effect: V8's presubmit checks are in tools/v8_presubmit.py.
        [harmless] #[arg(long, alias = "nopresubmit")]
        no_presubmit: bool,
        /// No effect: -v prints each command, and leftover processes are always killed.
        [harmless] #[arg(long)]
        swarming: bool,
        /// No effect: there is only one runner.
        [harmless] #[arg(long, overrides_with = "no_infra_staging")]
        infra_staging: bool,
        /// No effect: there is only one runner.
        [harmless] #[arg(long)]
        no_infra_staging: bool,
        /// No effect.
        [harmless] #[arg(long, value_name = "NAME")]
        mastername: Option<String>,
        /// No effect.
        [harmless] #[arg(long, value_name = "NAME")]
        buildername: Option<String>,
        /// No effect: tests run on this machine and its peers, not on Android devices.
        [harmless] #[arg(short, long, value_name = "ID")]
        device: Option<String>,
        /// No effect, like the other options of V8's run-num-fuzzer.py: see --framework.
        [harmless] #[arg(long, value_name = "N")]
        tests_count: Option<u32>,
        [group] #[command(flatten)]
        fuzzer: Fuzzer,
    }
}

options! {
    /// The other options of V8's number fuzzer, which runs tests with random flags.
    #[derive(Debug, Default, PartialEq, Args)]
    #[command(next_help_heading = "Compatibility with V8's runners")]
    struct Fuzzer {
        [harmless] #[arg(long, hide = true)]
        fuzzer_random_seed: Option<String>,
        [harmless] #[arg(long, hide = true)]
        allocation_offset: Option<u32>,
        [harmless] #[arg(long, hide = true)]
        scavenge_chaos: Option<u32>,
        [harmless] #[arg(long, hide = true)]
        stress_bytecode_budget: Option<u32>,
        [harmless] #[arg(long, hide = true)]
        stress_marking: Option<u32>,
        [harmless] #[arg(long, hide = true)]
        stress_scavenge: Option<u32>,
        [harmless] #[arg(long, hide = true)]
        stress_compaction: Option<u32>,
        [harmless] #[arg(long, hide = true)]
        stress_gc: Option<u32>,
        [harmless] #[arg(long, hide = true)]
        stress_stack_size: Option<u32>,
        [harmless] #[arg(long, hide = true)]
        stress_delay_tasks: Option<u32>,
        [harmless] #[arg(long, hide = true)]
        stress_thread_pool_size: Option<u32>,
        [harmless] #[arg(long, hide = true)]
        stress_deopt: Option<u32>,
        [harmless] #[arg(long, hide = true)]
        stress_deopt_min: Option<u32>,
        [harmless] #[arg(long, hide = true)]
        stress_interrupt_budget: Option<u32>,
        [harmless] #[arg(long, hide = true)]
        combine_tests: bool,
        [harmless] #[arg(long, hide = true)]
        combine_max: Option<u32>,
        [harmless] #[arg(long, hide = true)]
        combine_min: Option<u32>,
        [harmless] #[arg(long, hide = true)]
        skip_rare_tests_prob: Option<f64>,
    }
}

impl Legacy {
    /// The variants that the old options stand for.
    pub fn variants(&self) -> Option<String> {
        match (self.stress_only, self.no_stress) {
            (true, _) => Some("stress".into()),
            (false, true) => Some("default,nocrankshaft".into()),
            (false, false) => None,
        }
    }

    /// One line for each option that was given, with what to write instead.
    pub fn notes(&self, num_fuzzer: bool) -> Vec<String> {
        let notes = [
            (
                self.no_stress,
                "--no-stress: use --variants=default,nocrankshaft",
            ),
            (self.stress_only, "--stress-only: use --variants=stress"),
            (
                self.ignition,
                "--ignition has no effect: use --variants=ignition",
            ),
            (
                self.ignition_turbofan,
                "--ignition-turbofan has no effect: use --variants=ignition_turbofan",
            ),
            (
                self.enable_inspector,
                "--enable-inspector has no effect: the suite inspector runs if the build has its shell",
            ),
            (
                self.no_presubmit,
                "--no-presubmit has no effect: this runner has no presubmit checks",
            ),
            (
                self.swarming,
                "--swarming has no effect: -v prints each command",
            ),
            (
                self.infra_staging,
                "--infra-staging has no effect: there is only one runner",
            ),
            (
                self.no_infra_staging,
                "--no-infra-staging has no effect: there is only one runner",
            ),
            (self.mastername.is_some(), "--mastername has no effect"),
            (self.buildername.is_some(), "--buildername has no effect"),
            (
                self.device.is_some(),
                "--device has no effect: tests run on this machine and its peers",
            ),
            (
                self.tests_count.is_some() || self.fuzzer != Fuzzer::default(),
                if num_fuzzer {
                    "--framework=num_fuzzer runs only what V8's number fuzzer runs first: its other \
                         options have no effect"
                } else {
                    "options of V8's number fuzzer have no effect: --framework=num_fuzzer runs what it runs first"
                },
            ),
        ];
        given(notes)
    }
}
