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
