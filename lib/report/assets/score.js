// The score view, from the data of files/conformance/view.rs. It is the published page, and a tab of the report.

function scoreRow([name, percent, passed, failed, skipped, passedSubtests, subtests, note]) {
  const files = passed + failed + skipped;
  return { name, percent, passed, failed, skipped, files, passedSubtests, subtests, note };
}

/** Returns the failing files, sorted by name. */
function failingFiles({ failures, texts }) {
  const all = failures.flatMap(([shared, files]) => {
    const [prefix, directory, edition, ...features] = shared.map((index) => texts[index]);
    return files.map(([rest, cause, line, passed, all]) => {
      const subtests = passed < all && `${number(all - passed)} of ${counted(all, "subtest")} ${all - passed > 1 ? "fail" : "fails"}`;
      return { name: prefix + texts[rest], cause: texts[cause], line, subtests, directory, edition, features };
    });
  });
  return all.sort((a, b) => (a.name < b.name ? -1 : 1));
}

/**
 * Lists the failure causes of these files, most frequent first. Each cause expands to show its files.
 *
 * `open` is the set of expanded causes, which is stored in the address. `ontoggle` is called after each change.
 */
function causeList(files, showName, { open, ontoggle }) {
  function fileItem({ name, line, subtests }) {
    const details = [line > 0 && `line\u00a0${line}`, subtests].filter(Boolean);
    return h("li", showName(name), details.length > 0 && h("span.muted", ` ${details.join(", ")}`));
  }
  function causeItem([cause, own]) {
    const title = cause ? h("code", cause) : h("em", "with rarer causes, which are left out to keep this page small");
    function onclick() {
      if (item.open) open.delete(cause);
      else open.add(cause);
      ontoggle();
    }
    const summary = h("summary", { onclick }, h("strong.number", number(own.length)), title);
    const item = h("details", open.has(cause) ? { open: "" } : {}, summary);
    item.addEventListener("toggle", () => item.append(...paged(h("ul"), own, 10, fileItem)), { once: true });
    return item;
  }

  const causes = [...Map.groupBy(files, (file) => file.cause)];
  const size = ([cause, own]) => (cause ? own.length : 0);
  causes.sort((a, b) => size(b) - size(a));
  const first = Math.max(5, causes.findLastIndex(([cause]) => open.has(cause)) + 1);
  return h("div.by-cause", h("h3", `${counted(files.length, "failing file")}, by cause`), paged(h("div"), causes, first, causeItem));
}

/** A bar with the score in green, failures in red and skipped files hatched. */
function scoreBar({ percent, skipped, files }) {
  const good = parseFloat(percent);
  const neutral = (100 * skipped) / files;
  const part = (tone, share) => h(`span.${tone}`, { style: { width: `${Math.max(0, share)}%` } });
  return h("span.meter", { "aria-hidden": true }, part("good", good), part("bad", 100 - good - neutral), part("neutral", neutral));
}

/** Returns the columns after the name. */
function scoreColumns(hasSubtests) {
  const count = (title, key, tone) => ({
    title: h(`span.key.${tone}`, hasSubtests ? `Files ${key}` : title),
    cell: (row) => (row[key] > 0 ? h(`span.count.${tone}`, number(row[key])) : h("span.muted", "–")),
    rank: (row) => row[key],
  });
  return [
    count("Passed", "passed", "good"),
    count("Failed", "failed", "bad"),
    count("Skipped", "skipped", "neutral"),
    hasSubtests && {
      title: "Subtests passed",
      cell: (row) => `${number(row.passedSubtests)} of\u00a0${number(row.subtests)}`,
      rank: (row) => row.passedSubtests / (row.subtests || 1),
    },
    { title: "Score", cell: (row) => [row.percent, scoreBar(row)], rank: (row) => parseFloat(row.percent) },
  ].filter(Boolean);
}

/** Describes the tables. `has(name, file)` tells whether a failing file counts towards the row with that name. */
function scoreTables(score) {
  const isScored = (file) => !score.hasSubtests || file.name.endsWith(".any");
  return [
    { title: "Whole suite", column: "Suite", rows: [score.total.with(0, score.suite)], has: (_, file) => isScored(file) },
    { title: "Editions", column: "Edition", rows: score.editions, has: (name, file) => file.edition === name },
    {
      title: score.hasModules ? "Modules" : "Directories",
      column: score.hasModules ? "Module" : "Directory",
      rows: score.directories,
      has: (name, file) => isScored(file) && `${file.directory}/`.startsWith(`${name}/`),
      isTree: true,
    },
    {
      title: "Features",
      column: "Feature",
      note: score.featureRule,
      rows: score.features,
      has: (name, file) => file.features.includes(name),
    },
    {
      title: "Other scopes",
      column: "Scope",
      note: "These files are not part of the score.",
      rows: score.scopes,
      has: (name, file) => `${file.name}.js`.endsWith(name),
    },
  ];
}

/**
 * Returns a table whose rows open to `causesOf(row)` and, in a tree, to their subdirectories.
 *
 * `open` is the set of the open rows' keys, in the order in which they were opened. `ontoggle` follows each change.
 */
function scoreCard({ title, column, note, isTree }, items, columns, { causesOf, open, ontoggle }) {
  const keyOf = (item) => `${column}:${item.name}`;
  const parentOf = ({ name }) => (isTree ? name.split("/").slice(0, -1).join("/") : "");
  const children = Map.groupBy(items, parentOf);

  function nameCell(item) {
    const parent = parentOf(item);
    const name = [parent && h("span.muted", breakable(`${parent}/`)), breakable(item.name.slice(parent ? parent.length + 1 : 0))];
    const canOpen = item.failed > 0 || children.has(item.name);
    return h(canOpen ? "button.opener" : "span.opener", name, item.note && h("span.muted", ` (${item.note})`));
  }

  function rows(item, row, rowsOf) {
    const depth = isTree ? item.name.split("/").length - 1 : 0;
    setDepth(row, depth);
    const button = row.querySelector("button");
    if (!button) return row;
    row.dataset.key = keyOf(item);
    function rowsBelow() {
      button.ariaExpanded = open.has(keyOf(item));
      if (!open.has(keyOf(item))) return [];
      const below = rowsOf(children.get(item.name) ?? []);
      if (item.failed === 0) return below;
      const causes = h("tr.opened", h("td", { colspan: columns.length + 1 }, causesOf(item)));
      setDepth(causes, depth + 1);
      return [causes, ...below];
    }
    row.addEventListener("click", () => {
      if (!open.delete(keyOf(item))) open.add(keyOf(item));
      ontoggle();
      while (row.nextSibling?.dataset.depth > depth) row.nextSibling.remove();
      row.after(...rowsBelow());
    });
    return [row, ...rowsBelow()];
  }

  const top = children.get("");
  const first = Math.max(20, top.findLastIndex((item) => open.has(keyOf(item))) + 1);
  return tableCard(title, [{ title: column, cell: nameCell }, ...columns], top, { note, first, rows });
}

function setDepth(row, depth) {
  row.dataset.depth = depth;
  row.style.setProperty("--depth", depth);
}

/** Converts a test name from the console, or a test's path, to its name on this page. Other queries are unchanged. */
function withinSuite(query, topDirectories) {
  const [, path] = query.match(/^"?(.*?\/.*?)"?(?::\d+)*:?(?: [([].*[)\]])?$/) ?? [];
  const parts = path?.replace(/\.[cm]js$/, ".js").split("/") ?? [];
  const top = parts.findIndex((part) => topDirectories.has(part));
  return top < 0 ? query : parts.slice(top).join("/");
}

/** Adds the search field and the tables to a view. `showName` renders the name of a failing file. */
function showScore(view, score, showName) {
  const files = failingFiles(score);
  const topDirectories = new Set(score.directories.map(([name]) => name));
  for (const { name } of files) topDirectories.add(name.split("/")[0]);
  const open = new Set(view.state.getAll("open"));
  const openCauses = { open: new Set(view.state.getAll("cause")), ontoggle: () => remember("opening") };
  const remember = (gesture) => view.remember({ q: search.value, open: [...open], cause: [...openCauses.open] }, gesture);
  const search = searchField(view.state.get("q") ?? "", () => {
    update();
    remember("typing");
  });
  search.placeholder = "Search names and causes  ( / )";
  const cards = h("div.stack.scores");

  function update() {
    const query = withinSuite(search.value.trim(), topDirectories);
    const matches = matcher(query);
    fill(cards);
    for (const table of scoreTables(score)) {
      const rows = table.rows.map(scoreRow).filter((row) => matches(row.name));
      const causesOf = (row) => causeList(files.filter((file) => table.has(row.name, file)), showName, openCauses);
      // A match may be at any depth, so a search flattens the tree.
      if (query) table.isTree = false;
      const opening = { causesOf, open, ontoggle: () => remember("opening") };
      if (rows.length > 0) cards.append(scoreCard(table, rows, scoreColumns(score.hasSubtests), opening));
    }
    if (!query) return;
    const found = files.filter((file) => matches(`${file.name}.js ${file.cause}`));
    const list = found.length > 0 ? causeList(found, showName, openCauses) : h("p.muted", "No failing file matches.");
    cards.append(h("section.card.stack", { "aria-label": "Files" }, h("h2", "Files"), list));
  }

  update();
  const help =
    files.length > 0
      ? "Open a row to see why its files fail. Shared causes omit numbers and values. Passing and skipped files are only counted."
      : "No file failed.";
  view.element.append(search, h("p.muted", help), cards);

  const keysOf = (table) => table.rows.map(([name]) => `${table.column}:${name}`);
  const known = new Set(scoreTables(score).flatMap(keysOf));
  const gone = [...open].filter((key) => !known.has(key));
  if (gone.length > 0) return view.note(`The link leads to ${gone.join(", ")}, but this page has no such row.`);
  const latest = [...open].at(-1);
  [...cards.querySelectorAll("[data-key]")].find((row) => row.dataset.key === latest)?.scrollIntoView();
}

/** Starts the published page, below its static header. */
function scorePage(score) {
  const main = h("main.wrap.stack", { tabindex: -1 });
  start(main);
  route(main, [{ key: "score", show: (view) => showScore(view, score, breakable) }]);
}
