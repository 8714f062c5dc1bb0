// Searchable test lists, with the details of the selected test alongside.

/** The height of a row, in pixels. */
const ROW = 3.5 * parseFloat(getComputedStyle(document.documentElement).fontSize);
/** Firefox cannot lay out elements taller than 17 million pixels. */
const MAX_ROWS = Math.floor(17e6 / ROW);

/** A list box that only creates elements for the visible rows. Calls `onselect(item, gesture)` for the user's choices. */
class VirtualList {
  #items = [];
  #selected = 0;
  #rows = h("div");
  #render;
  #onselect;

  constructor(render, onselect) {
    this.#render = render;
    this.#onselect = onselect;
    const move = (rows) => this.#choose(this.#selected + rows, "keys");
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

  /** Replaces the items. `selected` is an index, or -1 for none. */
  show(items, selected) {
    this.#items = items;
    this.#rows.style.height = `${items.length * ROW}px`;
    this.#select(selected);
  }

  #choose(index, gesture) {
    this.#select(clamp(index, 0, this.#items.length - 1));
    this.#onselect(this.#items[this.#selected], gesture);
  }

  #select(index) {
    this.#selected = index;
    const top = index * ROW;
    this.element.scrollTop = clamp(this.element.scrollTop, top + ROW - this.element.clientHeight, top);
    this.element.setAttribute("aria-activedescendant", `row-${index}`);
    this.#draw();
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
            onclick: () => this.#choose(index, "click"),
          },
          this.#render(item),
        );
      }),
    );
  }
}

const withOthers = (row) => [row, ...(row.others ?? [])];

function testRow(test) {
  const variants = withOthers(test).map((one) => one.variant).filter(Boolean).join(" | ");
  return [
    shortName(test),
    badge(test.verdict),
    h("span.second", [variants, test.change ?? test.message].filter(Boolean).join(" · ")),
    h("span.second.number", test.time > 0 && duration(test.time)),
  ];
}

/**
 * Adds a list to a view. `groups` are [{key, label, tests}]; the user chooses one of them, or all. `rowsOf` turns a
 * group's matching tests into rows. `onconfiguration` receives the chosen configuration, at first and on each change.
 */
function explorer(view, groups, rowsOf = (tests) => tests, onconfiguration = () => {}) {
  const search = searchField(view.state.get("q") ?? "", () => update("typing"));
  const choices = [
    { key: "", label: "all", groups },
    ...groups.filter((group) => group.tests.length > 0).map((group) => ({ ...group, groups: [group] })),
  ];
  const options = choices.map(({ key }) => h("option", { value: key }));
  const choice = h("select", { "aria-label": "Which tests", onchange: () => update("click") }, options);
  const chosen = choices.findIndex((group) => group.key === (view.state.get("only") ?? ""));
  choice.selectedIndex = Math.max(0, chosen);
  const configuration = h(
    "select",
    { "aria-label": "Configuration", onchange: () => update("click") },
    h("option", { value: "" }, "all configurations"),
    configurations.map((label) => h("option", { value: label }, label)),
  );
  const linkedConfiguration = view.state.get("configuration");
  configuration.selectedIndex = configurations.indexOf(linkedConfiguration) + 1;
  configuration.addEventListener("change", () => onconfiguration(configuration.value));
  onconfiguration(configuration.value);
  const status = h("p.status", { role: "status" });
  const pane = h("section.card", { "aria-label": "The selected test" });
  const list = new VirtualList(testRow, (row, gesture) => {
    showDetails(row);
    remember(gesture, row && fullName(row));
    revealPane();
  });

  function showDetails(row) {
    fill(pane, row ? withOthers(row).map((one) => details(one)) : h("p.empty", "No test matches."));
  }

  function remember(gesture, test) {
    view.remember({ q: search.value, only: choice.value, configuration: configuration.value, test }, gesture);
  }

  /** In a narrow window the details are below the list, and may start below the screen. */
  function revealPane() {
    if (pane.getBoundingClientRect().top > innerHeight * 0.6) pane.parentElement.scrollIntoView();
  }

  /** Lists the tests that match, and selects the one with the `wanted` name or else the first. */
  function update(gesture, wanted) {
    const isMatch = testMatcher(search.value);
    const [label, query] = [configuration.value, search.value];
    const isWanted = (test) => (!label || configurationOf(test) === label) && (!query || isMatch(test));
    const matching = ({ tests }) => tests.filter(isWanted);
    const matches = new Map(groups.map((group) => [group.tests, matching(group)]));
    const testsOf = ({ groups }) => groups.map(({ tests }) => matches.get(tests));
    const countOf = (option) => sum(testsOf(option), (tests) => tests.length);
    choices.forEach((option, at) => fill(options[at], `${option.label} (${number(countOf(option))})`));
    const found = testsOf(choices[choice.selectedIndex]).flatMap((tests) => rowsOf(tests));
    fill(
      status,
      found.length > MAX_ROWS && `The first ${number(MAX_ROWS)} of `,
      counted(countOf(choices[choice.selectedIndex]), "test"),
    );
    const target = testNamed(wanted);
    const index = wanted ? found.findIndex((row) => withOthers(row).some((test) => test.index === target?.index)) : 0;
    list.show(found.slice(0, MAX_ROWS), index);
    if (index < 0) fill(pane, testElsewhere(wanted));
    else showDetails(found[index]);
    if (gesture) remember(gesture);
  }

  search.addEventListener(
    "keydown",
    keys({ Enter: () => list.element.focus(), ArrowDown: () => list.element.focus() }),
  );
  const tools = h("div.tools", search, choices.length > 2 && choice, configurations.length > 0 && configuration);
  view.element.append(h("div.explorer", h("div.card.flush", tools, list.element, status), pane));
  if (chosen < 0) view.note(`The link leads to “${view.state.get("only")}”, but this report has no such tests.`);
  if (linkedConfiguration && !configuration.value)
    view.note(`The link leads to the configuration “${linkedConfiguration}”, but this report has no such configuration.`);
  update(undefined, view.state.get("test"));
  if (view.state.has("test")) revealPane();
}

/** Shows a linked test that is not in the current view, or explains that it is not in the report at all. */
function testElsewhere(name) {
  const row = testNamed(name);
  // A row without a category only records that an earlier run had the test.
  const test = row?.category ? row : undefined;
  const text = test ? `is no longer in this view. Its result is ${test.verdict || "unknown"}.` : "is not in this report.";
  return [h("p.note.warn", { role: "alert" }, `${name} ${text}`), test && details(test)];
}

/** The number of causes that are listed above the failures at first. */
const MAX_CAUSES = 6;

/** Returns the causes of the failures or of the known failures, as groups for `explorer`. */
function causesOf(viewKey) {
  const causes = data.causes[viewKey].map(([label, indices]) => [label, indices.map((index) => tests[index])]);
  if (viewKey === "failures" && data.counts.infra_error > 0)
    causes.push([CATEGORIES.infra_error.label, tests.filter((test) => test.category === "infra_error")]);
  return causes.map(([label, tests]) => ({ key: label, label, tests }));
}

/** A test moves between these two views when it is added to a list or removed from it. */
const OTHER_FAILURES = new Map([
  ["failures", { key: "known", noun: "known failure" }],
  ["known", { key: "failures", noun: "unexpected failure" }],
]);

/** Counts the tests that the search and the cause in an address find in one of those views. */
function countLinked(viewKey, state) {
  const [query, cause] = [state.get("q"), state.get("only")];
  if (!query && !cause) return 0;
  const groups = causesOf(viewKey).filter(({ key }) => !cause || key === cause);
  return groups.flatMap(({ tests }) => tests).filter(testMatcher(query ?? "")).length;
}

/** Returns the key of the view that has the tests that an address asks for, if they have moved there. */
function movedTo(viewKey, state) {
  const other = OTHER_FAILURES.get(viewKey)?.key;
  return other && countLinked(viewKey, state) === 0 && countLinked(other, state) > 0 ? other : undefined;
}

/** Returns the view of the failures or the known failures, with their causes ranked. */
function causesView(viewKey) {
  const groups = causesOf(viewKey);
  return (view) => {
    const card = h("section.card");
    function showCauses(configuration) {
      const isShown = (test) => !configuration || configurationOf(test) === configuration;
      const counts = groups.map(({ key, tests }) => ({ key, count: tests.filter(isShown).length }));
      const shown = counts.filter(({ count }) => count > 0);
      if (configuration) shown.sort((one, other) => other.count - one.count);
      const link = ({ key, count }) =>
        h("a", { href: address(viewKey, { only: key, configuration }) }, h("strong.number", number(count)), h("span", key));
      fill(card, h("h2", "Causes"), paged(h("div.causes"), shown, MAX_CAUSES, link));
    }
    if (groups.some(({ tests }) => tests.length > 1)) view.element.append(card);
    explorer(view, groups, inRows, showCauses);
    const other = OTHER_FAILURES.get(viewKey);
    const count = countLinked(other.key, view.state);
    const href = address(other.key, { ...Object.fromEntries(view.state), test: null });
    if (count > 0) view.element.append(h("p.note", "Also found: ", h("a", { href }, counted(count, other.noun)), "."));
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
