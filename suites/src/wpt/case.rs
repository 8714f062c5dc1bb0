//! The test cases of WPT: one file for the runtime, with the driver, the harness and all scripts of a test.

use std::path::Path;
use std::sync::Arc;

use flotilla_messages::case::normalize;
use flotilla_messages::hash::hash;
use flotilla_messages::judge::END_MARK;
use flotilla_messages::recipe::quoted;
use flotilla_messages::subtests::split_variant;
use flotilla_messages::{Arg, Judge, Labels, Part, Recipe, TestCase, Trial};
use flotilla_os::PathExt;

use super::HARNESS;
use super::meta::Meta;
use super::server::{self, Need, is_template};
use super::suite::WptSuite;
use crate::files::read;
use crate::kind::{CaseContext, PreparedTest, SkippedByHost, TestError};
use crate::kit::cause::Cause;
use crate::kit::error::ReadError;
use crate::test262::Scope;

/// The driver: a function of the host's functions and of the plan of a test.
const DRIVER: &str = include_str!("../../../conf/hosts/wpt.js");
/// The time limit in seconds, and its factor for `timeout=long`, as in testharness.js.
const TIMEOUT: f64 = 10.0;
const LONG_FACTOR: f64 = 6.0;
/// The one URL that WPT's server answers with another file.
const ALIAS: (&str, &str) = (
    "resources/WebIDLParser.js",
    "resources/webidl2/lib/webidl2.js",
);

/// A script of a test, or the test itself.
#[derive(Debug)]
struct Script {
    /// The file, below the checkout.
    path: String,
    /// The URL from which it must be fetched, if the server fills in its templates.
    served: Option<String>,
}

/// A test whose source was read.
#[derive(Debug)]
pub struct WptPrepared {
    suite: Arc<WptSuite>,
    /// The test's file, below the checkout.
    file: String,
    /// `None` for a page.
    scope: Option<Scope>,
    /// The query or fragment of its URL.
    variant: String,
    meta: Meta,
    /// The scripts in the order in which they run. The test itself is the last one.
    scripts: Vec<Script>,
    need: Need,
    /// Why a script cannot be read. This is an error of the harness, so that a list can know it.
    problem: Option<String>,
    skipped: Option<SkippedByHost>,
}

impl WptPrepared {
    /// Reads a test and its scripts.
    ///
    /// # Errors
    /// The test's own file cannot be read.
    pub fn read(
        suite: &Arc<WptSuite>,
        file: String,
        scope: Option<Scope>,
        variant: &str,
    ) -> Result<Self, ReadError> {
        let mut test = Self {
            suite: Arc::clone(suite),
            file,
            scope,
            variant: variant.into(),
            meta: Meta::default(),
            scripts: Vec::new(),
            need: Need::Files,
            problem: None,
            skipped: None,
        };
        if scope.is_some() {
            test.read_scripts()?;
        }
        test.skipped = test.refusal().map(|reason| SkippedByHost {
            reason,
            by_host: true,
            line: None,
        });
        Ok(test)
    }

    fn read_scripts(&mut self) -> Result<(), ReadError> {
        let checkout = &self.suite.checkout.clone();
        let source = read(checkout, &checkout.join(&self.file))?;
        let meta = Meta::read(&String::from_utf8_lossy(&source));
        for (line, url) in &meta.scripts {
            let (path, query) = split_variant(url);
            let path = resolve(&self.file, path);
            match checkout.read(&path) {
                Ok(text) => self.add_script(path, query, &text),
                Err(error) => {
                    let place = format!("{}:{line}", self.suite.in_tree(&self.file));
                    let problem = format!("{place}: cannot read the script {url}: {error}");
                    self.problem.get_or_insert(problem);
                }
            }
        }
        self.add_script(self.file.clone(), "", &source);
        self.meta = meta;
        Ok(())
    }

    fn add_script(&mut self, path: String, query: &str, source: &[u8]) {
        let served = Some(format!("/{path}{query}")).filter(|url| is_template(url));
        if served.is_some() {
            self.need = self.need.max(Need::Server);
        }
        self.need = self.need.max(server::need(&self.file, &path, source));
        self.scripts.push(Script { path, served });
    }

    /// Returns why the test cannot run, whatever the runtime can do.
    fn refusal(&self) -> Option<String> {
        let Some(scope) = self.scope else {
            return Some("HTML needs a browser".into());
        };
        if scope != Scope::Any && !self.suite.host.wpt.scopes.contains(&scope) {
            return Some(format!(
                "the host does not run .{}.js files; see `scopes` in 'runner help wpt'",
                scope.as_str()
            ));
        }
        let reason = match self.need {
            _ if self.meta.is_for_other_globals => {
                "META: global names only special kinds of workers or realms"
            }
            Need::Subdomains => "subdomains of the server do not resolve without /etc/hosts",
            Need::Tls => "the server's certificate for HTTPS is not valid on localhost",
            Need::Server if self.suite.server.is_none() => {
                "the checkout has no server (tools/serve)"
            }
            Need::Server | Need::Files => return None,
        };
        Some(reason.into())
    }

    /// Returns the file for the runtime. `url` is that of the page.
    fn recipe(&self, url: &str) -> Recipe {
        let suite = &self.suite;
        let mut plan = vec![
            Part::Text("{root: \"".into()),
            Part::QuotedPath(suite.in_tree(".")),
        ];
        plan.push(Part::Text(format!(
            "\", url: {}, scope: {}, title: {}, hasServer: {}, problem: {}, harness: ",
            literal(Some(url)),
            literal(self.scope.map(Scope::as_str)),
            literal(self.meta.title.as_deref()),
            self.need == Need::Server,
            literal(self.problem.as_deref()),
        )));
        let object = |path: &str, served: Option<&str>, after: &str| {
            let url = format!("/{path}");
            [
                Part::Text(format!(
                    "\n{{path: {}, served: {}, text: \"",
                    literal(Some(&url)),
                    literal(served)
                )),
                Part::QuotedFile(suite.in_tree(path)),
                Part::Text(format!("\"}}, {after}")),
            ]
        };
        plan.extend(object(HARNESS, None, "scripts: ["));
        for script in &self.scripts {
            plan.extend(object(&script.path, script.served.as_deref(), ""));
        }
        plan.push(Part::Text("]}".into()));
        driven(suite, plan)
    }
}

/// Returns the path below the checkout of a script that a test names. As in a URL, `..` stops at the top.
fn resolve(test: &str, script: &str) -> String {
    let dir = Path::new("/").join(test).with_file_name("");
    let path = normalize(&dir.join(script));
    let path = path.to_slashed().unwrap_or_default();
    match path.trim_start_matches('/') {
        path if path == ALIAS.0 => ALIAS.1.into(),
        path => path.into(),
    }
}

/// Returns the URL of a page that has no server. Each has an origin of its own, since Deno shares `localStorage` among all
/// processes of one origin.
fn url_without_server(page: &str) -> String {
    format!("http://p{:x}.web-platform.test{page}", hash(page))
}

/// Returns a string of JavaScript, or `null`.
fn literal(text: Option<&str>) -> String {
    match text {
        Some(text) => format!("\"{}\"", String::from_utf8_lossy(&quoted(text.as_bytes()))),
        None => "null".into(),
    }
}

/// Returns the file that calls the driver with a plan.
fn driven(suite: &WptSuite, plan: Vec<Part>) -> Recipe {
    let call = format!("{}({}\n, ", DRIVER.trim_end(), suite.host.wpt.functions);
    Recipe {
        parts: [
            vec![Part::Text(call)],
            plan,
            vec![Part::Text(");\n".into())],
        ]
        .concat(),
        ..Recipe::default()
    }
}

/// Returns the runtime's arguments for the page with this URL. `flags` are those that lists give the test.
fn args(suite: &WptSuite, flags: &[String], url: &str) -> Vec<Arg> {
    let flags = suite.run.build.extra_flags.iter().chain(flags);
    let flags = flags.cloned().map(Arg::Text);
    flags.chain(suite.host.wpt.args(url)).collect()
}

/// Returns the trial that shows that the driver can run a script, read a file and print. Otherwise every file would fail, and could be
/// recorded as a known failure of the runtime.
pub fn trial(suite: &WptSuite) -> Trial {
    let plan = vec![
        Part::Text("{root: \"".into()),
        Part::QuotedPath(suite.in_tree(".")),
        Part::Text(format!(
            "\", harness: \"/{HARNESS}\", trial: \"{END_MARK}\"}}"
        )),
    ];
    Trial {
        program: suite.program.clone(),
        args: args(suite, &[], &url_without_server("/")),
        recipe: driven(suite, plan),
        must_fail: false,
        failure: format!(
            "with the host {} (--host names another one), the driver for WPT does not run on this shell",
            suite.host.kind
        ),
    }
}

impl PreparedTest for WptPrepared {
    fn skipped(&self) -> Option<&SkippedByHost> {
        self.skipped.as_ref()
    }

    fn withheld(&self) -> Option<Cause> {
        Some(Cause::new(self.skipped.as_ref()?.reason.clone()))
    }

    /// Returns none for a page, which no score counts.
    fn labels(&self, name: &str) -> Option<Labels> {
        let (area, _) = name.split_once('/').unwrap_or_default();
        self.scope.is_some().then(|| Labels {
            area: area.into(),
            ..Labels::default()
        })
    }

    fn case(&self, context: CaseContext<'_>) -> Result<TestCase, TestError> {
        let suite = &self.suite;
        let stem = self.file.strip_suffix(".js").unwrap_or(&self.file);
        let page = format!("/{stem}.html{}", self.variant);
        let (service, url) = match self.need {
            Need::Server => (suite.server.clone(), server::origin() + &page),
            _ => (None, url_without_server(&page)),
        };

        let mut patience = context.slow_factor();
        if self.meta.is_long {
            patience *= LONG_FACTOR;
        }
        if suite.run.options.timeout.is_none() {
            patience *= TIMEOUT / suite.run.rules.timeout;
        }
        let mut expectation = context.expectation(None);
        let judge = Judge::Subtests(context.expect_subtests(&mut expectation));
        let flags = [&context.variant_flags[..], &context.status_flags].concat();
        let args = args(suite, &flags, &url);
        Ok(TestCase {
            env: suite.run.build.env.clone(),
            recipe: self.scope.is_some().then(|| Box::new(self.recipe(&url))),
            service: service.map(Box::new),
            random_seed: None,
            ..context.into_case(suite.program.clone(), args, patience, judge, expectation)
        })
    }
}
