// test262 on Rhino: see INTERPRETING.md, "Host-Defined Functions". Each test gets a new global object, cold or warm.
var context = org.mozilla.javascript.Context.getCurrentContext();
// The shell's default reporter would print a syntax error, then throw one without its message.
context.setErrorReporter(new org.mozilla.javascript.ErrorReporter({
  warning() {},
  error(message, file, line) { throw new SyntaxError(message + " (" + file + ":" + line + ")"); },
  runtimeError: (message, file, line, text, column) =>
    new org.mozilla.javascript.EvaluatorException(message, file, line, text, column),
}));

// Returns the $262 of a new realm. Its functions are created in that realm, so that a test cannot reach this one.
function createRealm() {
  var global = context.initSafeStandardObjects();
  var install = context.evaluateString(global, "(" + function (print, evalScript, createRealm, gc) {
    var define = (name, value) => Object.defineProperty(this, name, { value: value, writable: true, configurable: true });
    define("print", (text) => { print(String(text)); });
    define("$262", {
      global: this,
      evalScript: (source) => evalScript(source),
      createRealm: () => createRealm(),
      gc: () => { gc(); },
    });
    return $262;
  } + ")", "prelude", 1, null);
  var evalScript = (source) => context.evaluateString(global, source, "evalScript", 1, null);
  return install.call(global, print, evalScript, createRealm, gc);
}

var harnesses = new Map();

// Runs a test. Returns its exit code.
function run(path, harness, test) {
  var global = createRealm().global;
  var phase = "runtime";
  try {
    if (!harnesses.has(harness)) harnesses.set(harness, context.compileString(harness, "harness", 1, null));
    execute(harnesses.get(harness), global);
    phase = "parse";
    var script = context.compileString(test, path, 1, null);
    phase = "runtime";
    execute(script, global);
    return 0;
  } catch (error) {
    report(phase, error);
    return 1;
  }
}

// Runs a script and its promise jobs. A failed script's jobs run too, or they would remain queued for the next test.
function execute(script, global) {
  try {
    EXEC.invoke(script, context, global);
  } finally {
    context.processMicrotasks();
  }
}

// To JavaScript, a compiled script is a function without its Java methods.
var EXEC = java.lang.Class.forName("org.mozilla.javascript.Script")
  .getMethod("exec", org.mozilla.javascript.Context, org.mozilla.javascript.Scriptable);

// The host's pattern reads this line.
function report(phase, error) {
  var text = typeof error;
  try {
    text = error.constructor.name + ": " + (error.message || error);
  } catch (ignored) {}
  java.lang.System.err.println("Test262:Uncaught:" + phase + ":" + text);
}

// --warm: runs the tests that arrive on standard input.
function serve() {
  var input = new java.io.BufferedReader(new java.io.InputStreamReader(java.lang.System["in"], "UTF-8"));
  for (var line; (line = input.readLine()) !== null; ) {
    var request = /^(\d+) (.*)/.exec(line);
    var exitCode = run.apply(null, eval(readFile(request[2], "UTF-8")));
    print("Flotilla:Done:" + request[1] + ":" + exitCode);
  }
}
