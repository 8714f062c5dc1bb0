// The table views: the slowest tests and directories, the score, and the configuration matrix.

/**
 * A card with a table that shows its first rows, and more on request.
 * A column is {title, cell, rank}; clicking its title toggles sorting by `rank`, highest first.
 */
function tableCard(title, columns, items) {
  let shown = 20;
  let sortedBy = null;
  const body = h("tbody");
  const more = h(
    "button.more",
    {
      onclick: () => {
        shown += 200;
        draw();
      },
    },
    "Show more",
  );
  const heads = columns.map((column, index) => {
    const onclick = () => {
      sortedBy = sortedBy === column ? null : column;
      draw();
    };
    return h(
      index ? "th.number" : "th",
      column.rank ? h("button.sort", { onclick }, column.title) : column.title,
    );
  });

  function draw() {
    const sorted = sortedBy ? items.toSorted((a, b) => sortedBy.rank(b) - sortedBy.rank(a)) : items;
    const cells = (item) =>
      columns.map((column, index) => h(index ? "td.number" : "td.subject", column.cell(item)));
    fill(
      body,
      sorted.slice(0, shown).map((item) => h("tr", cells(item))),
    );
    heads.forEach((head, index) => {
      head.ariaSort = columns[index] === sortedBy ? "descending" : null;
    });
    more.hidden = shown >= items.length;
  }

  draw();
  return h("section.card", h("h2", title), h("table", h("thead", h("tr", heads)), body), more);
}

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
  const { total, areas, editions, scopes, features, rule } = data.conformance;
  const failing = (score) => score.files - score.passed;
  const rate = (score) => score.rate;
  const card = (title, scores, cell = (score) => score.name) =>
    scores.length > 0 &&
    tableCard(
      `By ${title.toLowerCase()}`,
      [
        { title, cell },
        { title: "Files", cell: (score) => number(score.files), rank: (score) => score.files },
        {
          title: "Not passed",
          cell: (score) => (failing(score) ? number(failing(score)) : h("span.muted", "–")),
          rank: failing,
        },
        { title: "Passing", cell: (score) => h("span.score", score.percent, meter(rate(score))), rank: rate },
      ],
      scores,
    );
  const areaLink = ({ name }) => h("a", { href: address("tests", { q: `${name}/` }) }, breakable(name));
  fill(
    view.element,
    h(
      "p",
      h("strong", total.percent),
      ` (files that pass: ${number(total.passed)} of ${number(total.files)}). `,
      h("span.muted", rule),
    ),
    h(
      "div.columns",
      h("div.stack", card("Area", areas, areaLink), card("Edition", editions), card("Other scope", scopes)),
      card(
        "Feature",
        features.toSorted((a, b) => failing(b) - failing(a)),
      ),
    ),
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
