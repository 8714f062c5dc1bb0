// test262 on Hermes, as far as its shell supports it. `print` is built in.
(function (global) {
  // Later versions define $262, in which case only the missing members are added.
  var $262 = global.$262 || {};
  $262.global = $262.global || global;
  $262.gc = $262.gc || global.gc;
  if (!$262.detachArrayBuffer && typeof HermesInternal === "object") {
    $262.detachArrayBuffer = HermesInternal.detachArrayBuffer;
  }
  // A test's own `var $262` exists before this runs, and cannot be redefined.
  var done = Reflect.defineProperty(global, "$262", { value: $262, writable: true, enumerable: false, configurable: true });
  if (!done) global.$262 = $262;
})(globalThis);
