//! One of Node's suites, opened for a run.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::Arc;

use flotilla_messages::{OperatingSystem, SuiteEnv, TestCase};
use flotilla_options::keys;
use flotilla_os::files::DiskSpace;

use super::case::{self, PreparedNodeTest};
use super::checkout::NodeCheckout;
use super::discovery::NodeTest;
use super::runtime::UNSET;
use super::testcfg::{NodeSuiteClass, NodeSuiteConfig};
use crate::common::arg_dir::ArgDir;
use crate::common::error::ReadError;
use crate::common::option_groups::NodeOptions;
use crate::common::owned;
use crate::files::select::NameFilter;
use crate::interface::{
    CaseContext, EngineProgram, InputScope, LocalOnlyReason, OpaqueTestKey, OpenSuite,
    PreparedTest, ProgramRole, ScoringMethod, SourceText, SuiteInfo, SuiteRequirements, TestError,
    TestFile, TestFileError, TestRef, UpstreamTest, VariantChoice,
};

/// The V8 files that tests in Node 18 to 26 read: `parallel/test-icu-minimum-version` and
/// `js-native-api/test_general/testInstanceOf`.
const V8_FILES: [&str; 3] = [
    "deps/v8/src/objects/intl-objects.h",
    "deps/v8/test/mjsunit/instanceof.js",
    "deps/v8/test/mjsunit/instanceof-2.js",
];

/// The programs that Node's build puts beside `node` for its tests, which skip themselves or check
/// less without them.
const COMPANIONS: [&str; 3] = ["openssl-cli", "overlapped-checker", "nop"];

/// One of Node's suites.
#[derive(Debug)]
pub struct NodeSuite {
    /// The state shared by all suites.
    pub checkout: Arc<NodeCheckout>,
    /// The suite's name.
    pub name: String,
    /// The suite's directory.
    pub dir: ArgDir,
    /// The parsed `testcfg.py`.
    pub config: NodeSuiteConfig,
    /// The suite's tests; an [`OpaqueTestKey`] is an index into them.
    pub tests: Vec<NodeTest>,
    /// Whether the tests must run one at a time.
    pub serial: bool,
}

impl NodeSuite {
    /// Returns the test with this key.
    pub fn test(&self, key: OpaqueTestKey) -> Option<&NodeTest> {
        self.tests.get(usize::try_from(key.0).ok()?)
    }

    /// Whether the suite's tests need network access.
    pub fn needs_network(&self) -> bool {
        self.config.section == "internet"
    }
}

/// Whether the tests of a kind of suite must run one at a time.
pub fn is_serial(class: NodeSuiteClass, checkout: &NodeCheckout) -> bool {
    match class {
        NodeSuiteClass::Parallel | NodeSuiteClass::Message | NodeSuiteClass::Terminal => false,
        NodeSuiteClass::Simple | NodeSuiteClass::Abort | NodeSuiteClass::WasmAllocation => {
            !checkout.upstream.parallel_by_default
        }
        NodeSuiteClass::Serial | NodeSuiteClass::SerialAddon => true,
        NodeSuiteClass::Addon => !checkout.upstream.parallel_addons,
        NodeSuiteClass::SingleExecutable => !has_room_for_copies(checkout).unwrap_or(false),
    }
}

/// Whether the temporary directory has room for three copies of the binary per processor (Node 22
/// `sea/testcfg.py`). Returns `None` if the size of the binary or the free space is unknown.
fn has_room_for_copies(NodeCheckout { run, binary, .. }: &NodeCheckout) -> Option<bool> {
    let size = std::fs::metadata(binary).ok()?.len();
    let processors = std::thread::available_parallelism().map_or(1, NonZeroUsize::get) as u64;
    let temp_dir = run.options.node_context.temp_dir.clone();
    let disk = DiskSpace::measure(temp_dir.unwrap_or_else(std::env::temp_dir), 0)?;
    Some(size.saturating_mul(processors * 3) <= disk.free)
}

impl OpenSuite for Arc<NodeSuite> {
    fn info(&self) -> SuiteInfo {
        let options = &self.checkout.run.options;
        // Node 18 `test/pseudo-tty/testcfg.py` lists no tests on Windows.
        let lacks_terminal = OperatingSystem::HOST == OperatingSystem::Windows
            && self.config.class == NodeSuiteClass::Terminal;
        SuiteInfo {
            variants: VariantChoice::only_default(),
            programs: vec![self.checkout.program.clone()],
            directories: vec![self.dir.path().to_owned()],
            options: [keys::<NodeOptions>(), vec!["host".into()]].concat(),
            is_serial: self.serial,
            keeps_lang: true,
            skipped: lacks_terminal.then_some("Windows has no pseudo-terminals for tests"),
            instances_depend_on_source: self.checkout.runtime.has_skip_rules()
                || !options.node.skipped_texts().is_empty(),
            // Node's runner has no failure limit, and other runtimes fail many of these tests.
            allows_many_failures: true,
            scoring: options
                .node_context
                .by_module
                .then_some(ScoringMethod::ByModule),
            ..SuiteInfo::default()
        }
    }

    fn file(&self, key: OpaqueTestKey) -> Option<TestFile<'_>> {
        let test = self.test(key)?;
        // A module sibling sorts directly after the script with the same name.
        let next = self.test(OpaqueTestKey(key.0.saturating_add(1)));
        Some(TestFile {
            path: &test.file,
            detail: test.is_module_sibling.then_some("mjs"),
            shares_name: test.is_module_sibling || next.is_some_and(|next| next.is_module_sibling),
        })
    }

    fn tests(
        &self,
        _: &dyn Fn(&str) -> bool,
        visit: &mut dyn FnMut(&str, OpaqueTestKey),
        _: &mut Vec<String>,
    ) -> Result<(), ReadError> {
        for (number, test) in (0..).zip(&self.tests) {
            visit(test.name(), OpaqueTestKey(number));
        }
        Ok(())
    }

    fn source(&self, _: &str, key: OpaqueTestKey) -> SourceText {
        SourceText::File(self.dir.join(self.test(key).map_or("", |test| &test.file)))
    }

    fn prepare(&self, test: TestRef<'_>) -> Result<Box<dyn PreparedTest>, TestError> {
        Ok(Box::new(PreparedNodeTest::read(
            self,
            self.test(test.key).ok_or(TestFileError::NoSuchTest)?,
        )?))
    }

    fn supports_upstream(&self, upstream: &UpstreamTest) -> bool {
        case::supports_upstream(self, upstream)
    }

    fn case_from_upstream(
        &self,
        upstream: &UpstreamTest,
        context: CaseContext<'_>,
    ) -> Result<TestCase, TestError> {
        case::case_from_upstream(self, upstream, context)
    }

    /// Returns the files that a remote machine needs. Tests read files from all over the checkout,
    /// except for the build directory and most of V8.
    ///
    /// # Errors
    /// The tests can run only on this machine.
    fn needs(&self, _: &str, _: &NameFilter) -> Result<SuiteRequirements, LocalOnlyReason> {
        let NodeCheckout {
            run,
            program,
            special_command_parts,
            ..
        } = &*self.checkout;
        let root = run.root();
        if !special_command_parts[0].is_empty() {
            return Err(LocalOnlyReason::SpecialCommand);
        }
        if self.needs_network() {
            return Err(LocalOnlyReason::Network(self.name.clone()));
        }
        let suite_dir = run.input_path(self.dir.path(), &self.name)?;
        let v8_files = V8_FILES
            .into_iter()
            .map(PathBuf::from)
            .filter(|path| root.join(path).is_file());
        let engines = vec![EngineProgram {
            program: program.clone(),
            probe: Some("--version"),
            role: ProgramRole::Main,
        }];
        Ok(SuiteRequirements {
            paths: v8_files.chain([suite_dir]).collect(),
            scope: InputScope::Sources,
            engines,
            companions: &COMPANIONS,
            env: SuiteEnv {
                set: self.checkout.runtime.env.clone(),
                unset: owned(&UNSET),
            },
            native: matches!(
                self.config.class,
                NodeSuiteClass::Addon | NodeSuiteClass::SerialAddon
            ),
            ..SuiteRequirements::default()
        })
    }
}
