//! The module that a test is about, by its name.

/// The suites with tests of all modules, which are called `test-MODULE-...`. Any other suite is a subject of its own.
const MIXED: [&str; 5] = ["internet", "known_issues", "parallel", "pummel", "sequential"];
/// Beginnings of names that are not the name of their module.
const OTHER_NAMES: [(&str, &str); 15] = [
    ("async-hooks", "async_hooks"),
    ("async-local-storage", "async_hooks"),
    ("async-wrap", "async_hooks"),
    ("child-process", "child_process"),
    ("diagnostics-channel", "diagnostics_channel"),
    ("event-emitter", "events"),
    ("eventtarget", "events"),
    ("perf-hooks", "perf_hooks"),
    ("performance", "perf_hooks"),
    ("runner", "test-runner"),
    ("stream2", "stream"),
    ("stream3", "stream"),
    ("streams", "stream"),
    ("string-decoder", "string_decoder"),
    ("trace-events", "trace_events"),
];

/// Returns the module of a test, such as `fs` for `test-fs-read` in `parallel`.
pub fn module<'a>(suite: &'a str, name: &'a str) -> &'a str {
    if !MIXED.contains(&suite) {
        return if suite == "async-hooks" { "async_hooks" } else { suite };
    }
    let name = name.strip_prefix("test-").unwrap_or(name);
    let begins =
        |start: &str| name.strip_prefix(start).is_some_and(|rest| rest.is_empty() || rest.starts_with('-'));
    let other = OTHER_NAMES.iter().find(|(start, _)| begins(start)).map(|(_, module)| *module);
    other.or_else(|| name.split(['-', '.']).next()).unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_module_is_in_the_name_or_is_the_suite() {
        assert_eq!(module("parallel", "test-fs-read"), "fs");
        assert_eq!(module("sequential", "test-child-process-exit"), "child_process");
        assert_eq!(module("parallel", "test-stream2-push"), "stream");
        assert_eq!(module("es-module", "test-esm-json"), "es-module");
    }
}
