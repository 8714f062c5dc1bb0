// The driver for the Web Platform Tests. `host` contains the functions from a host's [wpt] section, and `plan` describes one
// test: see docs/reference/wpt.md. A test may replace any built-in, so everything needed after it starts is saved beforehand.
(function (host, plan) {
  "use strict";
  var scope = globalThis;
  var runtime = scope.process || {};
  var codeAt = Function.prototype.call.bind(String.prototype.charCodeAt);
  var apply = Function.prototype.call.bind(Function.prototype.apply);
  var toText = String;
  var toJson = JSON.stringify;
  var setTimer = scope.setTimeout;
  // Some runtimes have both, and send console.log to standard error.
  var write = host.write || scope.print || console.log.bind(console);
  var exit = host.exit || (runtime.exit ? runtime.exit.bind(runtime) : scope.quit);
  // On Node and its relatives, console.log may leave lines in a buffer, which exiting would discard.
  var stream = !host.write && runtime.stdout && runtime.stdout.write ? runtime.stdout : null;
  var flush = stream ? stream.write.bind(stream, "") : null;
  var define = function (name, value) {
    Object.defineProperty(scope, name, { value: value, writable: true, configurable: true });
  };

  // Runs scripts in order, like a page. Without `host.evalScript` they are concatenated, so that they share their constants.
  function evaluate(scripts, onError) {
    var joined = { path: "", text: ";" + scripts.map(function (script) { return script.text; }).join("\n;") };
    var all = host.evalScript ? scripts : [joined];
    for (var i = 0; i < all.length; i++) {
      try {
        if (host.evalScript) host.evalScript(all[i].text, plan.root + all[i].path);
        else (0, eval)(all[i].text);
      } catch (error) {
        onError(error);
      }
    }
  }

  // Prints records in the format that lib/judge/src/subtests/records.rs parses.
  var mark = "@" + Math.random().toString(36).slice(2) + Math.random().toString(36).slice(2);
  var SUBTEST = ["PASS", "FAIL", "TIMEOUT", "NOTRUN", "PRECONDITION_FAILED"];
  var HARNESS = ["PASS", "ERROR", "TIMEOUT", "PRECONDITION_FAILED"];
  var NOT_RUN = 3;
  var DIGITS = "0123456789abcdef";
  var isComplete = false;

  function hex(code) {
    return (code > 15 ? hex(code >> 4) : "") + DIGITS[code & 15];
  }

  function describe(value) {
    try {
      var text = toText(value);
      return text === "[object Object]" ? toJson(value) : text;
    } catch (error) {
      return "a value that has no text";
    }
  }

  // Returns a string quoted and escaped to ASCII. A lone surrogate is written the way testharness.js writes it.
  function quoted(value, maxLength) {
    var text = value === null || value === undefined ? "" : describe(value);
    var result = '"';
    for (var i = 0; i < text.length && i < maxLength; i++) {
      var code = codeAt(text, i);
      if (code >> 10 === 0x36 && codeAt(text, i + 1) >> 10 === 0x37) code = 0x10000 + ((code & 1023) << 10) + (codeAt(text, ++i) & 1023);
      // The console of some runtimes treats % as a format specifier.
      if (code >= 32 && code < 127 && text[i] !== '"' && text[i] !== "\\" && text[i] !== "%") result += text[i];
      else result += code >> 11 === 0x1b ? "U+" + hex(code) : "\\u{" + hex(code) + "}";
    }
    return result + (i < text.length ? '..."' : '"');
  }

  function record(fields) {
    if (!isComplete) write(mark + "\t" + fields);
  }

  function finish(fields) {
    if (isComplete) return;
    record(fields);
    isComplete = true;
    if (!exit) return;
    var leave = function () { exit(0); };
    if (flush) flush(leave);
    // gjs cannot leave a nested event loop from a promise job.
    else if (host.loop && setTimer) setTimer(leave, 0);
    else leave();
  }

  function skip(reason) {
    // The test runs on until the runtime exits, and may well reject because of what was skipped.
    record("ignore-stderr");
    finish("skip\t" + quoted(reason, 1000));
  }

  function finishHarness(status, message) {
    finish("harness\t" + status + "\t" + quoted(message, 1000));
  }

  // A runtime exits when it has nothing to wait for, even if a test's timer may still be due. A page would stay alive.
  function stay() {
    if (!isComplete && setTimer) setTimer(stay, 100);
  }

  // Emulates a page's global object, as far as tests inspect it.
  var parts = /^((\w+:)\/\/(([^:/]*):?(\d*)))([^?#]*)([^#]*)(.*)$/.exec(plan.url);
  var page = {
    href: plan.url, origin: parts[1], protocol: parts[2], host: parts[3], hostname: parts[4], port: parts[5],
    pathname: parts[6], search: parts[7], hash: parts[8], toString: function () { return plan.url; },
  };
  if (!scope.self) define("self", scope);
  if (!scope.window && plan.scope === "window") define("window", scope);
  if (!scope.location) define("location", page);
  // idlharness.js checks which kind of global object this is.
  if (!scope.Window) define("Window", Object.getPrototypeOf(scope).constructor);
  if (plan.title) define("META_TITLE", plan.title);
  define("GLOBAL", {
    isWindow: function () { return plan.scope === "window"; },
    isWorker: function () { return plan.scope === "worker"; },
    isShadowRealm: function () { return false; },
  });
  if (host.locate) host.locate(plan.url);

  // Returns the path of a URL below the page's origin, or null. Avoids the runtime's URL, which may be under test.
  function pathOf(url) {
    var path = url.indexOf(page.origin + "/") === 0 ? url.slice(page.origin.length) : url;
    if (/^([a-z][a-z\d+.-]*:|\/\/)/i.test(path)) return null;
    if (path[0] !== "/") path = page.pathname.replace(/[^/]*$/, "") + path;
    var kept = [];
    path.split("/").forEach(function (name) {
      if (name === "..") kept.pop();
      else if (name !== ".") kept.push(name);
    });
    return kept.join("/").replace(/^\/?/, "/");
  }

  // Returns the bytes of a file in the checkout, or null. After a skip, the test may continue, but nothing more is recorded.
  function read(path) {
    if (!host.read) skip("the test fetches a file, and the host has no function `read`; see 'runner help wpt'");
    if (/^[^?#]*\.py($|[?#])|[?&]pipe=/.test(path)) skip("the test fetches " + path + ", which needs WPT's server (tools/serve)");
    try {
      return host.read(plan.root + decodeURIComponent(path.replace(/[?#].*/, "")));
    } catch (error) {
      return null;
    }
  }

  // The smoke test also checks `read`. Otherwise a broken implementation would look like missing files in every test.
  function checkRead() {
    var bytes = read(plan.harness.path);
    if (bytes && typeof bytes[0] === "number") return;
    finishHarness("ERROR", "the host's function `read` does not return the bytes of " + plan.root + plan.harness.path + " as a Uint8Array");
  }

  function decode(bytes) {
    if (scope.TextDecoder) return new TextDecoder().decode(bytes);
    return decodeURIComponent(Array.from(bytes, function (byte) { return "%" + DIGITS[byte >> 4] + DIGITS[byte & 15]; }).join(""));
  }

  var TYPES = { json: "application/json", js: "text/javascript", wasm: "application/wasm", html: "text/html" };

  function responseOf(path) {
    var bytes = read(path);
    var headers = { "Content-Type": TYPES[path.replace(/[?#].*/, "").split(".").pop()] || "text/plain" };
    if (scope.Response) return new Response(bytes, { status: bytes ? 200 : 404, headers: headers });
    return {
      ok: bytes !== null,
      text: function () { return Promise.resolve(decode(bytes)); },
      json: function () { return Promise.resolve(JSON.parse(decode(bytes))); },
      arrayBuffer: function () { return Promise.resolve(new Uint8Array(bytes).buffer); },
    };
  }

  // Relative URLs resolve to the server if there is one, or else directly to the files of the checkout.
  var ownFetch = scope.fetch || function () { throw new ReferenceError("fetch is not defined"); };
  if (!(plan.hasServer && (host.locate || !scope.fetch))) {
    scope.fetch = function fetch(resource) {
      var path = typeof resource === "string" || (scope.URL && resource instanceof URL) ? pathOf(toText(resource)) : null;
      if (path === null) return ownFetch.apply(scope, arguments);
      if (plan.hasServer) return ownFetch(page.origin + path, arguments[1]);
      var signal = arguments[1] && arguments[1].signal;
      return Promise.resolve().then(function () {
        if (signal && signal.aborted) throw signal.reason;
        return responseOf(path);
      });
    };
  }

  // A shared script may direct the test to a TLS port that it cannot use. That is not a runtime bug, so the test is skipped.
  function skipOnTls(owner, name) {
    if (!owner || !owner[name]) return;
    var tlsPort = new RegExp("(:|%3A)(" + plan.untrusted.ports.join("|") + ")(?!\\d)", "i");
    function check(args) {
      for (var i = 0; i < args.length; i++) {
        if (args[i] && tlsPort.test(describe(args[i].url || args[i]))) skip(plan.untrusted.reason);
      }
      return args;
    }
    owner[name] = new Proxy(owner[name], {
      apply: function (own, receiver, args) { return apply(own, receiver, check(args)); },
      construct: function (own, args, target) { return Reflect.construct(own, check(args), target); },
    });
  }
  if (plan.untrusted) {
    ["fetch", "WebSocket", "EventSource"].forEach(function (name) { skipOnTls(scope, name); });
    skipOnTls(scope.XMLHttpRequest && XMLHttpRequest.prototype, "open");
  }

  if (plan.scope === "worker" && !scope.importScripts) {
    define("importScripts", function () {
      var paths = Array.from(arguments, pathOf).filter(function (path) { return path !== plan.harness.path; });
      evaluate(paths.map(function (path) { return { path: path, text: decode(read(path)) }; }), function (error) { throw error; });
    });
  }

  // Loads testharness.js. Returns its error listeners, which then work the same on every runtime.
  function loadHarness() {
    var listeners = {};
    var own = Object.getOwnPropertyDescriptor(scope, "addEventListener");
    define("addEventListener", function (type, listener) { listeners[type] = listener; });
    evaluate([plan.harness], function (error) { finishHarness("ERROR", "testharness.js does not load: " + error); });
    delete scope.addEventListener;
    if (own) Object.defineProperty(scope, "addEventListener", own);
    return listeners;
  }

  // Wraps a global function so that errors thrown by its callback are reported.
  function catchErrors(name, onError) {
    var own = scope[name];
    if (!own) return;
    scope[name] = function (callback) {
      var args = arguments;
      if (typeof callback === "function") args[0] = function () {
        try { apply(callback, this, arguments); } catch (error) { onError(error); }
      };
      return apply(own, this, args);
    };
  }

  // Returns whether the runtime reports rejected promises to the driver.
  function listenForErrors(onError, onRejection) {
    if (runtime.on) {
      runtime.on("uncaughtException", onError);
      runtime.on("unhandledRejection", onRejection);
    } else if (scope.addEventListener) {
      addEventListener("error", function (event) { event.preventDefault(); onError(event.error); });
      addEventListener("unhandledrejection", function (event) { event.preventDefault(); onRejection(event.reason); });
    } else {
      // Some runtimes only log an error in a callback, and continue.
      ["setTimeout", "setInterval", "queueMicrotask"].forEach(function (name) { catchErrors(name, onError); });
      return false;
    }
    return true;
  }

  // Returns the line in the test file of a failed subtest or an error, or 0. Only named scripts have line information.
  function lineOf(failure) {
    try {
      var file = plan.scripts[plan.scripts.length - 1].path + ":";
      return +/^\d+/.exec(failure.stack.split(file)[1])[0];
    } catch (error) {
      return 0;
    }
  }

  // Records each subtest when it is created, starts and finishes, so that a subtest that never finishes is reported too.
  function listenForSubtests() {
    // The harness numbers subtests from 0 or from 1, depending on its version.
    var known = Object.create(null), count = 0;
    function recordStatus(test, message, line) {
      var subtest = known[test.index];
      subtest.status = test.status;
      record("status\t" + subtest.index + "\t" + SUBTEST[test.status] + "\t" + quoted(message, 1000) + "\t" + line);
    }
    // The harness calls this when a subtest is created, and before each step.
    add_test_state_callback(function (test) {
      if (!known[test.index]) {
        known[test.index] = { index: count++, status: NOT_RUN };
        record("subtest\t" + quoted(test.name, 10000));
      } else if (known[test.index].status !== test.status) recordStatus(test, "", 0);
    });
    add_result_callback(function (test) { recordStatus(test, test.message, test.stack ? lineOf(test) : 0); });
  }

  // The harness considers the page loaded at the next promise job, so all of this must run synchronously.
  function start() {
    var listeners = loadHarness();
    if (isComplete) return;
    listenForSubtests();
    add_completion_callback(function (_, harness) {
      var report = function () {
        if (plan.isSmokeTest) checkRead();
        finishHarness(HARNESS[harness.status], harness.message);
      };
      // A runtime reports a rejected promise only after the promise jobs. The harness then changes its status.
      if (setTimer) setTimer(report, 0);
      else report();
    });
    // The harness reports only its last error, and only when it completes, which a file that hangs never does.
    var allowsErrors = false;
    // Nor does it expose whether the file allows errors.
    ["setup", "promise_setup"].forEach(function (name) {
      var own = scope[name];
      if (!own) return;
      scope[name] = function (first, second) {
        var properties = second || first;
        if (properties && properties.allow_uncaught_exception) {
          allowsErrors = true;
          record("ignore-stderr");
        }
        return apply(own, this, arguments);
      };
    });
    // The harness turns this kind of error into the status PRECONDITION_FAILED.
    var Unsupported = scope.OptionalFeatureUnsupportedError;
    var recordError = function (error) {
      if (allowsErrors || (Unsupported && error instanceof Unsupported)) return;
      record("error\t" + quoted(error, 1000) + ":" + lineOf(error));
    };
    var onError = function (error) {
      recordError(error);
      listeners.error({ message: describe(error), error: error });
    };
    var hearsRejections = listenForErrors(onError, function (reason) {
      recordError(reason);
      listeners.unhandledrejection({ reason: reason });
    });
    if (!hearsRejections) record("check-stderr");
    stay();
    evaluate(plan.scripts, onError);
  }

  // The server fills in the templates of some scripts.
  function fetchScript(script) {
    return ownFetch(page.origin + script.served).then(function (response) {
      if (!response.ok) throw new Error("the server answers " + script.served + " with " + response.status);
      return response.text();
    }).then(function (text) { script.text = text; });
  }

  write("Flotilla:Subtests:" + mark);
  plan.ports.forEach(function (pair) { record("port\t" + pair[0] + "\t" + pair[1]); });
  var served = plan.scripts.filter(function (script) { return script.served; });
  if (plan.problem) finishHarness("ERROR", plan.problem);
  else if (served.length === 0) start();
  else Promise.resolve().then(function () { return Promise.all(served.map(fetchScript)); })
    .then(start, function (error) { finishHarness("ERROR", error); });
  if (host.loop) host.loop();
})
