// Searchable test lists, with the details of the selected test alongside.

/** The height of a row, in pixels. */
const ROW = 3.5 * parseFloat(getComputedStyle(document.documentElement).fontSize);
/** Firefox cannot lay out elements taller than 17 million pixels. */
const MAX_ROWS = Math.floor(17e6 / ROW);

/** A list box that only creates elements for the visible rows. */
class VirtualList {
  #items = [];
  #selected = 0;
  #rows = h("div");
  #render;
  #onselect;

  constructor(render, onselect) {
    this.#render = render;
    this.#onselect = onselect;
    const move = (rows) => this.#select(this.#selected + rows);
    const page = () => Math.floor(this.element.clientHeight / ROW);
    const onkeydown = keys({
      ArrowDown: () => move(1),
      ArrowUp: () => move(-1),
      PageDown: () => move(page()),
      PageUp: () => move(-page()),
      Home: () => move(-Infinity),
      End: () => move(Infinity),
    });
    const onscroll = () => this.#draw();
    this.element = h(
      "div.list",
      { role: "listbox", "aria-label": "Tests", tabindex: 0, onkeydown, onscroll },
      this.#rows,
    );
    new ResizeObserver(onscroll).observe(this.element);
  }

  show(items, selected) {
    this.#items = items;
    this.#rows.style.height = `${items.length * ROW}px`;
    this.#select(selected);
  }

  #select(index) {
    this.#selected = clamp(index, 0, this.#items.length - 1);
    const top = this.#selected * ROW;
    this.element.scrollTop = clamp(this.element.scrollTop, top + ROW - this.element.clientHeight, top);
    this.element.setAttribute("aria-activedescendant", `row-${this.#selected}`);
    this.#draw();
    this.#onselect(this.#items[this.#selected]);
  }

  #draw() {
    const spare = 5;
    const first = Math.max(0, Math.floor(this.element.scrollTop / ROW) - spare);
    const visible = this.#items.slice(first, first + Math.ceil(this.element.clientHeight / ROW) + 2 * spare);
    fill(
      this.#rows,
      visible.map((item, offset) => {
        const index = first + offset;
        return h(
          "div.row",
          {
            id: `row-${index}`,
            role: "option",
            "aria-selected": index === this.#selected,
            "aria-posinset": index + 1,
            "aria-setsize": this.#items.length,
            style: { top: `${index * ROW}px`, height: `${ROW}px` },
            onclick: () => this.#select(index),
          },
          this.#render(item),
        );
      }),
    );
  }
}

const withOthers = (row) => [row, ...(row.others ?? [])];
const countOf = (rows) => sum(rows, (row) => withOthers(row).length);

function testRow(test) {
  const variants = withOthers(test).map((one) => one.variant).filter(Boolean).join(" | ");
  return [
    shortName(test),
    badge(test.verdict),
    h("span.second", [variants, test.change ?? test.message].filter(Boolean).join(" · ")),
    h("span.second.number", test.time > 0 && duration(test.time)),
  ];
}

/** Adds a list to a view. `groups` are [{key, label, tests}]; the user chooses one of them, or all. */
function explorer(view, groups) {
  const all = groups.flatMap((group) => group.tests);
  const search = searchField(view.state.q ?? "", () => update());
  const option = ({ key, label, tests }) => h("option", { value: key }, `${label} (${number(countOf(tests))})`);
  const choices = [
    { key: "", label: "all", tests: all },
    ...groups.filter((group) => group.tests.length > 0),
  ];
  const choice = h("select", { "aria-label": "Which tests", onchange: () => update() }, choices.map(option));
  choice.selectedIndex = Math.max(
    0,
    choices.findIndex((group) => group.key === view.state.only),
  );
  const status = h("p.status", { role: "status" });
  const pane = h("section.card", { "aria-label": "The selected test" });
  const list = new VirtualList(testRow, (test) => {
    fill(pane, test ? withOthers(test).map((one) => details(one)) : h("p.empty", "No test matches."));
    view.remember({ q: search.value, only: choice.value, test: test?.index });
  });

  function update(wanted) {
    const matches = matcher(search.value);
    let found = choices[choice.selectedIndex].tests;
    const isMatch = (test) => matches(`${fullName(test)} ${test.verdict} ${test.message}`);
    if (search.value) found = found.filter((row) => withOthers(row).some(isMatch));
    fill(
      status,
      found.length > MAX_ROWS && `The first ${number(MAX_ROWS)} of `,
      counted(countOf(found), "test"),
    );
    list.show(
      found.slice(0, MAX_ROWS),
      found.findIndex((row) => withOthers(row).some((test) => test.index === Number(wanted))),
    );
  }

  search.addEventListener(
    "keydown",
    keys({ Enter: () => list.element.focus(), ArrowDown: () => list.element.focus() }),
  );
  const tools = h("div.tools", search, choices.length > 2 && choice);
  view.element.append(h("div.explorer", h("div.card.flush", tools, list.element, status), pane));
  update(view.state.test);
}

/** The number of causes that are listed above the failures at first. */
const MAX_CAUSES = 6;

/** Returns the view of the failures or the known failures, with their causes ranked. */
function causesView(viewKey) {
  const causes = data.causes[viewKey].map(([label, indices]) => [label, indices.map((index) => tests[index])]);
  if (viewKey === "failures" && data.counts.infra_error > 0)
    causes.push([CATEGORIES.infra_error.label, tests.filter((test) => test.category === "infra_error")]);
  const groups = causes.map(([label, tests], index) => ({ key: String(index + 1), label, tests: inRows(tests) }));
  const link = ({ key, label, tests }) =>
    h("a", { href: address(viewKey, { only: key }) }, h("strong.number", number(countOf(tests))), h("span", label));
  return (view) => {
    if (causes.some(([, tests]) => tests.length > 1))
      view.element.append(h("section.card", h("h2", "Causes"), paged(h("div.causes"), groups, MAX_CAUSES, link)));
    explorer(view, groups);
  };
}

/** Returns one row per file: its first variant, with the remaining ones in `others`. */
function inRows(tests) {
  const files = Map.groupBy(tests, (test) => test.directory + test.file);
  return [...files.values()].map(([first, ...others]) => ({ ...first, others }));
}

/** Returns the view of the tests in these categories. */
function testsView(categories) {
  const group = (key) => ({
    key,
    label: CATEGORIES[key].label,
    tests: tests.filter((test) => test.category === key),
  });
  return (view) => explorer(view, categories.map(group));
}

function changesView(view) {
  const { against, lists, notes } = data.changes;
  const groups = lists.map(([label, rows]) => ({
    key: label,
    label,
    tests: rows.map(([index, before]) => ({
      ...tests[index],
      change: before ? `${label}, was ${data.texts[before]}` : label,
    })),
  }));
  const counts = groups.map((group) => `${number(group.tests.length)} ${group.label}`).join(", ");
  fill(
    view.element,
    h("p", `Compared with ${against}: `, h("strong", counts || "no differences"), "."),
    notes.map((note) => h("p.note", `Note: ${note}.`)),
  );
  if (groups.length > 0) explorer(view, groups);
}
