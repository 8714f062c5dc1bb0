//! Keeps a tree's tables for later runs: reading them from Python is a sixth of a short run.
//!
//! The [file](crate::kit::cache_file) has a line with the key of the tables, and then the tables in JSON.

use std::io::ErrorKind::NotFound;
use std::path::Path;
use std::time::SystemTime;

use rustix::io::Errno;

use super::dialect::Detected;
use super::tables::{SOURCES, Tables};
use crate::kit::cache_file::{hash, is_settled, load, save, stamp};
use crate::kit::error::OpenError;
use crate::kit::options::Options;
use crate::syntax::read::read;

/// Returns what [`Tables::read`] does, from the directory [`Options::cache`] if the tree's runner has not changed.
///
/// # Errors
/// As [`Tables::read`]. The cache causes none.
pub(super) fn tables(options: &Options, tree: &Detected) -> Result<Tables, OpenError> {
    tables_at(SystemTime::now(), options, tree)
}

fn tables_at(now: SystemTime, options: &Options, tree: &Detected) -> Result<Tables, OpenError> {
    let from_tree = || Tables::read(&options.root, tree, options.framework);
    let Some((cache, key)) = options.cache.as_ref().and_then(|cache| Some((cache, key(now, options, tree)?)))
    else {
        return from_tree();
    };
    let file = cache.join("tables").join(hash(&options.root).to_string());
    let decode = |text: &str| serde_json::from_str::<Tables>(text.strip_prefix(&key)?).ok();
    if let Some(tables) = load(&file).and_then(|text| decode(&text)) {
        return Ok(tables);
    }
    let tables = from_tree()?;
    let text = format!("{key}{}", serde_json::to_string(&tables).unwrap_or_default());
    // Code that cannot be read counts as missing, so a transient error would last. And JSON may round a factor.
    let is_sound =
        |name: &&str| read(&options.root.join(name)).map_or_else(|it| it.kind() == NotFound, |_| true);
    if SOURCES.iter().all(is_sound)
        && from_tree().is_ok_and(|again| again == tables && decode(&text) == Some(again))
    {
        let _ = save(&file, text);
    }
    Ok(tables)
}

/// Returns the cache key as one line. Returns `None` if a change could go unnoticed, or if no file in [`SOURCES`]
/// exists.
fn key(now: SystemTime, options: &Options, tree: &Detected) -> Option<String> {
    let of_source = |path: &Path| match rustix::fs::stat(path) {
        Ok(found) => is_settled(&found, now).then(|| Some(stamp(&found))),
        Err(error) => (error == Errno::NOENT).then_some(None),
    };
    let sources: Vec<_> =
        SOURCES.iter().map(|name| of_source(&options.root.join(name))).collect::<Option<_>>()?;
    sources.iter().flatten().next()?;
    // Another build may read the same files otherwise.
    let program = stamp(&rustix::fs::stat("/proc/self/exe").ok()?);
    let rules = (tree.dialect.name, tree.newer, options.framework.as_str());
    Some(format!("{}\n", hash((&options.root, sources, program, rules))))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::fs;
    use std::time::Duration;

    use super::*;
    use crate::kit::options::Framework;
    use crate::v8::dialect::detect;

    #[test]
    fn tables_are_kept_once_their_files_have_settled_and_until_anything_changes() {
        let (root, cache) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let write = |name: &str, text: &str| {
            let path = root.path().join("tools/testrunner").join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        write("base_runner.py", "DEBUG_FLAGS = ['--tree']\n");
        let options =
            Options { cache: Some(cache.path().into()), root: root.path().into(), ..Options::default() };
        let (tree, later) = (detect(root.path(), None), SystemTime::now() + Duration::from_secs(60));
        let flag = |now, options: &Options| tables_at(now, options, &tree).unwrap().debug_flags.concat();
        let file = cache.path().join("tables").join(hash(&options.root).to_string());
        let mark = || {
            assert_eq!(flag(later, &options), "--tree");
            save(&file, load(&file).unwrap().replace("--tree", "--kept")).unwrap();
            assert_eq!(flag(later, &options), "--kept");
        };

        assert_eq!(flag(later - Duration::from_secs(60), &options), "--tree");
        assert!(!file.exists());
        mark();
        assert_eq!(flag(later, &Options { framework: Framework::NumFuzzer, ..options.clone() }), "--tree");
        for name in [
            "local/variants.py",
            "local/statusfile.py",
            "objects/testcase.py",
            "build_config.py",
            "standard_runner.py",
        ] {
            mark();
            write(name, "");
        }
        mark();
        write("base_runner.py", "DEBUG_FLAGS = ['--changed']\n");
        assert_eq!(flag(later, &options), "--changed");

        fs::remove_file(&file).unwrap();
        let unreadable = root.path().join("tools/testrunner/objects/testcase.py");
        fs::remove_file(&unreadable).and_then(|()| fs::create_dir(&unreadable)).unwrap();
        assert_eq!(flag(later, &options), "--changed");
        assert!(!file.exists(), "what was read in spite of an error is not kept");
    }
}
