//! A Node.js checkout whose `node` is a shell script that runs each test's file as a shell script.

use super::Fixture;

/// Answers `-e` as a binary of Node would. Otherwise the last argument that is a script is the
/// test.
const NODE: &str = r#"#!/bin/sh
[ "$1" != -e ] || { echo '{"arch": "x64", "version": "'${VERSION:-18.20.4}'", "openssl": "3", "inspector": '${INSPECTOR:-true}',' \
    '"ffi": true, "asan": false, "pointer_compression": false}'; exit; }
for arg; do case $arg in *.js|*.mjs) test=$arg;; esac; done
[ -n "$test" ] || exit 0
exec /bin/sh "$test" "$@"
"#;

/// Returns the `testcfg.py` of an ordinary suite.
pub fn testcfg(class: &str, suite: &str) -> String {
    format!(
        "import sys, os\nsys.path.append(os.path.join(os.path.dirname(__file__), '..'))\nimport testpy\n\n\
         def GetConfiguration(context, root):\n  return testpy.{class}TestConfiguration(context, root, '{suite}')\n"
    )
}

impl Fixture {
    /// Creates a checkout of Node 18.20.4 with these files below `test/`. The names of their suites
    /// decide on the kinds.
    pub fn node(files: &[(&str, &str)]) -> Self {
        let fixture = Self::empty();
        let header = "#define NODE_MAJOR_VERSION 18\n#define NODE_MINOR_VERSION 20\n#define NODE_PATCH_VERSION 4\n";
        fixture.file("src/node_version.h", header);
        fixture.file("test/testpy/__init__.py", "ENV_PATTERN RLIMIT_AS_PATTERN");
        fixture.file("deps/uv/README", "");
        fixture.program("out/Release/node", NODE);
        for (file, text) in files {
            fixture.file(&format!("test/{file}"), format!("{text}\n"));
            let Some((suite, _)) = file
                .split_once('/')
                .filter(|_| !file.ends_with("testcfg.py"))
            else {
                continue;
            };
            let config = match suite {
                "message" => "return MessageTestConfiguration(context, root, 'message')".into(),
                "pseudo-tty" => "return TTYTestConfiguration(context, root, 'pseudo-tty')".into(),
                "known_issues" => testcfg("Simple", suite)
                    .replace("(context, root, '", "(myContext, root, '")
                    .replace(
                        "  return",
                        "  myContext = copy.copy(context)\n  myContext.expect_fail = 1\n  return",
                    ),
                "sequential" | "pummel" | "internet" => testcfg("Simple", suite),
                "abort" => testcfg("Abort", suite),
                "addons" => testcfg("Addon", suite),
                _ => testcfg("Parallel", suite),
            };
            fixture.file(&format!("test/{suite}/testcfg.py"), config);
        }
        fixture
    }
}
