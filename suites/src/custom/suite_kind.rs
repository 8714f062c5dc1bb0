//! The trait [`SuiteKind`] for custom suites.

use std::path::Path;
use std::sync::Arc;

use flotilla_messages::Program;

use super::case::CustomPrepared;
use super::suite::CustomSuite;
use super::template::Values;
use crate::files::select::NameFilter;
use crate::kind::FileError;
use crate::kind::TestError;
use crate::kind::{
    Bound, Engine, Needs, PreparedTest, Source, SuiteKind, TestKey, TestRef, VariantChoice,
};
use crate::kit::error::ReadError;

/// The reason why predictable builds skip custom suites.
const NOT_PREDICTABLE: &str = "predictable builds can only check V8's own tests";

impl SuiteKind for Arc<CustomSuite> {
    fn tests(
        &self,
        _: &dyn Fn(&str) -> bool,
        visit: &mut dyn FnMut(&str, TestKey),
        _: &mut Vec<String>,
    ) -> Result<(), ReadError> {
        for (number, test) in (0..).zip(&self.listed) {
            visit(&test.name, TestKey(number));
        }
        Ok(())
    }

    fn variants(&self) -> &VariantChoice {
        &self.variants
    }

    fn has_setup(&self) -> bool {
        !self.setups.is_empty()
    }

    fn programs(&self) -> Vec<&Program> {
        let common = self.program_of_test.is_none().then_some(&self.program);
        common.into_iter().chain(&self.engine).collect()
    }

    fn keeps_lang(&self) -> bool {
        true
    }

    fn looks_in_path(&self) -> bool {
        true
    }

    fn skipped_on_build(&self) -> Option<&'static str> {
        self.on_predictable_build.then_some(NOT_PREDICTABLE)
    }

    /// Returns true: a `suite.toml` may describe one of V8's suites anew.
    fn may_lack_data(&self) -> bool {
        true
    }

    fn source(&self, test: TestRef<'_>) -> Source {
        self.test(test.key)
            .map_or(Source::Text(String::new()), |test| test.source.clone())
    }

    fn prepare(&self, test: TestRef<'_>) -> Result<Box<dyn PreparedTest>, TestError> {
        let listed = self.test(test.key).ok_or(FileError::NoSuchTest)?;
        Ok(Box::new(CustomPrepared::read(self, test.key, listed)?))
    }

    fn needs(&self, suite: &str, _: &NameFilter) -> Result<Needs, Bound> {
        let below = |path: &Path| match path.strip_prefix(self.places.root()) {
            Ok(path) => Ok(path.to_owned()),
            Err(_) => Err(Bound::Suite(suite.to_owned())),
        };
        let dir = below(self.dir.path())?;
        // Tests may load V8's helpers in `mjsunit`.
        let mut paths = vec![
            dir.with_file_name("mjsunit"),
            dir,
            below(self.test_dir.path())?,
        ];
        paths.extend_from_slice(&self.config.inputs);
        self.check_portable()?;
        let engine = |program: &Program| Engine {
            program: program.clone(),
            probe: self.probe(program),
        };
        // One that does not exist here cannot be sent. If its tests run, they report that.
        let exists = |program: &&Program| matches!(program, Program::Shell(path) if Path::new(&path.resolve(self.places.root())).is_file());
        let setups = self
            .setups
            .iter()
            .map(|setup| &setup.program)
            .filter(exists);
        Ok(Needs {
            paths,
            engines: self
                .programs()
                .into_iter()
                .chain(setups)
                .map(engine)
                .collect(),
            // If each test has its own program, tests may be native programs.
            native: self.program_of_test.is_some(),
            rest: true,
        })
    }
}
