// test262 on node: see INTERPRETING.md, "Host-Defined Functions". Runs as a CommonJS module, so tests see its definitions only
// through the global object.
"use strict";
const vm = require("vm");
const fs = require("fs");
const path = require("path");

const mainGlobal = globalThis;
const exit = process.exit.bind(process);
const define = (object, name, value) =>
  Reflect.defineProperty(object, name, { value, writable: true, enumerable: false, configurable: true });
// The end mark is printed after the test may have changed or deleted anything, such as the `length` of typed arrays. A short
// string is written in a single call, which depends on none of that.
const encode = TextEncoder.prototype.encode.bind(new TextEncoder());
const stdoutOfDeno = globalThis.Deno?.stdout;
const printShort = (text) => (stdoutOfDeno ? stdoutOfDeno.writeSync(encode(text)) : fs.writeSync(1, text));
const say = (descriptor, text) => {
  if (descriptor === 1 && text.length < 100) return void printShort(text);
  const bytes = Buffer.from(text);
  for (let at = 0; at < bytes.length; ) at += fs.writeSync(descriptor, bytes, at);
};

// test262's errors are not Error instances, so this is the only record of where one was created.
const stacks = new WeakMap();
const NativeError = Error;
function noteStacks() {
  const own = globalThis.Test262Error;
  if (typeof own !== "function") return;
  Object.defineProperty(own.prototype, "message", {
    configurable: true,
    set(value) {
      Reflect.defineProperty(this, "message", { value, writable: true, enumerable: true, configurable: true });
      try {
        stacks.set(this, String(new NativeError().stack).replace(/^.*\n.*\n/, ""));
      } catch {}
    },
  });
}

// The host's pattern reads the first line.
function report(phase, error) {
  let type = typeof error;
  let message = "";
  let stack = "";
  try {
    if (error !== null && (type === "object" || type === "function")) type = String(error.constructor.name);
  } catch {}
  try {
    message = String(error !== null && typeof error === "object" ? error.message : error);
    stack = String((error && error.stack) || stacks.get(error) || "");
    // Stack frames from this file are irrelevant to the test.
    stack = stack.replace(/\n    at [^\n]*\(node:(?:internal\/)?vm[^]*$/, "");
  } catch {}
  say(2, `Test262:Uncaught:${phase}:${type}: ${message}\n${stack}\n`);
}

function fail(phase, error) {
  report(phase, error);
  exit(1);
}
process.on("uncaughtException", (error) => fail("runtime", error));
// An unhandled promise rejection is not an error in the language.
process.on("unhandledRejection", () => {});

// Exits when nothing is left to do. The runtime would exit with code 0 even if a module is still pending.
let isModuleWaiting = false;
function end() {
  if (isModuleWaiting) say(2, "Test262:Uncaught:runtime:UnsettledAwait: the module never finished\n");
  exit(isModuleWaiting ? 1 : 0);
}
// Deno would go on to run internal code, which throws if the test has modified arrays or locked down the global object.
if (typeof Deno === "object") {
  process.on("beforeExit", end);
  define(globalThis, Symbol.for("Deno.isUnloadDispatched"), true);
}

// In a warm engine, this is the context of the running test.
let realm;
const modules = new Map();
let linking = Promise.resolve();

function moduleAt(file, type) {
  // Windows has two spellings of a path, but a module must only be evaluated once.
  file = path.resolve(file);
  const key = `${type ?? ""}:${file}`;
  const known = modules.get(key);
  if (known) return known;
  const text = fs.readFileSync(file, "utf8");
  let module;
  if (type === "json") {
    const value = (realm ? vm.runInContext("JSON", realm) : JSON).parse(text);
    module = new vm.SyntheticModule(["default"], function () { this.setExport("default", value); }, { identifier: file, context: realm });
  } else if (type !== undefined) {
    throw new TypeError(`there are no modules of the type ${type}`);
  } else {
    module = new vm.SourceTextModule(text, {
      identifier: file,
      context: realm,
      importModuleDynamically: importer(file),
      initializeImportMeta(meta) { meta.url = require("url").pathToFileURL(file).href; },
    });
  }
  modules.set(key, module);
  return module;
}

const typeOf = (attributes) => (attributes ? attributes.type : undefined);
const at = (specifier, file) => path.resolve(path.dirname(file), specifier);

// Link one module at a time, because node cannot link the same module concurrently.
function link(module) {
  const linked = linking.then(async () => {
    if (module.status === "unlinked") {
      await module.link((specifier, from, extra) =>
        moduleAt(at(specifier, from.identifier), typeOf(extra.attributes ?? extra.assert)));
    }
  });
  linking = linked.catch(() => {});
  return linked;
}

const importer = (file) => async (specifier, _, attributes, phase) => {
  const module = moduleAt(at(specifier, file), typeOf(attributes));
  if (phase === "source") {
    // Bun's `vm` leaves this to the loader. Bun's default loader throws the same error.
    if (typeof Bun === "object") throw new SyntaxError("a module of JavaScript has no source");
    // In this phase, a module is neither linked nor evaluated.
    return module;
  }
  await link(module);
  await module.evaluate();
  // Bun does not unwrap a module.
  return module.namespace;
};

const dontContextify = vm.constants && vm.constants.DONT_CONTEXTIFY;
let collect;

function gc() {
  if (!collect) {
    require("v8").setFlagsFromString("--expose-gc");
    collect = vm.runInNewContext("gc");
  }
  collect();
}

// `context` is undefined for the main realm.
function install(global, context, file) {
  const options = { filename: "evalScript", displayErrors: false, importModuleDynamically: importer(file) };
  const $262 = {
    global,
    gc,
    createRealm() {
      const other = vm.createContext(dontContextify ?? {});
      return install(vm.runInContext("globalThis", other), other, file);
    },
    evalScript(code) {
      return context ? vm.runInContext(code, context, options) : vm.runInThisContext(code, options);
    },
    detachArrayBuffer(buffer) {
      structuredClone(buffer, { transfer: [buffer] });
    },
    get agent() {
      define($262, "agent", agents());
      return $262.agent;
    },
    get IsHTMLDDA() {
      require("v8").setFlagsFromString("--allow-natives-syntax");
      define($262, "IsHTMLDDA", vm.runInThisContext("%GetUndetectable()"));
      return $262.IsHTMLDDA;
    },
  };
  // There is no WebAssembly with `--jitless`.
  const source = global.WebAssembly && Reflect.getPrototypeOf(global.WebAssembly.Module);
  if (source && source !== global.Function.prototype) $262.AbstractModuleSource = source;
  // Output from a warm test after its result would be attributed to a later test.
  const owner = realm;
  define(global, "print", (text) => { if (realm === owner) say(1, `${text}\n`); });
  define(global, "$262", $262);
  return $262;
}

// Agents are worker threads. They count themselves in shared memory, so that the main thread can wait for them without
// going back to its event loop.
function agents() {
  const { Worker, MessageChannel, receiveMessageOnPort } = require("worker_threads");
  const READY = 0, RECEIVED = 1;
  const counts = new Int32Array(new SharedArrayBuffer(8));
  const started = [];
  const until = (index, wanted) => {
    for (let now; (now = Atomics.load(counts, index)) < wanted; ) Atomics.wait(counts, index, now, 100);
  };
  const pause = new Int32Array(new SharedArrayBuffer(4));
  return {
    start(source) {
      const { port1, port2 } = new MessageChannel();
      const workerData = { source, port: port2, counts };
      const worker = new Worker(`(${agentMain})()`, { eval: true, workerData, transferList: [port2] });
      worker.on("error", (error) => fail("runtime", error));
      worker.unref();
      started.push(port1);
      until(READY, started.length);
    },
    broadcast(buffer, id) {
      Atomics.store(counts, RECEIVED, 0);
      for (const port of started) port.postMessage({ buffer, id });
      until(RECEIVED, started.length);
    },
    getReport() {
      for (const port of started) {
        const report = receiveMessageOnPort(port);
        if (report) return report.message;
      }
      return null;
    },
    sleep(milliseconds) { Atomics.wait(pause, 0, 0, milliseconds); },
    monotonicNow() { return performance.now(); },
    setTimeout,
  };
}

// In a worker thread: nothing from above is available.
function agentMain() {
  const { workerData: { source, port, counts } } = require("worker_threads");
  const receivers = [];
  const messages = [];
  const deliver = () => {
    while (receivers.length > 0 && messages.length > 0) {
      const { buffer, id } = messages.shift();
      const receive = receivers.shift();
      Atomics.add(counts, 1, 1);
      Atomics.notify(counts, 1);
      receive(buffer, id);
    }
  };
  port.on("message", (message) => { messages.push(message); deliver(); });
  const pause = new Int32Array(new SharedArrayBuffer(4));
  globalThis.$262 = {
    agent: {
      receiveBroadcast(receive) { receivers.push(receive); deliver(); },
      report(value) { port.postMessage(String(value)); },
      sleep(milliseconds) { Atomics.wait(pause, 0, 0, milliseconds); },
      leaving() { port.unref(); },
      monotonicNow() { return performance.now(); },
      setTimeout,
    },
  };
  Atomics.add(counts, 0, 1);
  Atomics.notify(counts, 0);
  require("vm").runInThisContext(source, { filename: "agent", displayErrors: false });
}

// The harness and the test are separate scripts. The directive's line is not part of the test file, hence the line offset.
function run(file, harness, strict, test) {
  install(globalThis, undefined, file);
  evaluate(harness, file, { filename: "harness" });
  noteStacks();
  if (test !== undefined) evaluate(strict + test, file, { filename: file, lineOffset: strict ? -1 : 0 });
  // Bun needs this name after the script, and a test may have deleted it.
  if (!("globalThis" in mainGlobal)) define(mainGlobal, "globalThis", mainGlobal);
}

function evaluate(source, file, place) {
  let script;
  try {
    script = new vm.Script(source, { ...place, importModuleDynamically: importer(file) });
  } catch (error) {
    fail("parse", error);
  }
  try {
    script.runInThisContext({ displayErrors: false });
  } catch (error) {
    fail("runtime", error);
  }
}

function runModule(file, harness, mark) {
  run(file, harness);
  isModuleWaiting = true;
  process.on("beforeExit", end);
  startModule(file, () => { isModuleWaiting = false; mark(); }, fail);
}

function startModule(file, onEnd, onError) {
  let module;
  try {
    module = moduleAt(file);
  } catch (error) {
    return onError("parse", error);
  }
  link(module).then(
    () => module.evaluate().then(onEnd, (error) => onError("runtime", error)),
    (error) => onError("resolution", error),
  );
}

// --warm: see [warm] in node.toml.
async function serve() {
  const line = Buffer.alloc(8192);
  for (;;) {
    let length = 0;
    do {
      const count = fs.readSync(0, line, length, line.length - length);
      if (count === 0) exit(0);
      length += count;
    } while (line[length - 1] !== 10);
    const [, number, file] = /^(\d+) (.*)/.exec(line.toString("utf8", 0, length));
    let exitCode = 0;
    const onError = (phase, error) => { report(phase, error); exitCode = 1; };
    try {
      startInRealm(onError, ...vm.runInThisContext(fs.readFileSync(file, "utf8")));
    } catch (error) {
      // Otherwise the process would exit silently, since rejected promises are ignored.
      onError("runtime", error);
    }
    // All promise jobs run before this one is resolved.
    await new Promise(setImmediate);
    say(1, `Flotilla:Done:${number}:${exitCode}\n`);
  }
}

const harnesses = new Map();

// For a module, `source` is the script that prints the end mark.
function startInRealm(onError, goal, file, harness, source) {
  const context = (realm = vm.createContext(dontContextify ?? Object.create(null)));
  const options = { displayErrors: false };
  modules.clear();
  let phase = "runtime";
  try {
    install(vm.runInContext("globalThis", context), context, file);
    if (!harnesses.has(harness)) harnesses.set(harness, new vm.Script(harness, { filename: "harness" }));
    harnesses.get(harness).runInContext(context, options);
    phase = "parse";
    const script = new vm.Script(source, { filename: file, importModuleDynamically: importer(file) });
    phase = "runtime";
    if (goal === "module") startModule(file, () => script.runInContext(context, options), onError);
    else script.runInContext(context, options);
  } catch (error) {
    onError(phase, error);
  }
}
