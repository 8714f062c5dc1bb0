// Draws the timeline. A scene is {from, to, rowHeight, found, selected}: the visible time range, the set of
// tests that match the search (or null), and the selected span (or undefined).

/** Narrower spans are not drawn individually. Instead, each pixel is shaded by how much of it they cover. */
const NARROWEST = 3;

/** Returns the index of the first span of a slot that ends at or after a time. */
function firstFrom(spans, time) {
  let [low, high] = [0, spans.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (spans[middle].end < time) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Whether a span stays visible however short it is. */
function standsOut(span, scene) {
  return scene.found
    ? scene.found.has(span.test)
    : span.tone === "bad" || span.tone === "warn" || !span.verdict;
}

/** Clears a canvas, and returns helpers for drawing a scene on it. */
function prepareCanvas(canvas, scene) {
  const { clientWidth: width, clientHeight: height } = canvas;
  canvas.width = width * devicePixelRatio;
  canvas.height = height * devicePixelRatio;
  const pen = canvas.getContext("2d");
  pen.scale(devicePixelRatio, devicePixelRatio);
  const style = getComputedStyle(canvas);
  pen.font = `11px ${style.fontFamily}`;
  pen.textBaseline = "middle";
  const colors = {};
  const color = (name) => (colors[name] ??= style.getPropertyValue(`--${name}`));
  return {
    pen,
    width,
    height,
    color,
    x: (time) => clamp(((time - scene.from) / (scene.to - scene.from)) * width, -4, width + 4),
    box(name, left, top, boxWidth, boxHeight, alpha = 1) {
      pen.globalAlpha = alpha;
      pen.fillStyle = color(name);
      pen.fillRect(left, top, boxWidth, boxHeight);
      pen.globalAlpha = 1;
    },
    label(name, text, left, middle, room) {
      const fitting = Math.floor((text.length * room) / pen.measureText(text).width);
      pen.fillStyle = color(name);
      if (fitting >= text.length) pen.fillText(text, left, middle);
      else if (fitting > 5) pen.fillText(`${text.slice(0, fitting - 2)}…`, left, middle, room);
    },
  };
}

function paintAxis(canvas, scene) {
  const { x, box, label, width, height } = prepareCanvas(canvas, scene);
  const least = ((scene.to - scene.from) * 70) / width;
  const [unit, name] = least > 50e6 ? [60e6, "min"] : scene.to > 1e6 ? [1e6, "s"] : [1e3, "ms"];
  const power = 10 ** Math.floor(Math.log10(least / unit));
  const step = [1, 2, 5, 10].map((factor) => factor * power * unit).find((one) => one >= least);
  for (let time = Math.ceil(scene.from / step) * step; time < scene.to; time += step) {
    box("muted-fill", Math.round(x(time)), 6, 1, height);
    label(
      "muted",
      `${Number((time / unit).toFixed(6))} ${name}`,
      x(time) + 5,
      height / 2,
      width - x(time) - 5,
    );
  }
}

function paintMachine(canvas, machine, scene) {
  const tools = prepareCanvas(canvas, scene);
  const { x, box, label, width, height } = tools;
  for (let top = 0; top < height; top += scene.rowHeight) box("sunken", 0, top, width, scene.rowHeight - 2);
  for (const { start, end, text } of machine.marks.filter((mark) => mark.kind === "transfer")) {
    box("accent", x(start), 0, x(end) - x(start), height - 2, 0.2);
    label("text", text, x(start) + 8, height / 2, x(end) - x(start) - 12);
  }
  machine.slots.forEach((spans, slot) => paintSlot(tools, spans, slot * scene.rowHeight, scene));
  for (const { start } of machine.marks.filter((mark) => mark.kind === "loss"))
    box("text", x(start), 0, 2, height - 2);
}

function paintSlot({ pen, x, box, label, color, width }, spans, top, scene) {
  const height = scene.rowHeight - 2;
  const faded = scene.found ? 0.2 : 1;
  const paint = (span, alpha) => {
    const left = x(span.start);
    const length = Math.max(2, x(span.end) - left - 1);
    box(`${span.tone}-fill`, left, top, length, height, alpha);
    if (length > 40 && height >= 14 && alpha === 1)
      label(`on-${span.tone}`, span.test.file, left + 6, top + height / 2, length - 10);
  };
  const filled = new Float32Array(width);
  const tones = [];
  const onTop = [];
  const visible = spans.slice(firstFrom(spans, scene.from), firstFrom(spans, scene.to) + 1);
  for (const span of visible) {
    const left = x(span.start);
    const right = x(span.end);
    if (standsOut(span, scene)) {
      // One span per pixel is enough.
      if (onTop.length === 0 || right - x(onTop.at(-1).end) >= 1) onTop.push(span);
    } else if (right - left >= NARROWEST) {
      paint(span, faded);
    } else {
      for (let pixel = Math.max(0, Math.floor(left)); pixel < Math.min(right, width); pixel++) {
        const part = Math.min(right, pixel + 1) - Math.max(left, pixel);
        if (part >= filled[pixel]) tones[pixel] = span.tone;
        filled[pixel] += part;
      }
    }
  }
  // Quantise the shades, so that most neighboring pixels match and can be drawn as one box.
  const shades = filled.map((part) => clamp(Math.round(part * 5) / 5, 0.2, 1));
  for (let left = 0, right = 1; left < width; right++) {
    if (right < width && tones[right] === tones[left] && shades[right] === shades[left]) continue;
    if (tones[left]) box(`${tones[left]}-fill`, left, top, right - left, height, faded * shades[left]);
    left = right;
  }
  for (const span of onTop) paint(span, 1);
  if (visible.includes(scene.selected)) {
    const { start, end } = scene.selected;
    pen.strokeStyle = color("text");
    pen.lineWidth = 2;
    pen.strokeRect(x(start) - 1, top + 1, Math.max(4, x(end) - x(start) + 1), height - 2);
  }
}
