// The details of one test: attempts, output, diff and command.

function details(test, action) {
  const evidence = data.evidence[test.index] ?? [];
  const hasFailed = ["failed", "unexpected_pass", "flaky"].includes(test.category);
  return h(
    "article.details",
    h(
      "header",
      h(
        "h2",
        h("span.muted", breakable(test.directory)),
        test.file,
        test.variant && h("span.muted", ` (${test.variant})`),
      ),
      badge(test.verdict),
      action,
    ),
    evidence.length === 0 && test.message && h(`p.note.${toneOf(test.verdict)}`, test.message),
    evidence.length === 0 &&
      hasFailed &&
      h(
        "p.muted",
        "Too many tests failed to include every output and reason in this report. ",
        h("code", "runner runs replay --show-output=failed"),
        " shows them.",
      ),
    evidence.map((attempt, index) =>
      evidence.length === 1
        ? attemptEvidence(attempt, test.since)
        : h(
            "details",
            index === 0 ? { open: "" } : {},
            h("summary", attempt.title),
            attemptEvidence(attempt, test.since),
          ),
    ),
    evidence.length === 0 && test.since && h("p.muted", test.since),
    test.spans.length > 0 && attemptTable(test),
  );
}

function subtestRows(subtests) {
  const row = ([verdict, name, message]) => h("li", h("span.badge.bad", verdict), h("span", name), message && h("pre", message));
  return h("ul.subtests", subtests.map(row));
}

function attemptEvidence(attempt, since) {
  const block = (title, content, action) =>
    h("div.block", h("header", h("h3", title), action), h("pre", { tabindex: 0 }, content));
  const commandBlock = (title, command) =>
    command && block(title, wholeWords(command), h("button", { onclick: copyBlock, "aria-live": "polite" }, "Copy"));
  return h(
    "div.stack",
    h(`p.note.${toneOf(attempt.verdict)}`, attempt.error ?? attempt.expectation),
    h("p.muted.remarks", [attempt.error && attempt.expectation, since].filter(Boolean).join("\n")),
    attempt.subtests && subtestRows(attempt.subtests.slice(0, 1)),
    attempt.source && block(`${attempt.source.file}:${attempt.source.line}`, sourceLines(attempt.source)),
    attempt.subtests?.length > 1 && subtestRows(attempt.subtests.slice(1)),
    attempt.stacks && block("Stacks", attempt.stacks),
    attempt.difference && block("Diff", differenceLines(attempt.difference)),
    attempt.stderr && block("Standard error", colored(attempt.stderr)),
    attempt.stdout && block("Standard output", colored(attempt.stdout)),
    attempt.command &&
      attempt.variables &&
      h("p.note.warn", `Set ${attempt.variables.join(", ")} as the run did before you use a command. This report has no values of --env.`),
    commandBlock("Command", attempt.command),
    commandBlock("Rerun and check the result", attempt.rerun),
  );
}

async function copyBlock({ target }) {
  const text = target.closest(".block").querySelector("pre");
  try {
    await navigator.clipboard.writeText(text.textContent);
    target.textContent = "Copied";
  } catch {
    // The clipboard is unavailable on pages served over plain HTTP.
    getSelection().selectAllChildren(text);
    target.textContent = "Selected";
  }
}

/** Numbers the lines of an excerpt, and marks the one that failed. */
function sourceLines({ first, line, text }) {
  return text.split("\n").map((source, index) => {
    const shown = [h("span.muted", `${String(first + index).padStart(4)}  `), source];
    return h(first + index === line ? "span.line.toned.bad" : "span.line", shown);
  });
}

function differenceLines(difference) {
  return difference
    .trimEnd()
    .split("\n")
    .map((line, index) => {
      // The first two lines are the file names.
      const tone = index < 2 ? "neutral" : { "+": "good", "-": "bad", "@": "neutral" }[line[0]];
      return h(tone ? `span.line.toned.${tone}` : "span.line", line);
    });
}

/** Renders the eight basic terminal colors in readable shades. Other styles are dropped. */
function colored(text) {
  let color = 0;
  return text.split(/\x1b\[([\d;:]*)m/).map((part, index) => {
    if (index % 2 === 0) return color ? h(`span.ansi-${color}`, part) : part;
    const codes = part.split(";").map(Number);
    while (codes.length > 0) {
      const code = codes.shift();
      if (code === 38 || code === 48) codes.splice(0, codes[0] === 5 ? 2 : 4);
      if (code === 0 || code === 38 || code === 39) color = 0;
      else if ((code >= 30 && code <= 37) || (code >= 90 && code <= 97)) color = code % 10;
    }
    return null;
  });
}

function attemptTable(test) {
  const time = (micros) => (micros ? duration(micros) : "–");
  const row = (span) =>
    h(
      "tr",
      h("td", span.verdict ? badge(span.verdict) : h("span.muted", "not counted")),
      h("td.breaks", span.machine),
      h(
        "td.number",
        h(
          "a",
          { href: address("timeline", { test: fullName(test), at: span.start }), title: "Show in the timeline" },
          duration(span.start),
        ),
      ),
      h("td.number.wide", time(span.queued)),
      h("td.number", time(span.end - span.start)),
      h("td.number.wide", time(span.transfer)),
    );
  return h(
    "table",
    h(
      "thead",
      h(
        "tr",
        h("th", "Attempt"),
        h("th", "Machine"),
        h("th.number", "Start"),
        h("th.number.wide", "Queued"),
        h("th.number", "Ran"),
        h("th.number.wide", "Transfer"),
      ),
    ),
    h("tbody", test.spans.toSorted((a, b) => a.start - b.start).map(row)),
  );
}
