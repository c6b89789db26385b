// Node loads this before each program of a test. It makes Jest and Vitest run one file at a time and print at
// once, and leaves other programs alone.
"use strict";

const { Console } = require("node:console");
const fs = require("node:fs");
const Module = require("node:module");
const path = require("node:path");
const process = require("node:process");

/**
 * Adds a flag, unless the user has chosen for themselves.
 * @param {string} flag
 * @param {RegExp} choices
 * @returns {void}
 */
function addFlag(flag, choices) {
  if (!process.argv.some((word) => choices.test(word))) process.argv.splice(2, 0, flag);
}

/**
 * Jest's consoles collect lines or frame them, and its reporter passes them on only now and then.
 * @returns {void}
 */
function unbufferJest() {
  const load = Module.prototype.require;
  /** @param {string} name */
  Module.prototype.require = function (name) {
    const loaded = load.call(this, name);
    if (name === "@jest/reporters") {
      Object.assign(loaded.DefaultReporter.prototype, { _wrapStdio() {}, __wrapStdio() {} });
    }
    if (name !== "@jest/console") return loaded;
    class LiveConsole extends Console {
      static write = loaded.BufferedConsole.write;
      constructor() {
        super(process.stdout, process.stderr);
      }
      getBuffer() {}
    }
    const consoles = ["BufferedConsole", "CustomConsole", "NullConsole"];
    return new Proxy(Object.create(loaded), {
      get: (_, field) => (consoles.includes(String(field)) ? LiveConsole : loaded[field]),
    });
  };
}

const main = process.argv[1] ?? "";
const program = fs.existsSync(main) ? fs.realpathSync(main) : "";

if (/\/jest(-cli)?\/bin\/jest\.js$/.test(program)) {
  addFlag("--runInBand=true", /^(-i$|-w|--run-?in-?band|--max-?workers)/i);
  unbufferJest();
} else if (program.includes("/jest-worker/")) {
  unbufferJest();
} else if (program.endsWith("/vitest/vitest.mjs")) {
  const { version } = JSON.parse(fs.readFileSync(path.join(program, "../package.json"), "utf8"));
  // Earlier versions refuse these flags.
  if (!/^(0\.|1\.[01]\.)/.test(version)) {
    addFlag("--disableConsoleIntercept=true", /^--disable-?console-?intercept/i);
    addFlag("--fileParallelism=false", /^--(no-)?file-?parallelism/i);
  }
  // On a terminal, its summary collects the lines between two redraws.
  process.stdout.isTTY = false;
}
