//! Builds WPT test cases. Each is a single file for the runtime that contains the driver, the
//! harness and all of a test's scripts.

use std::path::Path;
use std::sync::Arc;

use flotilla_messages::case::normalize;
use flotilla_messages::hash::hash;
use flotilla_messages::recipe::escape_js_string;
use flotilla_messages::subtests::split_variant;
use flotilla_messages::text_file::decode_text;
use flotilla_messages::{
    CommandArg, FileRecipe, Judge, OperatingSystem, RecipePart, SmokeTest, SmokeTestKind, TestCase,
    TestLabels,
};
use flotilla_os::PathExt;

use super::HARNESS;
use super::meta::WptMeta;
use super::requirements::{self, SECURE_VARIANT, WEBSOCKETS, WptRequirement, is_template};
use super::server::{self, NO_PROXY, WptServer};
use super::suite::WptSuite;
use crate::common::error::ReadError;
use crate::common::setting_source::SettingSource;
use crate::files::read;
use crate::interface::{CaseContext, PreparedTest, SkipOrigin, SourceSkipReason, TestError};
use crate::test262::GlobalScope;

/// The driver: a JavaScript function that takes the host's functions and a test's plan.
const DRIVER: &str = include_str!("../../../../conf/hosts/wpt.js");
/// The timeout in seconds, and its factor for `timeout=long`, as in testharness.js.
const TIMEOUT: f64 = 10.0;
const LONG_FACTOR: f64 = 6.0;
/// The only URL that WPT's server redirects to another file.
const ALIAS: (&str, &str) = (
    "resources/WebIDLParser.js",
    "resources/webidl2/lib/webidl2.js",
);

/// A trivial test that shows whether a runtime can run tests at all.
const SMOKE_TEST: &str = "test(function () {}, 'smoke test');";

/// A script of a test, or the test itself.
#[derive(Debug)]
struct Script {
    /// The file, below the checkout.
    path: String,
    /// The URL to fetch the script from, if the server must fill in its templates.
    served_url: Option<String>,
}

/// A test whose source has been read.
#[derive(Debug)]
pub struct PreparedWptTest {
    suite: Arc<WptSuite>,
    /// The test's file, below the checkout.
    file: String,
    /// `None` for an HTML page.
    scope: Option<GlobalScope>,
    /// The query or fragment of the test's URL.
    variant: String,
    meta: WptMeta,
    /// The scripts in the order in which they run. The test itself is the last one.
    scripts: Vec<Script>,
    need: WptRequirement,
    /// Whether a shared script mentions the server. If so, the test runs with the server if the
    /// checkout has one.
    may_use_server: bool,
    /// Why a script cannot be read. This is reported as a harness error, so that it can be listed
    /// as a known failure.
    problem: Option<String>,
    skipped: Option<SourceSkipReason>,
}

impl PreparedWptTest {
    /// Reads a test and its scripts.
    ///
    /// # Errors
    /// The test file itself cannot be read.
    pub fn read(
        suite: &Arc<WptSuite>,
        file: String,
        scope: Option<GlobalScope>,
        variant: &str,
    ) -> Result<Self, ReadError> {
        let mut test = Self {
            suite: Arc::clone(suite),
            need: requirements::of_name(&file, variant),
            file,
            scope,
            variant: variant.into(),
            meta: WptMeta::default(),
            scripts: Vec::new(),
            may_use_server: false,
            problem: None,
            skipped: None,
        };
        if scope.is_some() {
            test.read_scripts()?;
        }
        test.skipped = test.skip_reason().map(|reason| SourceSkipReason {
            reason,
            origin: if test.meets_fixed_limit() {
                SkipOrigin::FixedLimit
            } else {
                SkipOrigin::MissingPrerequisite
            },
            line: None,
        });
        Ok(test)
    }

    fn read_scripts(&mut self) -> Result<(), ReadError> {
        let checkout = &self.suite.checkout.clone();
        let source = read(checkout, &checkout.join(&self.file))?;
        let meta = WptMeta::read(&String::from_utf8_lossy(&decode_text(&source)));
        for (line, url) in &meta.scripts {
            let (path, query) = split_variant(url);
            let path = resolve(&self.file, path);
            match checkout.read(&path) {
                Ok(text) => {
                    // The common helpers, such as idlharness.js, fetch only static files, so they
                    // never need the server.
                    if !path.starts_with("resources/") {
                        self.may_use_server |=
                            requirements::of_source(&self.file, &text) > WptRequirement::Files;
                    }
                    self.add_script(path, query);
                }
                Err(error) => {
                    let location = format!("{}:{line}", self.suite.recipe_path(&self.file));
                    // The first line names an entry in users' lists, in which paths are blanked.
                    let name = path.rsplit('/').next().unwrap_or_default();
                    let problem =
                        format!("{location}: cannot read the script {name}\n{url}: {error}");
                    self.problem.get_or_insert(problem);
                }
            }
        }
        self.add_script(self.file.clone(), "");
        self.need = self.need.max(requirements::of_source(&self.file, &source));
        // A secure page that uses no server, as in WebCryptoAPI, needs no certificate either.
        if self.is_https() && self.server().is_some() {
            self.need = self.need.max(WptRequirement::Tls);
        }
        self.meta = meta;
        Ok(())
    }

    fn add_script(&mut self, path: String, query: &str) {
        let served_url = Some(format!("/{path}{query}")).filter(|url| is_template(url));
        if served_url.is_some() {
            self.need = self.need.max(WptRequirement::Server);
        }
        self.scripts.push(Script { path, served_url });
    }

    fn is_https(&self) -> bool {
        requirements::has_flag(&self.file, &self.variant, "https")
    }

    /// Returns the checkout's server, if the test runs with it.
    fn server(&self) -> Option<&WptServer> {
        if self.need == WptRequirement::Files && !self.may_use_server {
            return None;
        }
        self.suite.server.as_ref()
    }

    /// Whether to make the runtime trust the server's certificate, which slows down startup for
    /// some runtimes.
    fn may_use_tls(&self) -> bool {
        // A shared template exposes all ports to the test, which may use the TLS ones unless it has
        // a separate variant for TLS.
        let has_template = self
            .scripts
            .iter()
            .any(|script| script.served_url.is_some());
        let mut parameters = self
            .meta
            .variants
            .iter()
            .flat_map(|variant| requirements::parameters(variant));
        self.need == WptRequirement::Tls
            || has_template && !parameters.any(|word| word == SECURE_VARIANT)
    }

    /// Returns why the runtime cannot use the server's TLS ports, if it cannot.
    fn why_no_tls(&self) -> Option<&'static str> {
        if !self.server()?.has_tls {
            Some("the checkout's server does not support TLS")
        } else if self.suite.host.wpt.tls_env.is_empty() {
            Some(
                "the host does not say how the runtime trusts a certificate; see `tls-env` in 'runner help wpt'",
            )
        } else {
            None
        }
    }

    /// Whether the test cannot run on this host, whatever the checkout's server supports.
    fn meets_fixed_limit(&self) -> bool {
        let is_supported =
            |scope| scope == GlobalScope::Any || self.suite.host.wpt.scopes.contains(&scope);
        !self.scope.is_some_and(is_supported)
            || self.meta.is_for_other_globals
            || matches!(
                self.need,
                WptRequirement::Subdomains | WptRequirement::Http2
            )
    }

    /// Returns why the test cannot run with this checkout and host, if it cannot.
    fn skip_reason(&self) -> Option<String> {
        let Some(scope) = self.scope else {
            return Some("HTML needs a browser".into());
        };
        if scope != GlobalScope::Any && !self.suite.host.wpt.scopes.contains(&scope) {
            return Some(format!(
                "the host does not run .{}.js files; see `scopes` in 'runner help wpt'",
                scope.as_str()
            ));
        }
        let reason = match (self.need, &self.suite.server) {
            _ if self.meta.is_for_other_globals => {
                "META: global names only special kinds of workers or realms"
            }
            (WptRequirement::Files, _) => return None,
            (WptRequirement::Subdomains, _) => {
                "subdomains of the server do not resolve without /etc/hosts"
            }
            (WptRequirement::Http2, _) => "tests of HTTP/2 are not supported",
            (_, None) => "the checkout has no server (tools/serve)",
            (_, Some(server)) if !server.has_websockets && self.file.starts_with(WEBSOCKETS) => {
                "the checkout's server does not support WebSockets"
            }
            (WptRequirement::Tls, _) => self.why_no_tls()?,
            (WptRequirement::Server, _) => return None,
        };
        Some(reason.into())
    }

    /// Returns the recipe for the file that the runtime runs. `url` is the page's URL.
    fn recipe(&self, url: &str) -> FileRecipe {
        let mut plan_properties = format!(
            "scope: {}, title: {}, hasServer: {}, ports: [{}], problem: {}",
            literal(self.scope.map(GlobalScope::as_str)),
            literal(self.meta.title.as_deref()),
            self.server().is_some(),
            self.server().map(WptServer::port_pairs).unwrap_or_default(),
            literal(self.problem.as_deref()),
        );
        if self.may_use_tls()
            && let Some((server, reason)) = self.server().zip(self.why_no_tls())
        {
            let (ports, reason) = (server.tls_ports(), literal(Some(reason)));
            plan_properties.push_str(&format!(
                ", untrusted: {{ports: [{ports}], reason: {reason}}}"
            ));
        }
        let mut scripts = Vec::new();
        for Script { path, served_url } in &self.scripts {
            scripts.extend(script_object(&self.suite, path, served_url.as_deref()));
        }
        driver_recipe(&self.suite, url, &plan_properties, scripts)
    }
}

/// Returns the JavaScript object that passes one of the checkout's scripts to the driver, followed
/// by a comma.
fn script_object(suite: &WptSuite, path: &str, served_url: Option<&str>) -> [RecipePart; 3] {
    let url = literal(Some(&format!("/{path}")));
    let served_url = literal(served_url);
    [
        RecipePart::Text(format!("\n{{path: {url}, served: {served_url}, text: \"")),
        RecipePart::QuotedFile(suite.recipe_path(path)),
        RecipePart::Text("\"}, ".into()),
    ]
}

/// Resolves a script that a test refers to, to a path below the checkout. As in a URL, `..` stops
/// at the top.
fn resolve(test: &str, script: &str) -> String {
    let dir = Path::new("/").join(test).with_file_name("");
    let path = normalize(&dir.join(script));
    let path = path.to_slashed().unwrap_or_default();
    match path.trim_start_matches('/') {
        path if path == ALIAS.0 => ALIAS.1.into(),
        path => path.into(),
    }
}

/// Returns the URL of a page that runs without a server. Each page has a unique origin, since Deno
/// shares `localStorage` among all processes with the same origin.
fn url_without_server(page: &str, is_https: bool) -> String {
    let scheme = if is_https { "https" } else { "http" };
    format!("{scheme}://p{:x}.web-platform.test{page}", hash(page))
}

/// Returns a JavaScript string literal, or `null`.
fn literal(text: Option<&str>) -> String {
    match text {
        Some(text) => format!(
            "\"{}\"",
            String::from_utf8_lossy(&escape_js_string(text.as_bytes()))
        ),
        None => "null".into(),
    }
}

/// Returns the recipe for the file that calls the driver with the plan for the page `url`.
/// `plan_properties` are additional properties of the plan.
fn driver_recipe(
    suite: &WptSuite,
    url: &str,
    plan_properties: &str,
    scripts: Vec<RecipePart>,
) -> FileRecipe {
    let functions = &suite.host.wpt.functions;
    let url = literal(Some(url));
    let mut parts = vec![
        RecipePart::Text(format!("{}({functions}\n, {{root: \"", DRIVER.trim_end())),
        RecipePart::QuotedPath(suite.recipe_path(".")),
        RecipePart::Text(format!("\", url: {url}, {plan_properties}, harness: ")),
    ];
    parts.extend(script_object(suite, HARNESS, None));
    parts.push(RecipePart::Text("scripts: [".into()));
    parts.extend(scripts);
    parts.push(RecipePart::Text("]});\n".into()));
    FileRecipe {
        parts,
        ..FileRecipe::default()
    }
}

/// Returns the runtime's arguments for the page with this URL. `flags` are the test's variant and
/// status flags.
fn args(suite: &WptSuite, flags: &[String], url: &str) -> Vec<CommandArg> {
    let flags = suite.run.build.extra_flags.iter().chain(flags);
    let flags = flags.cloned().map(CommandArg::Text);
    flags.chain(suite.host.wpt.args(url)).collect()
}

/// Returns the smoke test, which runs a one-line test through the whole driver. If that cannot
/// pass, every file would fail, and could be recorded as a known failure of the runtime.
pub fn smoke_test(suite: &WptSuite) -> SmokeTest {
    let url = url_without_server("/", false);
    let script = format!("{{path: \"/smoke-test.js\", text: \"{SMOKE_TEST}\"}}");
    let plan_properties = "isSmokeTest: true, ports: []";
    SmokeTest {
        program: suite.program.clone(),
        args: args(suite, &[], &url),
        recipe: driver_recipe(suite, &url, plan_properties, vec![RecipePart::Text(script)]),
        kind: SmokeTestKind::Subtests,
        failure: format!(
            "the driver for WPT does not run on this shell with the host {}{}",
            suite.host.kind,
            suite.host.advice_if_unfit(suite.run.root())
        ),
    }
}

impl PreparedTest for PreparedWptTest {
    fn skipped(&self) -> Option<&SourceSkipReason> {
        self.skipped.as_ref()
    }

    fn skip_cause(&self) -> Option<SettingSource> {
        Some(SettingSource::new(self.skipped.as_ref()?.reason.clone()))
    }

    /// Returns `None` for HTML pages and HTTP/2 variants, which no runtime can run here, so that
    /// they are excluded from scores.
    fn labels(&self, name: &str) -> Option<TestLabels> {
        let (area, _) = name.split_once('/').unwrap_or_default();
        let is_scored = self.scope.is_some() && !requirements::has_flag("", &self.variant, "h2");
        is_scored.then(|| TestLabels {
            area: area.into(),
            ..TestLabels::default()
        })
    }

    fn case(&self, context: CaseContext<'_>) -> Result<TestCase, TestError> {
        let suite = &self.suite;
        let stem = self.file.trim_suffix(".js");
        let page = format!("/{stem}.html{}", self.variant);
        let mut env = suite.run.build.env.clone();
        let mut url = url_without_server(&page, self.is_https());
        if self.server().is_some() {
            url = server::origin(self.is_https()) + &page;
            env.extend(["no_proxy", "NO_PROXY"].map(|name| (name.into(), NO_PROXY.into())));
        }
        if self.may_use_tls() {
            env.extend(suite.host.wpt.tls_env.clone());
        }

        let mut timeout_factor = context.slow_factor();
        if self.meta.is_long {
            timeout_factor *= LONG_FACTOR;
        }
        if suite.run.options.timeout.is_none() {
            timeout_factor *= TIMEOUT / suite.run.rules.timeout;
        }
        let mut expectation = context.expectation(None);
        let judge = Judge::Subtests(context.expect_subtests(&mut expectation));
        let flags = [&context.variant_flags[..], &context.status_flags].concat();
        let args = args(suite, &flags, &url);
        Ok(TestCase {
            slashed_paths: OperatingSystem::HOST == OperatingSystem::Windows,
            env,
            recipe: self.scope.is_some().then(|| Box::new(self.recipe(&url))),
            service: self.server().map(|server| Box::new(server.service.clone())),
            random_seed: None,
            ..context.into_case(
                suite.program.clone(),
                args,
                timeout_factor,
                judge,
                expectation,
            )
        })
    }
}
