// The headline and the tabs.

const FAILURES = Object.keys(CATEGORIES).filter((key) => CATEGORIES[key].tone === "bad");
const failures = sum(FAILURES, (key) => data.counts[key]);
const anyRan = machines.some((machine) => machine.slots.length > 0);

/** The views that have something to show. The first one is the default. */
const VIEWS = [
  data.matrix && { key: "matrix", title: "Configurations", show: matrixView },
  failures > 0 && {
    key: "failures",
    title: "Failures",
    count: failures,
    tone: "bad",
    show: causesView("failures"),
  },
  data.counts.unexpected_pass > 0 && {
    key: "fixed",
    title: "Unexpected passes",
    count: data.counts.unexpected_pass,
    tone: "warn",
    show: testsView(["unexpected_pass"]),
  },
  data.counts.flaky > 0 && {
    key: "flaky",
    title: "Flaky",
    count: data.counts.flaky,
    tone: "warn",
    show: testsView(["flaky"]),
  },
  { key: "timeline", title: "Timeline", show: (view) => new Timeline(view) },
  data.causes.known.length > 0 && { key: "known", title: "Known failures", show: causesView("known") },
  anyRan && { key: "slowest", title: "Slowest", show: slowestView },
  scores.length > 0 && { key: "score", title: scores[0].suite, show: conformanceView },
  data.changes && {
    key: "changes",
    title: "Changes",
    count: sum(data.changes.lists, ([, rows]) => rows.length),
    tone: "neutral",
    show: changesView,
  },
  { key: "tests", title: "All tests", hasEveryTest: true, show: testsView(Object.keys(CATEGORIES)) },
].filter(Boolean);

function overview() {
  const present = Object.entries(CATEGORIES)
    .map(([key, category]) => ({ key, count: data.counts[key], ...category }))
    .filter(({ count }) => count > 0);
  const link = ({ key, tone, count, label, singular = label }) =>
    h(
      `a.key.${tone}`,
      { href: address("tests", { only: key }) },
      h("strong", number(count)),
      ` ${count === 1 ? singular : label}`,
    );
  // For a matrix, the facts only describe its first configuration.
  const engines = (data.matrix ? [] : data.facts).filter(([name]) => name === "Engine").map(([, engine]) => engine);
  const { tone, text } = data.headline;
  return [
    h("p.muted", h("strong.brand", "Flotilla"), [data.project, data.run, ...engines, duration(data.elapsed)].filter(Boolean).join(" · ")),
    h(`h1.${tone}`, h("span.sign", { "aria-hidden": true }), text.replace(/^\d+/, number)),
    data.warning && h("p.note.warn", data.warning),
    data.warnings.length > 0 && h("p.note.warn", data.warnings.join("\n")),
    h(
      "div.shares",
      { "aria-hidden": true },
      present.map(({ tone, count }) => h(`span.${tone}`, { style: { flexGrow: count } })),
    ),
    h("p.legend", present.map(link)),
  ];
}

const tabs = VIEWS.map(({ key, title, count, tone }) =>
  h("a", { href: `#${key}` }, title, count > 0 && h(`span.badge.${tone}`, number(count))),
);
const main = h("main.wrap.stack", { tabindex: -1 });

function markTab(current) {
  tabs.forEach((tab, index) => {
    tab.ariaCurrent = VIEWS[index] === current ? "page" : null;
  });
}

/** Passes an arrow key to the view's list or chart, unless the focus is on something else that uses it. */
function forwardArrow(event) {
  const target = main.querySelector(".list, .chart");
  const hasModifier = event.ctrlKey || event.metaKey || event.altKey || event.shiftKey;
  if (!target || hasModifier || !event.key.startsWith("Arrow")) return;
  if (event.target.closest("input, select, pre, .list, .chart")) return;
  target.focus({ preventScroll: true });
  if (!target.dispatchEvent(new KeyboardEvent("keydown", { key: event.key, cancelable: true }))) event.preventDefault();
}

document.title = `${data.headline.text} · ${data.run}`;
start(
  h("header.top", h("div.wrap.stack", overview(), h("nav", { "aria-label": "Views" }, tabs))),
  main,
  h(
    "footer.wrap",
    h(
      "dl",
      data.facts.map(([name, value]) => [h("dt", name), h("dd", wholeWords(value))]),
    ),
  ),
);
addEventListener("keydown", forwardArrow);
route(main, VIEWS, markTab, movedTo);
