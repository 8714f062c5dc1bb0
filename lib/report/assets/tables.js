// The table views: the slowest tests and directories, the score, and the configuration matrix.

function slowestView(view) {
  const byTime = (a, b) => b.time - a.time;
  const slowest = tests.filter((test) => test.time > 0).sort(byTime);
  const directories = [...Map.groupBy(slowest, (test) => test.directory)]
    .map(([name, own]) => ({ name, count: own.length, time: sum(own, (test) => test.time) }))
    .sort(byTime);
  const time = (items) => ({
    title: "Time",
    cell: (item) => [duration(item.time), meter(item.time / items[0].time)],
  });
  const mean = (directory) => directory.time / directory.count;
  const testLink = (test) => h("a", { href: address("tests", { test: fullName(test) }) }, shortName(test));
  fill(
    view.element,
    h(
      "p",
      `${counted(slowest.length, "test")} took `,
      h("strong", duration(sum(slowest, (test) => test.time))),
      " in total, including reruns.",
    ),
    h(
      "div.columns",
      tableCard(
        "Slowest tests",
        [{ title: "Test", cell: (test) => [testLink(test), h("div.second", test.variant)] }, time(slowest)],
        slowest,
      ),
      tableCard(
        "Slowest directories",
        [
          {
            title: "Directory",
            cell: ({ name }) => h("a", { href: address("tests", { q: name }) }, breakable(name)),
          },
          { title: "Tests", cell: ({ count }) => number(count), rank: ({ count }) => count },
          { title: "Mean", cell: (directory) => duration(mean(directory)), rank: mean },
          time(directories),
        ],
        directories,
      ),
    ),
  );
}

function conformanceView(view) {
  const wanted = view.state.get("of");
  const score = scores.find(({ label }) => label === wanted) ?? scores[0];
  const { percent, passed, files } = scoreRow(score.total);
  const isOwn = (test) => !score.label || `, ${test.variant}`.endsWith(`, ${score.label}`);
  const byName = Map.groupBy(tests.filter(isOwn), (test) => test.directory + test.file);
  const link = (name) => {
    const runs = byName.get(`${score.suite.toLowerCase()}/${name}`);
    const failed = runs?.find((test) => test.verdict !== "PASS") ?? runs?.[0];
    return h("a", { href: address("tests", { q: name, test: failed && fullName(failed) }) }, breakable(name));
  };
  fill(
    view.element,
    score.label && configurationScores(score),
    h(
      "p",
      h("strong", score.label ? `${score.label}: ${percent}` : percent),
      ` (files that pass: ${number(passed)} of ${number(files)}). `,
      h("span.muted", score.rule),
    ),
    score.partial && h("p.note.warn", `The score is partial: ${score.partial}.`),
  );
  showScore({ ...view, remember: (state, gesture) => view.remember({ of: wanted, ...state }, gesture) }, score, link);
  if (wanted && wanted !== score.label) view.note(`This report has no configuration “${wanted}”.`);
}

/** Returns the table of the configurations' scores, with a link to the details of each other one. */
function configurationScores(current) {
  const rows = scores.map(({ total, label, partial }) => ({ ...scoreRow(total.with(0, label)), partial }));
  const cell = ({ name, partial }) => [
    name === current.label ? h("strong", name) : h("a", { href: address("score", { of: name }) }, name),
    partial && h("span.muted", { title: partial }, " (partial)"),
  ];
  const columns = [{ title: "Configuration", cell }, ...scoreColumns(current.hasSubtests)];
  return h("div.scores", tableCard("Configurations", columns, rows, { note: "Choose one to see its details below." }));
}

function matrixView(view) {
  const { columns, groups } = data.matrix;
  const subject = ([variant, indices]) => {
    const test = tests[indices.find((index) => index !== null)];
    return [shortName(test), h("div.second", data.texts[variant])];
  };
  const verdict = (index) =>
    index === null
      ? h("span.muted", { title: "not run" }, "–")
      : h("a", { href: address("tests", { test: fullName(tests[index]) }), title: tests[index].message }, badge(tests[index].verdict));
  const verdicts = columns.map(([title], column) => ({ title, cell: ([, indices]) => verdict(indices[column]) }));
  const search = searchField(view.state.get("q") ?? "", () => {
    update();
    view.remember({ q: search.value }, "typing");
  });
  const cards = h("div.stack");

  function update() {
    const matches = testMatcher(search.value);
    const isMatch = ([, indices]) => indices.some((index) => index !== null && matches(tests[index]));
    const found = groups.map(({ title, rows }) => [title, rows.filter(isMatch)]).filter(([, rows]) => rows.length > 0);
    const elsewhere = h("a", { href: address("tests", { q: search.value }) }, "Search all tests");
    fill(
      cards,
      found.map(([title, rows]) => tableCard(title, [{ title: "Test", cell: subject }, ...verdicts], rows)),
      search.value && found.length === 0 && h("p.muted", "No test in these tables matches. ", elsewhere),
    );
  }

  update();
  fill(
    view.element,
    tableCard(
      counted(columns.length, "configuration"),
      [
        { title: "Label", cell: ([label]) => label },
        { title: "Tests", cell: ([, counts]) => counts },
      ],
      columns,
    ),
    groups.length > 0 && search,
    cards,
  );
}
