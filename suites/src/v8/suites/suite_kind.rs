//! Implements [`SuiteKind`] for V8's own suites.

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;

use flotilla_messages::{Arg, Program};

use super::case::V8Test;
use super::prepare::prepare;
use super::suite::V8Suite;
use crate::files::select::NameFilter;
use crate::files::walk::{FileKey, FoundFile, walk};
use crate::kind::TestError;
use crate::kind::{
    Bound, EMPTY, Engine, Needs, PreparedTest, Source, SuiteKind, TestKey, TestRef, VariantChoice,
};
use crate::kit::cause::Cause;
use crate::kit::error::ReadError;
use crate::v8::dialect::{Listing, Predictable, Property};
use crate::v8::tree::PYTHON;

/// A shell that runs until a script ends it. It would wait forever on an empty script, so it is probed with `--help`.
const WAITING_SHELL: &str = "inspector-test";

impl V8Suite {
    /// Visits the tests that are files.
    fn files(
        &self,
        enter: &dyn Fn(&str) -> bool,
        visit: &mut dyn FnMut(&str, TestKey),
        warnings: &mut Vec<String>,
    ) -> Result<(), ReadError> {
        let several = self.test_dirs.len() > 1;
        let mut found: Vec<(String, FileKey)> = Vec::new();
        for (dir, place) in (0..).zip(&self.test_dirs) {
            let visit = |file: FoundFile<'_>| {
                let extension = u8::try_from(file.extension).unwrap_or_default();
                let key = FileKey {
                    dir,
                    extension,
                    utf8: file.utf8,
                };
                match several {
                    true => found.push((file.name.to_owned(), key)),
                    false => visit(file.name, TestKey(key.pack())),
                }
            };
            walk(
                &self.run.root().at(place.path()),
                &self.walk,
                enter,
                visit,
                warnings,
            )?;
        }
        for (name, key) in use_last_dir(found, self.tree.dialect().test262.local_staging_once) {
            visit(&name, TestKey(key.pack()));
        }
        Ok(())
    }

    /// Returns the argument with which a program is probed: a program that accepts it can run.
    fn probe(&self) -> &'static str {
        match self.rules.listing {
            // Given a file, these would run all of their tests.
            Listing::Binary(format) => format.option(),
            _ if self.rules.shell == WAITING_SHELL => "--help",
            // d8, and any engine that stands in for it, runs files.
            _ => EMPTY,
        }
    }
}

/// Points tests that exist in several directories at the last directory. V8 lists such a test once per directory, but
/// runs the last one's file each time (V8 9.2 test262: local-tests go before data). With `staging_once`, tests in
/// `staging` are listed only once.
fn use_last_dir(mut found: Vec<(String, FileKey)>, staging_once: bool) -> Vec<(String, FileKey)> {
    let Some(last_dir) = found.last().map(|(_, key)| key.dir).filter(|dir| *dir > 0) else {
        return found;
    };
    let earlier = found.partition_point(|(_, key)| key.dir < last_dir);
    let (earlier, last) = found.split_at_mut(earlier);
    let last: HashSet<&str> = last.iter().map(|(name, _)| name.as_str()).collect();
    let mut once: HashSet<String> = HashSet::new();
    for (name, key) in earlier
        .iter_mut()
        .filter(|(name, _)| last.contains(name.as_str()))
    {
        key.dir = last_dir;
        if staging_once && name.starts_with("staging") {
            once.insert(name.clone());
        }
    }
    if !once.is_empty() {
        // Each name in `once` also occurs in an earlier directory, so its first occurrence is kept.
        let mut seen: HashSet<String> = HashSet::new();
        found.retain(|(name, key)| {
            !once.contains(name) || key.dir != last_dir || seen.insert(name.clone())
        });
    }
    found
}

impl SuiteKind for Arc<V8Suite> {
    fn tests(
        &self,
        enter: &dyn Fn(&str) -> bool,
        visit: &mut dyn FnMut(&str, TestKey),
        warnings: &mut Vec<String>,
    ) -> Result<(), ReadError> {
        for (number, test) in (0..).zip(&self.listed) {
            visit(&test.name, TestKey(number));
        }
        if self.rules.listing == Listing::Files {
            self.files(enter, visit, warnings)
        } else {
            Ok(())
        }
    }

    fn variants(&self) -> &VariantChoice {
        &self.variants
    }

    fn programs(&self) -> Vec<&Program> {
        let common = self.needs_its_program().then_some(&self.program);
        common
            .into_iter()
            .chain(self.programs.iter().map(|(_, program)| program))
            .collect()
    }

    fn runs(&self, test: TestKey, program: &Program) -> bool {
        self.program_of(test) == program
    }

    fn is_predictable(&self) -> bool {
        self.tree.dialect().predictable != Predictable::PositiveOnD8 || self.is_on_d8()
    }

    fn sources_choose(&self) -> bool {
        self.has_frontmatter()
    }

    fn may_lack_data(&self) -> bool {
        true
    }

    fn unlisted(&self, name: &str) -> Option<Cause> {
        let mut files = self
            .rules
            .extensions
            .iter()
            .map(|extension| format!("{name}{extension}"));
        let file = files.find(|file| {
            self.test_dirs
                .iter()
                .any(|dir| dir.path().join(file).is_file())
        })?;
        let mut excluded = self
            .walk
            .excluded_dirs
            .iter()
            .chain(&self.walk.excluded_files);
        let part = excluded.find(|excluded| file.split('/').any(|part| part == *excluded))?;
        let needs_i18n = self
            .rules
            .excluded_dirs_without_i18n
            .contains(&part.as_str());
        let because = if needs_i18n && self.tree.build.has(Property::NoI18n) {
            ", because the build has no i18n"
        } else {
            ""
        };
        let cause = Cause::new(format!("the suite excludes {part}{because}"));
        Some(cause.found_in(self.run.root(), &self.config_file(), "", part))
    }

    fn source(&self, test: TestRef<'_>) -> Source {
        match self.listed(test.key) {
            Some(listed) => listed.source.clone(),
            None => Source::File(self.path(test.name, FileKey::unpack(test.key.0))),
        }
    }

    fn prepare(&self, test: TestRef<'_>) -> Result<Box<dyn PreparedTest>, TestError> {
        let prepared = prepare(self, test)?;
        Ok(Box::new(V8Test {
            suite: Arc::clone(self),
            key: test.key,
            prepared,
        }))
    }

    /// Returns the suite's directories and the files that it puts before and after each test. `mjsunit` is always
    /// included, because other suites load its helpers by path.
    fn needs(&self, suite: &str, _: &NameFilter) -> Result<Needs, Bound> {
        let below = |path: &Path| match path.strip_prefix(self.run.root()) {
            Ok(path) => Ok(path.to_owned()),
            Err(_) => Err(Bound::Suite(suite.to_owned())),
        };
        let dir = below(self.dir.path())?;
        let mut paths = vec![dir.with_file_name("mjsunit"), dir];
        for place in &self.test_dirs {
            paths.push(below(place.path())?);
        }
        paths.extend(
            self.before
                .iter()
                .chain(&self.after)
                .filter_map(|file| match file {
                    Arg::Path(path) => Some(path.into()),
                    _ => None,
                }),
        );
        // Scripts of an interpreter run the suite's program.
        let interpreted = self.programs.iter().any(|(name, _)| name == PYTHON);
        let common = (self.needs_its_program() || interpreted).then_some(&self.program);
        let others = self
            .programs
            .iter()
            .filter(|(name, _)| name != PYTHON)
            .map(|(_, program)| program);
        let engine = |program: &Program| Engine {
            program: program.clone(),
            probe: Some(self.probe()),
        };
        let engines = common.into_iter().chain(others).map(engine).collect();
        Ok(Needs {
            paths,
            engines,
            native: false,
            rest: true,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_tests_in_several_directories_the_last_ones_file_runs() {
        let test = |name: &str, dir, extension| {
            (
                name.to_owned(),
                FileKey {
                    dir,
                    extension,
                    utf8: true,
                },
            )
        };
        let found = vec![test("a", 0, 1), test("staging/s", 0, 0), test("only", 0, 0)];
        let data = [test("a", 1, 0), test("b", 1, 0), test("staging/s", 1, 0)];
        let all = [found.clone(), data.to_vec()].concat();
        let listed = |once| use_last_dir(all.clone(), once);
        let expected = [
            test("a", 1, 1),
            test("staging/s", 1, 0),
            test("only", 0, 0),
            data[0].clone(),
            data[1].clone(),
        ];
        assert_eq!(listed(true), expected);
        assert_eq!(listed(false), [expected.as_slice(), &data[2..]].concat());
        assert_eq!(
            use_last_dir(found.clone(), true),
            found,
            "one directory alone"
        );
        assert!(use_last_dir(Vec::new(), true).is_empty());
    }
}
