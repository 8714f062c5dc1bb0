// Stands in for WPT's testharness.js, with the callbacks and the listeners that the driver relies on.
(function (scope) {
  var onState = [], onResult = [], onCompletion = [], harness = { status: 0, message: null };
  var queue = Promise.resolve(), pending = 1, count = 0, then = Function.prototype.call.bind(Promise.prototype.then);
  function notify(callbacks, test, status) {
    test.status = status;
    for (var i = 0; i < callbacks.length; i++) callbacks[i](test);
    return test;
  }
  var create = (name) => notify(onState, { name: name ?? scope.META_TITLE, index: ++count }, 3);
  function run(test, body) {
    notify(onState, test, 2);
    return body();
  }
  function report(test, error) {
    test.message = error ? error.message : null;
    test.stack = error ? error.stack : null;
    notify(onResult, test, error ? 1 : 0);
  }
  function release() {
    if (--pending === 0) onCompletion[0]([], harness);
  }
  scope.setup = () => {};
  scope.add_test_state_callback = (callback) => onState.push(callback);
  scope.add_result_callback = (callback) => onResult.push(callback);
  scope.add_completion_callback = (callback) => onCompletion.push(callback);
  scope.assert_equals = (found, wanted) => {
    if (found !== wanted) throw new Error(`expected ${wanted} but got ${found}`);
  };
  scope.test = (body, name) => {
    var test = create(name);
    try { run(test, body); } catch (error) { return report(test, error); }
    report(test);
  };
  scope.promise_test = (body, name) => {
    var test = create(name);
    pending++;
    queue = then(then(then(queue, () => run(test, body)), () => report(test), (error) => report(test, error)), release);
  };
  addEventListener("error", (event) => Object.assign(harness, { status: 1, message: event.message }));
  addEventListener("unhandledrejection", (event) => Object.assign(harness, { status: 1, message: String(event.reason) }));
  then(queue, release);
})(globalThis);
