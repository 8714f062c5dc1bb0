//! Commands and paths with placeholders such as `{file}`, and their values. `{{` and `}}` are
//! literal braces.

use std::path::Path;

use flotilla_messages::CommandArg;
use flotilla_messages::case::{ROOT, escape_root, normalize};
use flotilla_messages::service::port_placeholder;
use flotilla_messages::suggestion::{hint, nearest};
use flotilla_os::ReadRoot;

use crate::common::text_arg;
use crate::syntax::python::SourceProblem;

/// A placeholder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placeholder {
    /// The engine.
    Shell,
    /// The suite's `program`.
    Program,
    /// The test's file.
    File,
    /// The test's name.
    Name,
    /// The flags from the run, the variant, the suite, the source and the status files, one
    /// argument each.
    Flags,
    /// The files listed in the source's directives, one argument each.
    Files,
    /// The run's random seed.
    Seed,
    /// The tree's root.
    Root,
    /// The directory of the `suite.toml`.
    Suite,
    /// The directory of the suite's tests.
    Dir,
    /// The directory that contains the build's programs.
    Build,
    /// The first port of the suite's service.
    Port,
}

const PLACEHOLDERS: [(&str, Placeholder); 12] = [
    ("shell", Placeholder::Shell),
    ("program", Placeholder::Program),
    ("file", Placeholder::File),
    ("name", Placeholder::Name),
    ("flags", Placeholder::Flags),
    ("files", Placeholder::Files),
    ("seed", Placeholder::Seed),
    ("root", Placeholder::Root),
    ("suite", Placeholder::Suite),
    ("dir", Placeholder::Dir),
    ("build", Placeholder::Build),
    ("port", Placeholder::Port),
];

impl Placeholder {
    /// Returns the placeholder with this name, without braces.
    pub fn named(name: &str) -> Option<Self> {
        let (_, placeholder) = PLACEHOLDERS.iter().find(|(known, _)| *known == name)?;
        Some(*placeholder)
    }

    /// Whether the placeholder is one of the directories that every suite has.
    fn is_directory(self) -> bool {
        matches!(self, Self::Root | Self::Suite | Self::Dir)
    }

    /// Returns the name of the placeholder, without braces.
    pub fn name(self) -> &'static str {
        PLACEHOLDERS
            .iter()
            .find(|(_, placeholder)| *placeholder == self)
            .map_or("", |(name, _)| name)
    }

    /// Whether the placeholder expands to any number of arguments.
    fn is_list(self) -> bool {
        matches!(self, Self::Flags | Self::Files)
    }

    /// Whether the placeholder expands to a path.
    fn is_path(self) -> bool {
        !(self.is_list() || matches!(self, Self::Name | Self::Seed | Self::Port))
    }

    /// Whether the value differs between tests.
    fn varies_by_test(self) -> bool {
        self.is_list() || matches!(self, Self::File | Self::Name)
    }
}

/// The placeholders that are allowed in a value.
pub type AllowedPlaceholders = &'static [Placeholder];

#[derive(Clone, Debug, PartialEq, Eq)]
enum TemplatePiece {
    Text(String),
    Placeholder(Placeholder),
}

/// A list of arguments that may contain placeholders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArgsTemplate(Vec<Vec<TemplatePiece>>);

impl ArgsTemplate {
    /// Parses arguments, each given with its byte offset in `source`, the text of the file.
    ///
    /// # Errors
    /// An unmatched brace, a placeholder that is unknown or not allowed, or two paths in one
    /// argument. The error points at the placeholder.
    pub fn read(
        source: &str,
        words: &[(usize, String)],
        allowed: AllowedPlaceholders,
    ) -> Result<Self, SourceProblem> {
        let read = |(start, word): &(usize, String)| {
            pieces(word, allowed).map_err(|(part, message)| {
                let here = source.get(*start..).unwrap_or_default();
                SourceProblem::new(start + here.find(part).unwrap_or_default(), message)
            })
        };
        words.iter().map(read).collect::<Result<_, _>>().map(Self)
    }

    /// Whether the template contains this placeholder.
    pub fn has(&self, placeholder: Placeholder) -> bool {
        self.0
            .iter()
            .flatten()
            .any(|piece| *piece == TemplatePiece::Placeholder(placeholder))
    }

    /// Returns the arguments that precede the first one with this placeholder.
    pub fn before(&self, placeholder: Placeholder) -> Self {
        let piece = TemplatePiece::Placeholder(placeholder);
        let args = self.0.iter().take_while(|arg| !arg.contains(&piece));
        Self(args.cloned().collect())
    }

    /// Splits off the first argument.
    pub fn split_first(&self) -> (Self, Self) {
        let (first, rest) = self.0.split_at(self.0.len().min(1));
        (Self(first.to_vec()), Self(rest.to_vec()))
    }

    /// Returns the placeholder, if the template consists of a single one.
    pub fn only(&self) -> Option<Placeholder> {
        match self.0.as_slice() {
            [word] => match word.as_slice() {
                [TemplatePiece::Placeholder(placeholder)] => Some(*placeholder),
                _ => None,
            },
            _ => None,
        }
    }

    /// Returns the text, if the template is a single argument without placeholders.
    pub fn text(&self) -> Option<&str> {
        match self.0.as_slice() {
            [word] => match word.as_slice() {
                [TemplatePiece::Text(text)] => Some(text),
                _ => None,
            },
            _ => None,
        }
    }

    /// Whether the value differs between tests.
    pub fn varies_by_test(&self) -> bool {
        self.0
            .iter()
            .flatten()
            .any(|piece| matches!(piece, TemplatePiece::Placeholder(placeholder) if placeholder.varies_by_test()))
    }

    /// Expands all placeholders with `values` and returns the arguments.
    ///
    /// # Errors
    /// The first placeholder without a value.
    pub fn fill(&self, values: &PlaceholderValues) -> Result<Vec<CommandArg>, Placeholder> {
        let mut words = Vec::with_capacity(self.0.len());
        for word in &self.0 {
            match word.as_slice() {
                [TemplatePiece::Placeholder(Placeholder::Flags)] => {
                    words.extend_from_slice(&values.flags);
                }
                [TemplatePiece::Placeholder(Placeholder::Files)] => {
                    words.extend_from_slice(&values.files);
                }
                pieces => words.push(fill(pieces, values)?),
            }
        }
        Ok(words)
    }
}

/// An error in an argument: the offending part, and the message.
type PlaceholderError<'a> = (&'a str, String);

fn pieces<'a>(
    word: &'a str,
    allowed: AllowedPlaceholders,
) -> Result<Vec<TemplatePiece>, PlaceholderError<'a>> {
    let mut pieces = Vec::new();
    let mut text = String::new();
    let mut rest = word;
    let mut path_count = 0;
    while let Some(at) = rest.find(['{', '}']) {
        text.push_str(&rest[..at]);
        let here = &rest[at..];
        if let Some(after) = here.strip_prefix("{{").or_else(|| here.strip_prefix("}}")) {
            text.push_str(&here[..1]);
            rest = after;
            continue;
        }
        let end = if here.starts_with('{') {
            here.find('}')
        } else {
            None
        };
        let Some(end) = end else {
            return Err((
                here,
                "unmatched brace; double it for a literal brace".into(),
            ));
        };
        let whole = &here[..=end];
        let name = &here[1..end];
        let placeholder = Placeholder::named(name);
        let placeholder = placeholder
            .filter(|placeholder| allowed.contains(placeholder))
            .ok_or_else(|| {
                let known = || allowed.iter().map(|placeholder| placeholder.name());
                let all: Vec<String> = known().map(|name| format!("{{{name}}}")).collect();
                let what = match placeholder {
                    Some(_) => "is not allowed here".into(),
                    None => format!("is not a placeholder{}", hint(nearest(name, known()))),
                };
                (
                    whole,
                    format!("{whole} {what} (placeholders: {})", all.join(" ")),
                )
            })?;
        if placeholder.is_list() && whole.len() != word.len() {
            return Err((
                whole,
                format!("{whole} must be a separate argument, since it expands to a list"),
            ));
        }
        path_count += usize::from(placeholder.is_path());
        if path_count > 1 {
            return Err((
                whole,
                format!("{whole} is the second path in this argument: only one is allowed"),
            ));
        }
        if !text.is_empty() {
            pieces.push(TemplatePiece::Text(std::mem::take(&mut text)));
        }
        pieces.push(TemplatePiece::Placeholder(placeholder));
        rest = &here[end + 1..];
    }
    text.push_str(rest);
    if !text.is_empty() || pieces.is_empty() {
        pieces.push(TemplatePiece::Text(text));
    }
    Ok(pieces)
}

/// Expands one argument. A path inside the root is kept relative to it, so that it is also valid on
/// other machines.
fn fill(pieces: &[TemplatePiece], values: &PlaceholderValues) -> Result<CommandArg, Placeholder> {
    let mut before = String::new();
    let mut path: Option<CommandArg> = None;
    let mut after = String::new();
    for piece in pieces {
        let text = if path.is_some() {
            &mut after
        } else {
            &mut before
        };
        match piece {
            TemplatePiece::Text(value) => text.push_str(value),
            TemplatePiece::Placeholder(placeholder) => {
                match values.one(*placeholder).ok_or(*placeholder)? {
                    CommandArg::Text(value) if !placeholder.is_path() => text.push_str(&value),
                    value => path = Some(value),
                }
            }
        }
    }
    Ok(match path {
        None => CommandArg::Text(before),
        Some(CommandArg::Path(path)) if before.is_empty() => {
            let root: &Path = &values.root;
            let mut whole = if path.is_empty() {
                root.as_os_str().to_owned()
            } else {
                root.join(&path).into()
            };
            whole.push(&after);
            match CommandArg::below(root, &normalize(Path::new(&whole))) {
                // The root itself would otherwise become an empty argument.
                CommandArg::Path(path) if path.is_empty() => CommandArg::Path(".".into()),
                // Restore the trailing slash that `normalize` removed.
                CommandArg::Path(path) if after.ends_with('/') => {
                    CommandArg::Path(format!("{path}/"))
                }
                other => other,
            }
        }
        Some(CommandArg::Path(path)) => {
            let path = if path.is_empty() { ".".into() } else { path };
            CommandArg::Embedded {
                before,
                path,
                after,
            }
        }
        Some(other) => CommandArg::Text(format!("{before}{}{after}", other.relative())),
    })
}

/// The values of placeholders. When they are built for a suite instead of a test, the per-test
/// values are empty. That is enough to check that the suite's own placeholders have values.
#[derive(Clone, Debug)]
pub struct PlaceholderValues {
    /// The tree's root.
    pub root: ReadRoot,
    /// The suite's directory.
    pub suite: CommandArg,
    /// The directory of the tests.
    pub dir: CommandArg,
    /// The directory that contains the build's programs, if there is a build.
    pub build: Option<CommandArg>,
    /// The engine. The built-in shell has no path.
    pub shell: Option<CommandArg>,
    /// The suite's `program`, in GoogleTest suites.
    pub program: Option<CommandArg>,
    /// The test's file, if it has one.
    pub file: Option<CommandArg>,
    /// The test's name.
    pub name: String,
    /// The run's random seed.
    pub seed: String,
    /// The test's flags.
    pub flags: Vec<CommandArg>,
    /// The files listed in the test's directives.
    pub files: Vec<CommandArg>,
}

impl PlaceholderValues {
    /// Expands `{root}`, `{suite}` and `{dir}` in the value of a variable or flag. The result may
    /// contain [`ROOT`], so that it is valid on other machines.
    pub fn with_directories(&self, mut text: &str) -> String {
        let mut expanded = String::new();
        while let Some((before, placeholder, after)) = split_at_placeholder(text) {
            expanded += before;
            expanded += &match self.one(placeholder) {
                Some(dir) if placeholder.is_directory() => {
                    normalize(dir.resolve(ROOT.as_ref()).as_ref())
                        .display()
                        .to_string()
                }
                _ => format!("{{{}}}", placeholder.name()),
            };
            text = after;
        }
        expanded + text
    }

    /// Returns the value of a placeholder that is not a list, or `None` if it has no value.
    fn one(&self, placeholder: Placeholder) -> Option<CommandArg> {
        match placeholder {
            Placeholder::Shell => self.shell.clone(),
            Placeholder::Program => self.program.clone(),
            Placeholder::Root => Some(CommandArg::Path(String::new())),
            Placeholder::Suite => Some(self.suite.clone()),
            Placeholder::Dir => Some(self.dir.clone()),
            Placeholder::Build => self.build.clone(),
            Placeholder::Port => Some(CommandArg::Text(port_placeholder(0))),
            Placeholder::File => self.file.clone(),
            Placeholder::Name => Some(text_arg(&escape_root(&self.name))),
            Placeholder::Seed => Some(text_arg(&self.seed)),
            Placeholder::Flags | Placeholder::Files => None,
        }
    }
}

/// Finds the first placeholder in the value of a variable or flag. Other braces are literal there,
/// as in JSON or `${name}`. Returns the text before it, the placeholder, and the text after it.
fn split_at_placeholder(text: &str) -> Option<(&str, Placeholder, &str)> {
    for (at, _) in text.match_indices('{') {
        let (name, after) = text[at + 1..].split_once('}')?;
        if let Some(placeholder) = Placeholder::named(name)
            && !text[..at].ends_with(['$', '%', '{'])
        {
            return Some((&text[..at], placeholder, after));
        }
    }
    None
}

/// Checks that the value of a variable or flag has only placeholders that are expanded there.
///
/// # Errors
/// Returns a message for the user.
pub fn check_directory_placeholders(mut text: &str) -> Result<(), String> {
    while let Some((_, placeholder, after)) = split_at_placeholder(text) {
        if !placeholder.is_directory() {
            let name = placeholder.name();
            return Err(format!(
                "{{{name}}} is not allowed here (placeholders: {{root}} {{suite}} {{dir}})"
            ));
        }
        text = after;
    }
    Ok(())
}

/// Returns the message for a placeholder without a value.
pub(crate) fn no_value_message(placeholder: Placeholder) -> String {
    let why = match placeholder {
        Placeholder::Shell => {
            "the built-in shell is not a file that other programs can run; choose an engine with --shell"
        }
        Placeholder::Build => "there is no build; choose one with --outdir",
        _ => "there is none",
    };
    format!("{{{}}} has no value: {why}", placeholder.name())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const ALL: AllowedPlaceholders = &[
        Placeholder::Shell,
        Placeholder::File,
        Placeholder::Name,
        Placeholder::Flags,
        Placeholder::Dir,
        Placeholder::Root,
        Placeholder::Build,
    ];

    fn values() -> PlaceholderValues {
        PlaceholderValues {
            root: Path::new("/r").into(),
            suite: CommandArg::Path("test/s".into()),
            dir: CommandArg::Path("test/s".into()),
            build: None,
            shell: Some(text_arg("/opt/js")),
            program: None,
            file: Some(CommandArg::Path("test/s/a.js".into())),
            name: "a".into(),
            seed: String::new(),
            flags: vec![text_arg("--a"), text_arg("--b")],
            files: Vec::new(),
        }
    }

    fn read(words: &[&str]) -> Result<ArgsTemplate, SourceProblem> {
        let source = words.join("\n");
        let mut start = 0;
        let mut placed = Vec::new();
        for word in words {
            placed.push((start, (*word).to_owned()));
            start += word.len() + 1;
        }
        ArgsTemplate::read(&source, &placed, ALL)
    }

    fn filled(words: &[&str]) -> Vec<CommandArg> {
        read(words).unwrap().fill(&values()).unwrap()
    }

    #[test]
    fn words_are_filled_and_paths_stay_paths() {
        let path = |text: &str| CommandArg::Path(text.into());
        let text = |text: &str| CommandArg::Text(text.into());
        assert_eq!(
            filled(&["{shell}", "{flags}", "{file}", "--name={name}", "x"]),
            [
                text("/opt/js"),
                text("--a"),
                text("--b"),
                path("test/s/a.js"),
                text("--name=a"),
                text("x")
            ]
        );
        assert_eq!(
            filled(&[
                "{dir}/lib/{name}.out",
                "{dir}/../x",
                "{file}.expected",
                "{root}",
                "{root}/a",
                "{dir}/"
            ]),
            [
                path("test/s/lib/a.out"),
                path("test/x"),
                path("test/s/a.js.expected"),
                path("."),
                path("a"),
                path("test/s/")
            ]
        );
        let embedded = |before: &str, path: &str, after: &str| CommandArg::Embedded {
            before: before.into(),
            path: path.into(),
            after: after.into(),
        };
        assert_eq!(
            filled(&["-I{dir}/x", "a={root}"]),
            [embedded("-I", "test/s", "/x"), embedded("a=", ".", "")]
        );
        assert_eq!(filled(&["{root}/../x"]), [text("/x")]);
        assert_eq!(
            filled(&["{{{name}}}", "{{}}", ""]),
            [text("{a}"), text("{}"), text("")]
        );
    }

    #[test]
    fn errors_are_reported_with_their_place() {
        let wrong = |words: &[&str]| {
            let problem = read(words).unwrap_err();
            (problem.at, problem.message)
        };
        let (at, message) = wrong(&["ab", "x{fiel}"]);
        assert_eq!(at, 4);
        assert!(message.starts_with(
            "{fiel} is not a placeholder; did you mean 'file'? (placeholders: {shell} {file}"
        ));
        assert!(
            wrong(&["{seed}"])
                .1
                .starts_with("{seed} is not allowed here (placeholders:")
        );
        assert_eq!(
            wrong(&["a{flags}"]),
            (
                1,
                "{flags} must be a separate argument, since it expands to a list".into()
            )
        );
        assert_eq!(wrong(&["{dir}:{file}"]).0, 6);
        for word in ["{", "a}", "{}", "{name"] {
            assert!(read(&[word]).is_err(), "{word}");
        }
        assert_eq!(
            read(&["{build}/x"]).unwrap().fill(&values()),
            Err(Placeholder::Build)
        );
    }

    proptest! {
        #[test]
        fn any_words_are_read_or_refused(words in prop::collection::vec("[a-z{}/ ]{0,20}", 0..5)) {
            let words: Vec<&str> = words.iter().map(String::as_str).collect();
            if let Ok(template) = read(&words) {
                let _ = template.fill(&values());
            }
        }

        #[test]
        fn text_comes_back_with_braces_doubled(text in any::<String>()) {
            let doubled = text.replace('{', "{{").replace('}', "}}");
            prop_assert_eq!(filled(&[&doubled]), [CommandArg::Text(text)]);
        }
    }
}
