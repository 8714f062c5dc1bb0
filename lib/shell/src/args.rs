//! Parses the shell's command line the way d8 does.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// The text of `runner shell --help`.
pub const HELP: &str = "\
Runs JavaScript in the built-in shell: QuickJS with d8's options and functions.

Usage: runner shell [FLAGS] FILES... [-- ARGUMENTS...]

Files run in order in one realm: *.mjs as modules, all others as sloppy scripts.

  -e CODE                        Run CODE at this position among the files
  --module FILE                  Run FILE as a module, regardless of its name
  --throws                       Exit with 0 only after an uncaught exception
  --ignore-unhandled-promises    Ignore unhandled promise rejections
  --use-strict                   Run scripts in strict mode
  --expose-gc[-as=NAME]          Define gc(), or NAME()
  --no-arguments                 Do not define the global `arguments`
  --test262                      Define $262, and report errors as test262 does
  --isolate                      Run the files that follow in a new realm
  -- ARGUMENTS...                Set the global `arguments`
  -h, --help                     Print help

Other flags, such as V8's, are ignored.

Functions: print write printErr console.log load read readbuffer readline
quit version setTimeout performance.now, and gc with --expose-gc.

Exit codes:
  0  success
  1  uncaught error, or unreadable file
  2  invalid command line
  N  the script called quit(N)
";

/// One piece of code to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScriptSource {
    /// The argument of `-e`.
    Code(String),
    /// A classic script.
    Script(PathBuf),
    /// A module.
    Module(PathBuf),
}

/// What to run, and how.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShellOptions {
    /// The sources, in groups that each run in a separate realm. `--isolate` starts a new group.
    /// Never empty.
    pub groups: Vec<Vec<ScriptSource>>,
    /// The arguments after `--`.
    pub arguments: Vec<String>,
    /// Whether to leave the global `arguments` undefined.
    pub no_arguments: bool,
    /// Whether the exit code is 0 if and only if an exception is uncaught (`--throws`).
    pub throws: bool,
    /// Whether rejected promises without a handler are ignored.
    pub ignore_unhandled_promises: bool,
    /// Whether to define `$262`.
    pub test262: bool,
    /// Whether scripts always run in strict mode.
    pub use_strict: bool,
    /// The name under which to expose the garbage collection function, if any.
    pub gc_name: Option<String>,
}

/// The action requested on the command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShellAction {
    /// Run files.
    Run(ShellOptions),
    /// Print [`HELP`].
    Help,
}

/// An invalid command line. The message is printed after "cannot run: ".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ArgsError {
    /// The last argument is an option that requires a value.
    #[error("{0} needs a value")]
    MissingValue(&'static str),
    /// There is no file to run.
    #[error("no files given (see runner shell --help)")]
    NoFiles,
}

/// Parses the arguments after `shell`.
pub fn parse(words: impl IntoIterator<Item = OsString>) -> Result<ShellAction, ArgsError> {
    let mut words = words.into_iter().peekable();
    let mut options = ShellOptions {
        groups: vec![Vec::new()],
        ..ShellOptions::default()
    };
    while let Some(word) = words.next() {
        let text = word.to_string_lossy();
        let source = match &*text {
            "--" => {
                options.arguments.extend(
                    words
                        .by_ref()
                        .map(|word| word.to_string_lossy().into_owned()),
                );
                continue;
            }
            "-e" => {
                let code = words.next().ok_or(ArgsError::MissingValue("-e"))?;
                ScriptSource::Code(code.to_string_lossy().into_owned())
            }
            "--module" => ScriptSource::Module(
                words
                    .next()
                    .ok_or(ArgsError::MissingValue("--module"))?
                    .into(),
            ),
            "--isolate" => {
                options.groups.push(Vec::new());
                continue;
            }
            "-h" | "--help" => return Ok(ShellAction::Help),
            flag if flag.len() > 1 && flag.starts_with('-') => {
                set_flag(&mut options, flag);
                // Without '=', V8 takes an integer flag's value from the next argument.
                words.next_if(|next| !flag.contains('=') && is_value(next));
                continue;
            }
            _ if is_module(Path::new(&word)) => ScriptSource::Module(word.into()),
            _ => ScriptSource::Script(word.into()),
        };
        if let Some(group) = options.groups.last_mut() {
            group.push(source);
        }
    }
    options.groups.retain(|group| !group.is_empty());
    if options.groups.is_empty() {
        return Err(ArgsError::NoFiles);
    }
    Ok(ShellAction::Run(options))
}

/// Sets the option for `flag`, spelled with '-' or '_' as V8 allows. Unknown flags are ignored.
fn set_flag(options: &mut ShellOptions, flag: &str) {
    let (name, value) = flag.split_once('=').unwrap_or((flag, ""));
    match name.trim_start_matches('-').replace('_', "-").as_str() {
        "throws" => options.throws = true,
        "ignore-unhandled-promises" => options.ignore_unhandled_promises = true,
        "use-strict" => options.use_strict = true,
        "expose-gc" => options.gc_name = Some("gc".into()),
        "expose-gc-as" if !value.is_empty() => options.gc_name = Some(value.into()),
        "no-arguments" => options.no_arguments = true,
        "test262" => {
            options.test262 = true;
            options.ignore_unhandled_promises = true;
            options.no_arguments = true;
        }
        _ => {}
    }
}

/// Whether the argument after a flag is that flag's value: a number that is not also a file name.
fn is_value(word: &OsString) -> bool {
    let text = word.to_string_lossy();
    text.trim_prefix('-')
        .bytes()
        .all(|byte| byte.is_ascii_digit())
        && text.bytes().any(|byte| byte.is_ascii_digit())
        && !Path::new(word).exists()
}

fn is_module(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "mjs")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> Result<ShellAction, ArgsError> {
        parse(line.split_whitespace().map(OsString::from))
    }

    fn options(line: &str) -> ShellOptions {
        match parsed(line) {
            Ok(ShellAction::Run(options)) => options,
            other => panic!("{line}: {other:?}"),
        }
    }

    fn script(path: &str) -> ScriptSource {
        ScriptSource::Script(path.into())
    }

    #[test]
    fn flags_come_before_between_and_after_files() {
        let options =
            options("--test a.js --random-seed=42 b.js --stress-opt --nohard-abort --throws");
        assert_eq!(options.groups, [[script("a.js"), script("b.js")]]);
        assert!(options.throws);
        assert!(options.arguments.is_empty());
    }

    #[test]
    fn code_and_modules_keep_their_place() {
        let options = options("-e x=1 a.js --module b.js c.mjs");
        let expected = [
            ScriptSource::Code("x=1".into()),
            script("a.js"),
            ScriptSource::Module("b.js".into()),
            ScriptSource::Module("c.mjs".into()),
        ];
        assert_eq!(options.groups, [expected]);
    }

    #[test]
    fn everything_after_two_dashes_is_arguments() {
        let options = options("a.js -- b.js --throws -- 1");
        assert_eq!(options.groups, [[script("a.js")]]);
        assert_eq!(options.arguments, ["b.js", "--throws", "--", "1"]);
        assert!(!options.throws);
    }

    #[test]
    fn underscores_and_single_dashes_are_v8_spelling_too() {
        let spelled =
            options("a.js --use_strict -expose_gc --no_arguments --ignore_unhandled-promises");
        assert!(spelled.use_strict && spelled.ignore_unhandled_promises && spelled.no_arguments);
        assert_eq!(spelled.gc_name.as_deref(), Some("gc"));
        assert_eq!(
            options("a.js --expose-gc-as=v8GC").gc_name.as_deref(),
            Some("v8GC")
        );
    }

    #[test]
    fn test262_defines_no_arguments_and_ignores_rejected_promises() {
        let options = options("--test262 a.js --module b.js");
        assert!(options.test262 && options.ignore_unhandled_promises && options.no_arguments);
    }

    #[test]
    fn a_number_after_an_unknown_flag_is_its_value() {
        let options = options("--regexp-tier-up-ticks 1 a.js --stack-size=2 7");
        assert_eq!(options.groups, [[script("a.js"), script("7")]]);
    }

    #[test]
    fn isolates_make_groups_and_empty_groups_are_dropped() {
        let options = options("--isolate a.js --isolate b.js");
        assert_eq!(options.groups, [[script("a.js")], [script("b.js")]]);
    }

    #[test]
    fn an_invalid_command_line_is_refused() {
        assert_eq!(parsed("a.js -e"), Err(ArgsError::MissingValue("-e")));
        assert_eq!(parsed("--module"), Err(ArgsError::MissingValue("--module")));
        assert_eq!(parsed("--throws"), Err(ArgsError::NoFiles));
        assert_eq!(parsed(""), Err(ArgsError::NoFiles));
    }

    #[test]
    fn help_overrides_other_flags() {
        assert_eq!(parsed("--throws -h"), Ok(ShellAction::Help));
    }
}
