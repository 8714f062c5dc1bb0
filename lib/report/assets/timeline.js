// The timeline: one row for each job slot of each machine, with zoom, search and selection.

/** The shortest time range that can be shown. */
const SHORTEST = 1000;

class Timeline {
  #slots = machines.flatMap((machine) => machine.slots);
  #length = Math.max(data.elapsed, SHORTEST, ...this.#slots.map((spans) => spans.at(-1).end));
  #scene = {
    from: 0,
    to: this.#length,
    rowHeight: clamp(Math.floor(480 / this.#slots.length), 6, 24),
    found: null,
  };
  #axis = h("canvas.axis");
  #canvases = new Map();
  #tip = h("div.tip", { hidden: "" });
  #range = h("span.range.muted");
  #status = h("span.muted", { role: "status" });
  #spoken = h("p.unseen", { role: "status" });
  #pane = h("section.card.sheet", { "aria-label": "The selected test", hidden: "" });
  #frame = 0;
  #view;

  /** What a selection means for the browser's history. Undefined while the address is being applied. */
  #gesture;

  constructor(view) {
    this.#view = view;
    const chart = this.#chart();
    fill(
      view.element,
      h("div.card.flush", this.#tools(), chart, timelineLegend()),
      this.#pane,
      eventsCard(),
      this.#tip,
      this.#spoken,
    );
    new ResizeObserver(() => this.#repaint()).observe(chart);
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => this.#repaint(), {
      signal: view.closed,
    });
    this.#show(0, this.#length);
    const name = view.state.get("test");
    const spans = testNamed(name)?.spans ?? [];
    this.#zoomTo(spans.find((span) => span.start === Number(view.state.get("at"))) ?? spans[0]);
    if (name && spans.length === 0) view.element.prepend(h("section.card", testElsewhere(name)));
    this.#gesture = "select";
  }

  #tools() {
    const search = searchField("", () => this.#search(search.value));
    search.addEventListener("keydown", keys({ Enter: (event) => this.#nextFound(event.shiftKey ? -1 : 1) }));
    const button = (text, label, onclick) =>
      h("button", { "aria-label": label, title: label, onclick }, text);
    return h(
      "div.tools",
      search,
      this.#status,
      h(
        "div.zoom",
        this.#range,
        button("−", "Zoom out", () => this.#zoom(2)),
        button("+", "Zoom in", () => this.#zoom(0.5)),
        button("All", "Show the whole run", () => this.#show(0, this.#length)),
      ),
    );
  }

  #chart() {
    const onkeydown = keys({
      "+": () => this.#zoom(0.5),
      "=": () => this.#zoom(0.5),
      "-": () => this.#zoom(2),
      0: () => this.#show(0, this.#length),
      ArrowLeft: () => this.#step(0, -1),
      ArrowRight: () => this.#step(0, 1),
      ArrowUp: () => this.#step(-1, 0),
      ArrowDown: () => this.#step(1, 0),
      Enter: () => this.#zoomTo(this.#scene.selected),
      Escape: () => this.#select(undefined),
    });
    const used = machines.filter(
      (machine) => machine.slots.length > 0 || machine.marks.some((mark) => mark.kind === "transfer"),
    );
    const attributes = {
      tabindex: 0,
      role: "application",
      "aria-label": "Timeline",
      "aria-describedby": "timeline-help",
      onkeydown,
    };
    return h(
      "div.chart",
      attributes,
      this.#axis,
      used.map((machine) => this.#machine(machine)),
    );
  }

  #machine(machine) {
    const { name, slots } = machine;
    const canvas = h("canvas", {
      style: { height: `${Math.max(1, slots.length) * this.#scene.rowHeight}px` },
    });
    this.#canvases.set(canvas, machine);
    this.#listen(canvas, slots);
    const spans = slots.flat();
    const busy = Math.round(
      (100 * sum(spans, (span) => span.end - span.start)) / (slots.length * this.#length),
    );
    const facts =
      slots.length > 0
        ? `${counted(spans.length, "attempt")} in ${counted(slots.length, "slot")}, ${busy} % busy`
        : "no tests";
    return h("div.machine", h("header", h("h2", name), h("span.muted", facts)), canvas);
  }

  #listen(canvas, slots) {
    const scene = this.#scene;
    const perPixel = () => (scene.to - scene.from) / canvas.clientWidth;
    const timeAt = (event) => scene.from + event.offsetX * perPixel();
    const spanAt = (event) =>
      this.#spanNear(slots[Math.floor(event.offsetY / scene.rowHeight)] ?? [], timeAt(event), 3 * perPixel());
    let drag = null;
    canvas.onpointerdown = (event) => {
      drag = { x: event.clientX, from: scene.from, moved: false };
      canvas.setPointerCapture(event.pointerId);
    };
    canvas.onpointermove = (event) => {
      const isHeld = canvas.hasPointerCapture(event.pointerId);
      this.#showTip(isHeld ? undefined : spanAt(event), event);
      if (!isHeld) return;
      drag.moved ||= Math.abs(event.clientX - drag.x) > 3;
      if (drag.moved) this.#show(drag.from - (event.clientX - drag.x) * perPixel(), scene.to - scene.from);
    };
    canvas.onpointerleave = () => this.#showTip(undefined);
    canvas.onclick = (event) => drag?.moved || this.#select(spanAt(event));
    canvas.ondblclick = (event) => this.#zoom(0.25, timeAt(event));
    canvas.addEventListener(
      "wheel",
      (event) => {
        // A touchpad pinch arrives as a wheel event with Ctrl. The wheel alone scrolls the page.
        if (event.ctrlKey || event.metaKey)
          this.#zoom(Math.exp(clamp(event.deltaY, -40, 40) / 100), timeAt(event));
        else if (Math.abs(event.deltaX) > Math.abs(event.deltaY))
          this.#show(scene.from + event.deltaX * perPixel(), scene.to - scene.from);
        else return;
        event.preventDefault();
      },
      { passive: false },
    );
  }

  /** Returns the span that is drawn at a time, or within `reach` of it. */
  #spanNear(spans, time, reach) {
    const near = spans
      .slice(firstFrom(spans, time - reach), firstFrom(spans, time + reach) + 1)
      .filter((span) => span.start <= time + reach);
    return (
      near.find((span) => standsOut(span, this.#scene)) ??
      near.find((span) => span.end >= time) ??
      near.at(-1)
    );
  }

  #showTip(span, event) {
    this.#tip.hidden = !span;
    if (!span) return;
    fill(
      this.#tip,
      h("div", fullName(span.test)),
      badge(span.verdict),
      ` ${duration(span.end - span.start)}`,
    );
    const left = clamp(
      event.clientX + 12,
      0,
      document.documentElement.clientWidth - this.#tip.offsetWidth - 8,
    );
    Object.assign(this.#tip.style, {
      left: `${left}px`,
      top: `${event.clientY - this.#tip.offsetHeight - 12}px`,
    });
  }

  /** Shows a time range, clamped to the run. */
  #show(from, length) {
    const scene = this.#scene;
    const possible = clamp(length, SHORTEST, this.#length);
    scene.from = clamp(from, 0, this.#length - possible);
    scene.to = scene.from + possible;
    fill(this.#range, possible < this.#length && `${duration(possible)} of `, duration(this.#length));
    this.#repaint();
  }

  /** Scales the visible time range around the time `fixed`, or otherwise centres it on the selection. */
  #zoom(factor, fixed) {
    const { from, to, selected } = this.#scene;
    const { start, end } =
      selected?.end >= from && selected.start <= to ? selected : { start: from, end: to };
    const length = Math.max((to - from) * factor, SHORTEST);
    this.#show(
      fixed === undefined ? (start + end - length) / 2 : fixed - ((fixed - from) * length) / (to - from),
      length,
    );
  }

  #zoomTo(span) {
    if (!span) return;
    const length = Math.max(span.end - span.start, 5000);
    this.#show(span.start - 4 * length, 9 * length);
    this.#goTo(span);
  }

  /** Selects a span, and scrolls until its row is between the axis and the details. */
  #goTo(span) {
    this.#select(span);
    const [canvas] = [...this.#canvases].find(([, machine]) => machine.slots[span.slot]?.includes(span));
    const top = canvas.getBoundingClientRect().top + span.slot * this.#scene.rowHeight;
    scrollBy(0, top - clamp(top, 2 * this.#axis.clientHeight, innerHeight * 0.55));
  }

  #select(span) {
    const { from, to } = this.#scene;
    this.#scene.selected = span;
    if (span && (span.end < from || span.start > to)) this.#show(span.start - (to - from) / 2, to - from);
    this.#pane.hidden = !span;
    const onclick = () => {
      this.#select(undefined);
      this.#axis.parentElement.focus({ preventScroll: true });
    };
    fill(this.#pane, span && details(span.test, h("button", { onclick }, "Close")));
    fill(
      this.#spoken,
      span && `${fullName(span.test)}: ${span.verdict} on ${span.machine}, slot ${span.slot + 1}`,
    );
    if (this.#gesture) this.#view.remember({ test: span && fullName(span.test), at: span?.start }, this.#gesture);
    this.#repaint();
  }

  /** Moves the selection by rows, or by spans within its row. */
  #step(down, right) {
    const { selected, from } = this.#scene;
    const row = selected ? this.#slots.findIndex((spans) => spans.includes(selected)) + down : 0;
    const spans = this.#slots[row];
    if (!spans) return;
    const time = selected ? (selected.start + selected.end) / 2 : from;
    const index = selected && right ? spans.indexOf(selected) + right : firstFrom(spans, time);
    this.#goTo(spans[clamp(index, 0, spans.length - 1)]);
  }

  #search(query) {
    const matches = testMatcher(query);
    const isFound = (test) => test.spans.length > 0 && matches(test);
    const found = query ? new Set(tests.filter(isFound)) : null;
    this.#scene.found = found;
    fill(this.#status, found && counted(found.size, "test"), found?.size > 0 && "; Enter jumps to the next");
    this.#repaint();
  }

  #nextFound(direction) {
    const spans = [...(this.#scene.found ?? [])]
      .flatMap((test) => test.spans)
      .sort((a, b) => direction * (a.start - b.start));
    this.#zoomTo(spans[(spans.indexOf(this.#scene.selected) + 1) % spans.length]);
  }

  #repaint() {
    cancelAnimationFrame(this.#frame);
    this.#frame = requestAnimationFrame(() => {
      if (!this.#axis.isConnected) return;
      paintAxis(this.#axis, this.#scene);
      for (const [canvas, machine] of this.#canvases) paintMachine(canvas, machine, this.#scene);
    });
  }
}

function timelineLegend() {
  const tones = {
    good: "passed",
    bad: "unexpected",
    warn: "flaky",
    known: "known failure",
    neutral: "skipped or not counted",
  };
  const ofPeers = machines.length > 1 && { transfer: "joining", loss: "left the run" };
  return h(
    "div.status",
    h(
      "p.legend",
      Object.entries({ ...tones, ...ofPeers }).map(([tone, label]) => h(`span.key.${tone}`, label)),
    ),
    h(
      "p",
      { id: "timeline-help" },
      "Click a test or use the arrow keys. Zoom with + and −, a double click, or Ctrl+scroll. Drag to pan.",
    ),
  );
}

/** A table of what happened to the machines, in chronological order. */
function eventsCard() {
  const marks = machines
    .flatMap(({ name, marks }) => marks.map((mark) => ({ name, ...mark })))
    .sort((a, b) => a.end - b.end);
  return (
    marks.length > 0 &&
    tableCard(
      "Events",
      [
        {
          title: "Event",
          cell: ({ name, kind, text }) => [kind !== "notice" && [h("strong", name), " "], text],
        },
        { title: "Time", cell: (mark) => duration(mark.end) },
      ],
      marks,
    )
  );
}
