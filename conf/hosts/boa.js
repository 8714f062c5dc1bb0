// test262 on Boa's shell, as far as it supports it.
(function (global) {
  var log = console.log.bind(console);
  var toText = String;
  var transfer = ArrayBuffer.prototype.transfer;
  var define = function (name, value) {
    Object.defineProperty(global, name, { value: value, writable: true, enumerable: false, configurable: true });
  };
  define("print", function (text) { log(toText(text)); });
  define("$262", {
    global: global,
    // Detaching an already detached buffer is not an error.
    detachArrayBuffer: transfer && function (buffer) { if (!buffer.detached) transfer.call(buffer); },
  });
})(globalThis);
