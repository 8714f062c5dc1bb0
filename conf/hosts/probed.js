// test262 needs `print` and `$262`. Whatever the shell lacks is defined here, as far as plain JavaScript allows.
(function (global) {
  function define(name, value) {
    if (!Object.defineProperty) global[name] = value;
    else Object.defineProperty(global, name, { value: value, writable: true, enumerable: false, configurable: true });
  }
  if (typeof print !== "function") {
    // A test may replace these globals.
    var toText = String, own = console;
    define("print", function (text) { own.log(toText(text)); });
  }
  var transfer = typeof ArrayBuffer === "function" && ArrayBuffer.prototype.transfer;
  if (typeof $262 === "undefined") define("$262", {
    global: global,
    gc: global.gc,
    // Detaching an already detached buffer is not an error.
    detachArrayBuffer: transfer ? function (buffer) { if (!buffer.detached) transfer.call(buffer); } : undefined
  });
})(typeof globalThis === "object" ? globalThis : this || Function("return this")());
