// Notes which line of the user's code has caused each write to a socket. `inquiry.rs` reads the notes.
/* global __dirname, __filename */
"use strict";

const { createHook, executionAsyncResource } = require("node:async_hooks");
const fs = require("node:fs");
const net = require("node:net");
const process = require("node:process");
const { fileURLToPath } = require("node:url");

const notes = fs.openSync(`${__dirname}/${process.pid}.notes`, "a");
/** @type {WeakMap<object, string>} */
const deferred = new WeakMap();

/**
 * The innermost own frame, among the callers and the functions that await them. The text of a stack is used, because
 * only that has passed through source maps.
 * @returns {string} empty if the origin is unknown
 */
function origin() {
  const limit = Error.stackTraceLimit;
  Error.stackTraceLimit = 100;
  const stack = String(new Error().stack);
  Error.stackTraceLimit = limit;
  for (const [, place, line] of stack.matchAll(/^ +at (?:async |.*? \()?((?:file:\/\/)?\/.*):(\d+):\d+\)?$/gm)) {
    const file = place.startsWith("file:") ? fileURLToPath(place) : place;
    if (file !== __filename && !file.includes("/node_modules/")) return `${file}:${line}`;
  }
  const isTimer = stack.includes("listOnTimeout") && !stack.includes("runNextTicks");
  // The code of `node -e` and of standard input is the user's, but has no file.
  return isTimer && !/\[(eval|stdin)/.test(stack) ? "library" : "";
}

// Some clients and pools send at the next turn of the event loop what they were asked to in this one.
createHook({
  init(_id, type, _trigger, resource) {
    if (type === "Immediate" || type === "TickObject") deferred.set(resource, origin());
  },
}).enable();

net.Socket.prototype.write = new Proxy(net.Socket.prototype.write, {
  apply(write, socket, values) {
    if (socket.localPort) {
      fs.writeSync(notes, `port ${socket.localPort}\t${origin() || deferred.get(executionAsyncResource()) || ""}\n`);
    }
    return Reflect.apply(write, socket, values);
  },
});
