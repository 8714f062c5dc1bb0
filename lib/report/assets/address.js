// The address holds the current view and its state, so that it can be shared. It refers to tests, causes and rows
// by name, because their positions change when the page is written again.

/** The URL fragment for a view and its state, such as #tests?q=array. A value may be a list. */
function address(view, state) {
  const pairs = Object.entries(state).flatMap(([name, values]) => [values].flat().map((value) => [name, value]));
  return `#${view}?${new URLSearchParams(pairs.filter(([, value]) => (value ?? "") !== ""))}`;
}

/** How many views are kept for the back and forward buttons. Older ones are built again from their address. */
const MAX_KEPT_VIEWS = 20;

/**
 * Shows the view that the address names in `main`, now and whenever the address changes.
 *
 * `views` are [{key, show}], and the first one is the default. If a link has a test or a search in a view that this page
 * lacks, the view with `hasEveryTest` is shown instead. `onshow` receives the current view. `movedTo(key, state)`
 * may name another view that now has what a link asks for.
 */
function route(main, views, onshow = () => {}, movedTo = () => undefined) {
  /** The views that the user has navigated away from, keyed by the `history.state` of their history entry. */
  const kept = new Map();
  /** The view in `main`, with the ID of its history entry. */
  let current;
  let previousGesture, pending, timer;
  /** The scroll positions from before the user's latest input, which may have changed them. */
  let position = scrollPositions();

  function scrollPositions() {
    return { top: scrollY, listTop: main.querySelector(".list")?.scrollTop };
  }

  function flush() {
    if (pending && history.state === current.entry) history.replaceState(current.entry, "", pending);
    pending = null;
  }

  /**
   * Stores the view's state in the address. `gesture` is the kind of user input. Each "click" gets its own history
   * entry, while consecutive gestures of another kind share one.
   */
  function remember(state, gesture) {
    const hash = address(current.view.key, state);
    clearTimeout(timer);
    if (gesture === "click" || gesture !== previousGesture) {
      flush();
      if (hash === location.hash) return;
      // The new history entry keeps using the view's DOM nodes, so save only the scroll position for the old entry.
      keep({ entry: current.entry, ...position });
      current.entry = Math.random();
      history.pushState(current.entry, "", hash);
    } else {
      // Browsers throttle pages that change the address on every key repeat.
      pending = hash;
      timer = setTimeout(flush, 150);
    }
    previousGesture = gesture;
  }

  function keep(left) {
    kept.set(left.entry, left);
    if (kept.size <= MAX_KEPT_VIEWS) return;
    const [oldest] = kept.values();
    oldest.closing?.abort();
    kept.delete(oldest.entry);
  }

  function leave() {
    // The focused link is about to be removed, so move the focus.
    if (main.contains(document.activeElement)) main.focus({ preventScroll: true });
    keep({ ...current, nodes: [...main.childNodes], ...scrollPositions() });
    previousGesture = pending = null;
  }

  function enter(view, closing) {
    current = { entry: history.state, view, closing };
    main.dataset.view = view.key;
    onshow(view);
  }

  function build() {
    const [, wanted, query] = location.hash.match(/^#?([^?]*)(.*)$/s);
    const state = new URLSearchParams(query);
    const moved = movedTo(wanted, state);
    const known = views.find((view) => view.key === (moved ?? wanted));
    const test = state.get("test");
    const q = state.get("q") ?? "";
    const substitute = test || q ? views.find((view) => view.hasEveryTest) : undefined;
    const note = (...text) => main.prepend(h("p.note.warn", { role: "alert" }, text));
    enter(known ?? substitute ?? views[0], new AbortController());
    current.view.show({
      element: fill(main),
      state: known ? state : new URLSearchParams(substitute && (test ? { test } : { q })),
      remember,
      note,
      closed: current.closing.signal,
    });
    if (moved) note(`The tests of this link are now under “${known.title}”.`);
    if (known || !wanted) return;
    const instead = substitute ? `This is “${substitute.title}”.` : "This is its overview.";
    note(`The link leads to the view “${wanted}”, but this page has no such view. ${instead}`);
  }

  function show() {
    if (current) leave();
    if (history.state === null) history.replaceState(Math.random(), "");
    const earlier = kept.get(history.state);
    kept.delete(history.state);
    if (earlier?.nodes) {
      enter(earlier.view, earlier.closing);
      fill(main, earlier.nodes);
    } else build();
    if (!earlier) return;
    main.querySelector(".list")?.scrollTo(0, earlier.listTop);
    scrollTo(0, earlier.top);
  }

  // Disable the browser's scroll restoration, because a newly built view scrolls to the item in the address.
  history.scrollRestoration = "manual";
  addEventListener("hashchange", show);
  for (const type of ["click", "keydown", "input"]) {
    addEventListener(type, () => (position = scrollPositions()), { capture: true });
  }
  show();
}
