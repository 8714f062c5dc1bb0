// Stands in for WPT's testharness.js, with the callbacks and the listeners that the driver relies on.
(function (scope) {
  var onResult = [], onCompletion = [], harness = { status: 0, message: null };
  var queue = Promise.resolve(), pending = 1, then = Function.prototype.call.bind(Promise.prototype.then);
  function report(name, error) {
    var result = { name: name ?? scope.META_TITLE, status: error ? 1 : 0, message: error ? error.message : null };
    for (var i = 0; i < onResult.length; i++) onResult[i](result);
  }
  function release() {
    if (--pending === 0) onCompletion[0]([], harness);
  }
  scope.setup = () => {};
  scope.add_result_callback = (callback) => onResult.push(callback);
  scope.add_completion_callback = (callback) => onCompletion.push(callback);
  scope.assert_equals = (found, wanted) => {
    if (found !== wanted) throw new Error(`expected ${wanted} but got ${found}`);
  };
  scope.test = (body, name) => {
    try { body(); } catch (error) { return report(name, error); }
    report(name);
  };
  scope.promise_test = (body, name) => {
    pending++;
    queue = then(then(then(queue, body), () => report(name), (error) => report(name, error)), release);
  };
  addEventListener("error", (event) => Object.assign(harness, { status: 1, message: event.message }));
  addEventListener("unhandledrejection", (event) => Object.assign(harness, { status: 1, message: String(event.reason) }));
  then(queue, release);
})(globalThis);
