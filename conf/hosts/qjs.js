// test262 on qjs --std: $262, as far as the `std` and `os` modules allow. `print` is built in.
(function (global) {
  var transfer = ArrayBuffer.prototype.transfer;
  var library = global.std;
  var define = function (name, value) {
    Object.defineProperty(global, name, { value: value, writable: true, enumerable: false, configurable: true });
  };
  define("$262", {
    global: global,
    gc: function () { library.gc(); },
    evalScript: function (code) { return library.evalScript(code); },
    // Detaching an already detached buffer is not an error.
    detachArrayBuffer: function (buffer) { if (!buffer.detached) transfer.call(buffer); },
    // QuickJS patches the harness of its checkout to call this; the patch's own fallback fails for large ranges.
    codePointRange: function (start, end) {
      var text = "";
      for (var point = start; point < end; point++) text += String.fromCodePoint(point);
      return text;
    },
  });
})(globalThis);
