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
  const testLink = (test) => h("a", { href: address("tests", { test: test.index }) }, shortName(test));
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
  const { percent, passed, files } = scoreRow(data.conformance.total);
  const byName = Map.groupBy(tests, (test) => test.directory + test.file);
  const link = (name) => {
    const runs = byName.get(`${data.conformance.suite.toLowerCase()}/${name}`);
    const failed = runs?.find((test) => test.verdict !== "PASS") ?? runs?.[0];
    return h("a", { href: address("tests", { q: name, test: failed?.index }) }, breakable(name));
  };
  fill(
    view.element,
    h(
      "p",
      h("strong", percent),
      ` (files that pass: ${number(passed)} of ${number(files)}). `,
      h("span.muted", data.conformance.rule),
    ),
    data.partial && h("p.note.warn", `The scores are partial: ${data.partial}.`),
    scoreView(data.conformance, link),
  );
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
      : h("a", { href: address("tests", { test: index }), title: tests[index].message }, badge(tests[index].verdict));
  const verdicts = columns.map(([title], column) => ({ title, cell: ([, indices]) => verdict(indices[column]) }));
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
    groups.map(({ title, rows }) => tableCard(title, [{ title: "Test", cell: subject }, ...verdicts], rows)),
  );
}
