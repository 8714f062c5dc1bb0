//! Locates the build under test.

use std::path::{Path, PathBuf};

use flotilla_os::{ReadRoot, is_absent};

use super::classic_mode;
use crate::common::error::{OpenError, ReadError};
use crate::common::layout::V8_BUILD_CONFIG;
use crate::common::options::TreeOptions;
use crate::files::names_in;

/// The directories in which V8's developers keep their builds, one per subdirectory: created by
/// `tools/dev/gm.py` and by plain `gn`, respectively.
const BUILD_PARENTS: [&str; 2] = ["out", "out.gn"];

/// A build with its configuration.
#[derive(Debug)]
pub struct LocatedBuild {
    /// The build's directory.
    pub dir: PathBuf,
    /// The configuration file.
    pub file: PathBuf,
    /// The content of the configuration file.
    pub bytes: Vec<u8>,
}

/// Finds the build that the options select, trying in order:
/// - `--outdir` and its `build` subdirectory, where V8's runner looks;
/// - `OUTDIR/ARCH.MODE`, if both `--arch` and `--mode` are given;
/// - the only build in `out/*/` and `out.gn/*/`. If `--outdir` is given, the build must be directly
///   inside it.
///
/// # Errors
/// A configuration cannot be read, or there are several builds and no option selects one.
pub fn find(options: &TreeOptions) -> Result<Option<LocatedBuild>, OpenError> {
    let outdir = options.root.join(options.outdir());
    let mut candidates = vec![outdir.clone()];
    if outdir.file_name().is_none_or(|name| name != "build") {
        candidates.push(outdir.join("build"));
    }
    if let Some(arch) = &options.arch
        && let Some(mode) = &options.mode
    {
        candidates.push(outdir.join(format!("{arch}.{mode}")));
    }
    for dir in candidates {
        if let Some(found) = in_directory(&options.root, dir)? {
            return Ok(Some(found));
        }
    }
    let mut found = builds(&options.root);
    if options.outdir.is_some() {
        found.retain(|dir| options.root.join(dir).parent() == Some(&outdir));
    }
    // `--arch` and `--mode` choose among several builds by their names, such as `x64.release`.
    let fitting: Vec<String> = found
        .iter()
        .filter(|dir| fits(dir, options))
        .cloned()
        .collect();
    if fitting.len() == 1 && (options.arch.is_some() || options.mode.is_some()) {
        found = fitting;
    }
    match found.as_slice() {
        [] => Ok(None),
        [dir] => in_directory(&options.root, options.root.join(dir)),
        _ => Err(OpenError::SeveralBuilds { found }),
    }
}

/// Returns the configuration of the build that the options select. `None` if there is no such
/// build, if there are several, or if the configuration cannot be read.
pub fn config_of(options: &TreeOptions) -> Option<Vec<u8>> {
    // Errors can be ignored here: they are reported later, when the build is read.
    Some(find(options).ok()??.bytes)
}

/// Reads the configuration of the build in `dir`. `None` if it has none.
///
/// # Errors
/// A configuration that cannot be read.
pub fn in_directory(root: &ReadRoot, dir: PathBuf) -> Result<Option<LocatedBuild>, OpenError> {
    let file = dir.join(V8_BUILD_CONFIG);
    match root.read(&file) {
        Ok(bytes) => Ok(Some(LocatedBuild { dir, file, bytes })),
        Err(error) if is_absent(&error) => Ok(None),
        Err(source) => Err(ReadError { path: file, source }.into()),
    }
}

/// Returns the sorted directories of the builds in `out` and `out.gn`, relative to the root.
pub fn builds(root: &ReadRoot) -> Vec<String> {
    let mut found: Vec<String> = Vec::new();
    for parent in BUILD_PARENTS {
        found.extend(
            names_in(root, parent)
                .iter()
                .map(|name| format!("{parent}/{name}"))
                .filter(|dir| root.join(dir).join(V8_BUILD_CONFIG).is_file()),
        );
    }
    found.sort_unstable();
    found
}

/// Whether a directory's name has the form `ARCH.MODE` and matches `--arch` and `--mode`, if given.
pub fn fits(dir: &str, options: &TreeOptions) -> bool {
    let name = dir.rsplit('/').next().unwrap_or_default();
    let Some((arch, mode)) = name.split_once('.') else {
        return false;
    };
    options.arch.as_deref().is_none_or(|wanted| wanted == arch)
        && options.mode.as_deref().is_none_or(|wanted| {
            classic_mode(wanted).map_or(wanted, |mode| mode.dir_suffix()) == mode
        })
}

/// Returns the builds of a classic tree, which are described only by their directory names: the
/// sorted `ARCH.MODE` directories in `outdir`.
pub fn classic(root: &ReadRoot, outdir: &Path) -> Vec<String> {
    let mut found = names_in(root, outdir);
    found.retain(|name| {
        root.join(outdir).join(name).is_dir()
            && name
                .split_once('.')
                .is_some_and(|(_, mode)| classic_mode(mode).is_ok())
    });
    found
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn tree(builds: &[&str]) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        for dir in builds {
            fs::create_dir_all(root.path().join(dir)).unwrap();
            fs::write(root.path().join(dir).join(V8_BUILD_CONFIG), dir).unwrap();
        }
        root
    }

    /// Returns the build that is found, relative to the root.
    fn found(
        builds: &[&str],
        change: impl FnOnce(&mut TreeOptions),
    ) -> Result<Option<String>, String> {
        let root = tree(builds);
        let mut options = TreeOptions {
            root: root.path().into(),
            ..TreeOptions::default()
        };
        change(&mut options);
        let found = find(&options).map_err(|error| error.to_string())?;
        Ok(found.map(|found| {
            assert_eq!(found.file, found.dir.join(V8_BUILD_CONFIG));
            String::from_utf8(found.bytes).unwrap()
        }))
    }

    fn is(found: Result<Option<String>, String>, dir: &str) {
        assert_eq!(found, Ok(Some(dir.into())));
    }

    #[test]
    fn the_only_build_is_found_wherever_developers_have_it() {
        is(found(&["out/x64.release"], |_| ()), "out/x64.release");
        is(found(&["out.gn/mine"], |_| ()), "out.gn/mine");
        assert_eq!(found(&["elsewhere/x64.release"], |_| ()), Ok(None));
        assert_eq!(found(&[], |_| ()), Ok(None));
    }

    #[test]
    fn where_v8_looks_comes_first() {
        is(
            found(&["out", "out/build", "out/x64.release"], |_| ()),
            "out",
        );
        is(
            found(&["out/build", "out/x64.release"], |_| ()),
            "out/build",
        );
    }

    #[test]
    fn of_several_builds_options_choose_one() {
        let builds = [
            "out/x64.release",
            "out/x64.debug",
            "out/ia32.release",
            "out.gn/mine",
        ];
        let refused = found(&builds, |_| ()).unwrap_err();
        assert!(
            refused.contains("out.gn/mine out/ia32.release out/x64.debug out/x64.release")
                && refused.contains("--outdir"),
            "{refused}"
        );
        is(
            found(&builds, |options| options.mode = Some("debug".into())),
            "out/x64.debug",
        );
        is(
            found(&builds, |options| options.arch = Some("ia32".into())),
            "out/ia32.release",
        );
        assert!(found(&builds, |options| options.arch = Some("x64".into())).is_err());
        is(
            found(&builds, |options| {
                options.outdir = Some(flotilla_options::SourcedValue::typed("out.gn/mine".into()));
            }),
            "out.gn/mine",
        );
        assert_eq!(
            found(&builds, |options| options.outdir = Some(
                flotilla_options::SourcedValue::typed("elsewhere".into())
            )),
            Ok(None)
        );
        let both = |options: &mut TreeOptions| {
            options.arch = Some("x64".into());
            options.mode = Some("release".into());
        };
        is(found(&builds, both), "out/x64.release");
    }
}
