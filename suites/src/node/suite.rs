//! One of Node's suites, opened for a run.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::{Program, System, TestCase};
use flotilla_options::keys;
use flotilla_os::files::DiskSpace;

use super::case::{self, NodePrepared};
use super::checkout::NodeCheckout;
use super::testcfg::{NodeTest, SuiteClass, Testcfg};
use crate::files::entries;
use crate::files::select::NameFilter;
use crate::kind::{
    Bound, CaseContext, Engine, FileError, Needs, OwnTest, PreparedTest, Scoring, Source,
    SuiteInfo, SuiteKind, TestError, TestFile, TestKey, TestRef, VariantChoice,
};
use crate::kit::error::ReadError;
use crate::kit::option_groups::NodeOptions;
use crate::kit::place::Place;

/// The files of V8 that tests of Node 18 to 25 read: `parallel/test-icu-minimum-version` and
/// `js-native-api/test_general/testInstanceOf`.
const READ_OF_V8: [&str; 3] = [
    "deps/v8/src/objects/intl-objects.h",
    "deps/v8/test/mjsunit/instanceof.js",
    "deps/v8/test/mjsunit/instanceof-2.js",
];

/// One of Node's suites.
#[derive(Debug)]
pub struct NodeSuite {
    /// What all suites share.
    pub checkout: Arc<NodeCheckout>,
    /// The suite's name.
    pub name: String,
    /// The suite's directory.
    pub dir: Place,
    /// What its `testcfg.py` says.
    pub config: Testcfg,
    /// The suite's tests; a [`TestKey`] is an index into them.
    pub tests: Vec<NodeTest>,
    /// Whether only one of them may run at a time.
    pub serial: bool,
}

impl NodeSuite {
    /// Returns the test with this key.
    pub fn test(&self, key: TestKey) -> Option<&NodeTest> {
        self.tests.get(usize::try_from(key.0).ok()?)
    }

    /// Whether its tests talk to other machines.
    pub fn needs_network(&self) -> bool {
        self.config.section == "internet"
    }
}

/// Whether the tests of a kind of suite must run one at a time.
pub fn is_serial(class: SuiteClass, checkout: &NodeCheckout) -> bool {
    match class {
        SuiteClass::Parallel | SuiteClass::Message | SuiteClass::Terminal => false,
        SuiteClass::Simple | SuiteClass::Abort | SuiteClass::WasmAllocation => true,
        SuiteClass::Addon => !checkout.own.parallel_addons,
        SuiteClass::SingleExecutable => !has_room_for_copies(checkout).unwrap_or(false),
    }
}

/// Whether the disk of temporary files holds three copies of the binary for each processor (Node 22 `sea/testcfg.py`).
fn has_room_for_copies(NodeCheckout { run, program, .. }: &NodeCheckout) -> Option<bool> {
    let Program::Shell(binary) = program else {
        return None;
    };
    let size = std::fs::metadata(binary.resolve(run.root())).ok()?.len();
    let processors = std::thread::available_parallelism().map_or(1, NonZeroUsize::get) as u64;
    let temp_dir = run.options.node_context.temp_dir.clone();
    let disk = DiskSpace::measure(temp_dir.unwrap_or_else(std::env::temp_dir), 0)?;
    Some(size.saturating_mul(processors * 3) <= disk.free)
}

impl SuiteKind for Arc<NodeSuite> {
    fn info(&self) -> SuiteInfo {
        let options = &self.checkout.run.options;
        // Node 18 `test/pseudo-tty/testcfg.py` lists no tests on Windows.
        let lacks_terminal =
            System::HOST == System::Windows && self.config.class == SuiteClass::Terminal;
        SuiteInfo {
            variants: VariantChoice::only_default(),
            programs: vec![self.checkout.program.clone()],
            directories: vec![self.dir.path().to_owned()],
            options: [keys::<NodeOptions>(), vec!["host".into()]].concat(),
            is_serial: self.serial,
            keeps_lang: true,
            skipped: lacks_terminal.then_some("Windows has no pseudo-terminals for tests"),
            sources_choose: self.checkout.runtime.lacks_anything()
                || !options.node.skipped_texts().is_empty(),
            // Node's runner has no limit, and other runtimes fail many of these tests.
            allows_many_failures: true,
            scoring: options.node_context.by_module.then_some(Scoring::ByModule),
            ..SuiteInfo::default()
        }
    }

    fn file(&self, key: TestKey) -> Option<TestFile<'_>> {
        let test = self.test(key)?;
        // The module follows the script of its name.
        let next = self.test(TestKey(key.0.saturating_add(1)));
        Some(TestFile {
            path: &test.file,
            detail: test.is_module_sibling.then_some("mjs"),
            has_module_sibling: test.is_module_sibling
                || next.is_some_and(|next| next.is_module_sibling),
        })
    }

    fn tests(
        &self,
        _: &dyn Fn(&str) -> bool,
        visit: &mut dyn FnMut(&str, TestKey),
        _: &mut Vec<String>,
    ) -> Result<(), ReadError> {
        for (number, test) in (0..).zip(&self.tests) {
            visit(test.name(), TestKey(number));
        }
        Ok(())
    }

    fn source(&self, test: TestRef<'_>) -> Source {
        Source::File(
            self.dir
                .join(self.test(test.key).map_or("", |test| &test.file)),
        )
    }

    fn prepare(&self, test: TestRef<'_>) -> Result<Box<dyn PreparedTest>, TestError> {
        Ok(Box::new(NodePrepared::read(
            self,
            self.test(test.key).ok_or(FileError::NoSuchTest)?,
        )?))
    }

    fn can_follow(&self, own: &OwnTest) -> bool {
        case::can_follow(self, own)
    }

    fn follow(&self, own: &OwnTest, context: CaseContext<'_>) -> Result<TestCase, TestError> {
        case::follow(self, own, context)
    }

    /// Returns what another machine needs: tests read files all over the tree, except for the build and most of V8.
    ///
    /// # Errors
    /// The tests can run only on this machine.
    fn needs(&self, _: &str, _: &NameFilter) -> Result<Needs, Bound> {
        let NodeCheckout {
            run,
            program,
            around,
            ..
        } = &*self.checkout;
        let root = run.root();
        if !around[0].is_empty() {
            return Err(Bound::SpecialCommand);
        }
        if self.needs_network() {
            return Err(Bound::Network(self.name.clone()));
        }
        let own = run.input_path(self.dir.path(), &self.name)?;
        let below = |dir: &'static str| {
            let names = entries(root, dir)
                .filter(|it| !it.path().is_symlink())
                .map(|entry| entry.file_name());
            names
                .filter(|name| !name.as_encoded_bytes().starts_with(b"."))
                .map(move |it| Path::new(dir).join(it))
        };
        let is_wanted = |path: &PathBuf| {
            !["deps", "deps/v8", "out"]
                .iter()
                .any(|it| path == Path::new(it))
                && !run.options.outdir.starts_with(path)
        };
        let of_v8 = READ_OF_V8
            .into_iter()
            .map(PathBuf::from)
            .filter(|path| root.join(path).is_file());
        let paths = below("")
            .chain(below("deps"))
            .filter(is_wanted)
            .chain(of_v8)
            .chain([own])
            .collect();
        let engines = vec![Engine {
            program: program.clone(),
            probe: Some("--version"),
            is_main: true,
        }];
        Ok(Needs {
            paths,
            engines,
            native: self.config.class == SuiteClass::Addon,
            rest: false,
        })
    }
}
