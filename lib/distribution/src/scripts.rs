//! Recognizes scripts, and detects those that contain the project's absolute path and so would
//! break on peers.

use std::path::Path;

use flotilla_os::PathExt;
use flotilla_os::files::has_execute_bit;
use flotilla_store::engine::{arch_of, runs_on};

/// The characters that precede a path in a script, apart from quotes.
const SEPARATORS: [char; 10] = [' ', '\t', '=', ':', ';', ',', '(', '[', '<', '>'];

/// The extensions of programs that an interpreter starts, and that need no execute bit.
const INTERPRETED: [&str; 13] = [
    "js", "mjs", "cjs", "ts", "mts", "py", "rb", "pl", "php", "lua", "sh", "jar", "wasm",
];

/// Whether an argument of a command seems to be a program, rather than data.
pub fn looks_runnable(path: &Path) -> bool {
    let is_interpreted = |extension| INTERPRETED.iter().any(|known| extension == *known);
    path.is_file() && (has_execute_bit(path) || path.extension().is_some_and(is_interpreted))
}

/// Whether a program is not a native executable.
pub fn is_script(path: &Path) -> bool {
    path.is_file() && arch_of(path).is_none()
}

/// Whether a file is an intact executable or library for this architecture.
pub fn is_native_on(path: &Path, host_arch: &str) -> bool {
    arch_of(path).is_some_and(|arch| runs_on(arch, host_arch))
}

/// Whether a program is a script that depends on the project's path, which differs on peers. libtool's
/// wrappers would load an installed library there instead of the one under test.
pub fn is_tied_to(program: &Path, root: &Path) -> bool {
    // pnpm's shims only have the path in NODE_PATH, as a fallback.
    if !is_script(program) || program.with_file_name("").ends_with("node_modules/.bin") {
        return false;
    }
    // An unreadable script is reported when it is sent.
    let text = flotilla_os::read(program).unwrap_or_default();
    has_path_into(&String::from_utf8_lossy(&text), root)
}

/// Whether a script has an absolute path into `root`, outside comments. `root` must be canonical.
fn has_path_into(script: &str, root: &Path) -> bool {
    for line in script.lines() {
        // Without quotes, `"$HERE"/src` is one word, and `"/src"` starts with its slash.
        let code = without_comment(line).replace(['"', '\''], "");
        // The root may contain separators, so hide it while the line is split.
        let code = code.replace(&*root.to_string_lossy(), "/\0");
        for word in code.split(SEPARATORS) {
            let word = word.trim_end_matches([')', ']', '}']);
            let path = match word.strip_prefix('-') {
                // As in `-L/src` and `${DIR:-/src}`.
                Some(option) => option.trim_start_matches(char::is_alphabetic),
                None => word,
            };
            // A script may have been generated in a directory that was entered through a symlink.
            let is_root = |dir: &Path| {
                dir == Path::new("/\0") || dir.real_path().is_ok_and(|real| real == root)
            };
            if path.starts_with('/') && Path::new(path).ancestors().any(is_root) {
                return true;
            }
        }
    }
    false
}

fn without_comment(line: &str) -> &str {
    let line = line.trim_start().trim_start_matches("#!");
    if line.starts_with('#') || line.starts_with("//") {
        return "";
    }
    line.split_once(" # ").map_or(line, |(code, _)| code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_path_that_starts_with_the_root_is_found() {
        for (script, is_found) in [
            ("LD_LIBRARY_PATH=\"/src/.libs:$LD_LIBRARY_PATH\"", true),
            ("(cd /src; make)", true),
            ("exec cc -L/src/lib", true),
            ("DIR=${DIR:-/src}", true),
            ("import('file:///src/a.js')", true),
            ("#!/src/venv/bin/python", true),
            ("[ $# = 0 ] || /src/myjs", true),
            (
                "$HERE/../src/myjs \"$HERE\"/src $(pwd)/src ${HERE}/src",
                false,
            ),
            ("/usr/src/myjs /src2/myjs /src.old", false),
            ("  # Built in /src\n// Built in /src\nmyjs # /src", false),
        ] {
            assert_eq!(
                has_path_into(script, Path::new("/src")),
                is_found,
                "{script}"
            );
        }
        assert!(has_path_into("cd '/my src/lib'", Path::new("/my src")));
    }

    #[test]
    fn the_root_is_found_behind_a_symlink() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().real_path().unwrap().join("real");
        std::fs::create_dir(&root).unwrap();
        std::os::unix::fs::symlink(&root, dir.path().join("link")).unwrap();
        let script = format!("exec {}/link/myjs", dir.path().display());
        assert!(has_path_into(&script, &root));
    }
}
