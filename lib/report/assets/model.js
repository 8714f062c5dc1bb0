// The run's data, unpacked from the rows that html/mod.rs writes.

/** The categories of tests, the most urgent first. */
const CATEGORIES = {
  failed: { label: "failed", tone: "bad" },
  unexpected_pass: { label: "passed unexpectedly", tone: "warn" },
  infra_error: { label: "could not be run", tone: "bad" },
  flaky: { label: "flaky", tone: "warn" },
  passed: { label: "passed", tone: "good" },
  expected_failure: { label: "known failures", singular: "known failure", tone: "known" },
  skipped: { label: "skipped", tone: "neutral" },
  not_run: { label: "without a result", tone: "neutral" },
};

function toneOf(verdict) {
  if (["FAIL", "CRASH", "TIMEOUT", "ERROR"].includes(verdict)) return "bad";
  if (verdict.startsWith("XFAIL")) return "known";
  return { PASS: "good", FLAKY: "warn", XPASS: "warn" }[verdict] ?? "neutral";
}

const badge = (verdict) => h(`span.badge.${toneOf(verdict)}`, verdict || "NONE");
const fullName = (test) => test.directory + test.file + (test.variant && ` (${test.variant})`);

/** A test's path on one line. Truncated at the start if necessary, since the end distinguishes tests. */
function shortName(test) {
  return h(
    "span.name",
    { title: fullName(test) },
    h("bdi", { dir: "ltr" }, h("span.muted", test.directory), test.file),
  );
}

const tests = data.tests.map((row, index) => ({
  index,
  directory: data.texts[row[0]],
  file: data.texts[row[1]],
  variant: data.texts[row[2]],
  category: data.texts[row[3]],
  verdict: data.texts[row[4]],
  message: data.texts[row[5]],
  since: data.texts[data.since[index] ?? 0],
  spans: [],
  time: 0,
}));

/** Each machine has slots, and each slot holds the spans of its attempts in chronological order. */
const machines = data.machines.map((machine) => ({
  ...machine,
  slots: machine.slots.map((rows, slot) => {
    let end = 0;
    return rows.map((row) => {
      const test = tests[row[0]];
      const start = end + row[1];
      end = start + row[2];
      const verdict = data.texts[row[3]];
      const tone = verdict && test.category === "flaky" ? "warn" : toneOf(verdict);
      const span = {
        test,
        machine: machine.name,
        slot,
        start,
        end,
        verdict,
        tone,
        queued: row[4],
        transfer: row[5],
      };
      test.spans.push(span);
      if (verdict) test.time += end - start;
      return span;
    });
  }),
}));

/** The conformance score of each configuration that has one. */
const scores = data.scores.filter((score) => score.directories.length > 0);

for (const [cause, indices] of Object.values(data.causes).flat()) {
  for (const index of indices) tests[index].cause = cause;
}

/** The labels of a merged run's configurations. */
const configurations = data.matrix?.columns.map(([label]) => label) ?? [];

/** Returns the configuration label at the end of a test's variant. If several labels match, the longest wins. */
function configurationOf({ variant }) {
  const candidates = configurations.filter((label) => `, ${variant}`.endsWith(`, ${label}`));
  return candidates.sort((a, b) => b.length - a.length)[0];
}

/** Returns the test that an address names, if this run has it. */
function testNamed(name) {
  if (!name) return undefined;
  // A skipped test has one row for all of its variants. In a matrix, that row's `variant` is just the configuration's
  // label.
  const covers = ({ category, directory, file, variant }) =>
    category === "skipped" &&
    name.startsWith(`${directory}${file} (`) &&
    (!variant || name.endsWith(`, ${variant})`));
  return tests.find((test) => fullName(test) === name) ?? tests.find(covers);
}

/** Returns a predicate for the tests that match every word of a query: by name, file, verdict, message or cause. */
function testMatcher(query) {
  // Accept names pasted from the console, which prints several modes of a file as "a [sloppy, strict]".
  // Without its parentheses, "a (strict)" also finds "a (strict, linux)".
  // The console also quotes unusual names, and ends a location with a colon.
  const plain = query.toLowerCase().trim().replace(/^(.+\/.+) \[.*\]$/, "$1").replace(/^"(.+\/.+)"/, "$1").replace(/(?<=:\d+):$/, "");
  const words = plain.split(/[\s()]+/);
  // A file's path differs from its test's name by the extension, and by what precedes the suite's directories.
  const stemOf = (path) => path.replace(/\.\w+(:\d+)*$/, "");
  const stems = words.map(stemOf);
  // Also try the whole query as one path with spaces, if it has an extension, and either has no slash or has one in
  // its first word.
  const mayBeOnePath = stemOf(plain) !== plain && (words[0].includes("/") || !plain.includes("/"));
  return (test) => {
    const source = data.evidence[test.index]?.[0].source;
    const place = source ? `${source.file}:${source.line}` : "";
    const text = `${fullName(test)} ${test.verdict} ${test.message} ${test.cause ?? ""} ${place}`.toLowerCase();
    const isFileOf = (stem) => {
      const name = (test.directory + test.file).toLowerCase();
      return `/${stem}`.endsWith(name.slice(name.indexOf("/"))) || `/${name}`.endsWith(`/${stem}`);
    };
    if (mayBeOnePath && isFileOf(stemOf(plain))) return true;
    return words.every((word, at) => text.includes(word) || (stems[at] !== word && isFileOf(stems[at])));
  };
}
