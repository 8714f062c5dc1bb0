//! The module that a test is about, by its name.

/// The suites with tests of all modules, which are called `test-MODULE-...`. Any other suite is a subject of its own.
const MIXED: [&str; 5] = [
    "internet",
    "known_issues",
    "parallel",
    "pummel",
    "sequential",
];
/// The modules and other subjects of Node's documentation that tests are named after. Tests have `-` for `_`.
const MODULES: &str = "assert async_hooks buffer child_process cli cluster console crypto debugger dgram \
    diagnostics_channel dns domain errors events ffi fs http http2 https inspector module net os path perf_hooks permission \
    process punycode querystring quic readline repl sqlite stream string_decoder timers tls trace_events tty url util v8 vm \
    wasi webcrypto webstreams whatwg worker zlib";
/// Beginnings of names that are not the name of their module.
const OTHER_NAMES: [(&str, &str); 10] = [
    ("async-local-storage", "async_hooks"),
    ("async-wrap", "async_hooks"),
    ("event-emitter", "events"),
    ("eventtarget", "events"),
    ("performance", "perf_hooks"),
    ("require", "module"),
    ("runner", "test-runner"),
    ("stream2", "stream"),
    ("stream3", "stream"),
    ("streams", "stream"),
];

/// Returns the module of a test, such as `fs` for `test-fs-read` in `parallel`; `other` if its name has none.
pub fn module<'a>(suite: &'a str, name: &str) -> &'a str {
    if !MIXED.contains(&suite) {
        return if suite == "async-hooks" {
            "async_hooks"
        } else {
            suite
        };
    }
    let name = name.strip_prefix("test-").unwrap_or(name);
    let begins = |start: &str| {
        let rest = name.strip_prefix(&start.replace('_', "-"));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['-', '.']))
    };
    if let Some((_, module)) = OTHER_NAMES.iter().find(|(start, _)| begins(start)) {
        return module;
    }
    MODULES
        .split(' ')
        .find(|module| begins(module))
        .unwrap_or("other")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_module_is_in_the_name_or_is_the_suite() {
        assert_eq!(module("parallel", "test-fs-read"), "fs");
        assert_eq!(
            module("sequential", "test-child-process-exit"),
            "child_process"
        );
        assert_eq!(module("parallel", "test-stream2-push"), "stream");
        assert_eq!(module("es-module", "test-esm-json"), "es-module");
        assert_eq!(module("parallel", "test-http2-ping"), "http2");
        assert_eq!(module("parallel", "test-listen-fd-server"), "other");
    }
}
