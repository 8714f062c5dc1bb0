//! Translates alias options, such as `--no-variants`, into the settings that they stand for.

use flotilla_plan::request::TestOrder;
use flotilla_report::ProgressStyle;
use flotilla_suites::{TestClassPolicy, TreeLayout};

use super::Args;
use super::settings::Settings;

impl Args {
    /// Returns the settings on the command line, including those that other options stand for, as
    /// `--no-variants` stands for `--variants=default`.
    pub fn typed_settings(&self, layout: TreeLayout) -> Settings {
        let mut settings = self.settings.clone();
        // --quickcheck follows standard_runner.py in V8 9.2.
        for (is_given, variants) in [
            (self.stress_only, "stress"),
            (self.no_stress, "default,nocrankshaft"),
            (
                self.quickcheck && layout == TreeLayout::V8,
                "stress,default",
            ),
            (self.no_variants, "default"),
            (self.exhaustive_variants, "exhaustive"),
        ] {
            if is_given {
                settings.select.variants = Some(variants.into());
            }
        }
        if self.quickcheck {
            settings.select.slow_tests = Some(TestClassPolicy::Skip);
            settings.select.pass_fail_tests = Some(TestClassPolicy::Skip);
        }
        if self.no_sorting {
            settings.policy.order = Some(TestOrder::Listed);
        }
        if self.control.fail_fast {
            settings.policy.max_fail = Some(1);
        }
        if settings.console.no_capture {
            // Output is streamed one test at a time, which is only possible on this machine.
            settings.machines.jobs = Some(1);
            settings.machines.no_network = true;
        }
        if layout == TreeLayout::Node && settings.console.progress == Some(ProgressStyle::Deopts) {
            settings.invocation.node.check_deopts = true;
        }
        settings
    }
}
