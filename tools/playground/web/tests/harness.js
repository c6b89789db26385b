// Serves the built playground, opens it in Chromium, and runs the native program for comparison.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { extname, join } from "node:path";
import { chromium } from "playwright-core";

/** @param {string} name */
function variable(name) {
  return process.env[name] ?? assert.fail(`${name} is not set; run .ci/playground`);
}

const site = variable("SITE");
const program = variable("LEASEHOLD");

/** @type {Record<string, string>} */
const TYPES = { ".html": "text/html", ".js": "text/javascript", ".css": "text/css" };

/** @type {string[]} The method and URL of every request, also of workers. */
export const requests = [];

// Below a path, so that an absolute URL in the page would fail.
const server = createServer(async (request, response) => {
  requests.push(`${request.method} ${request.url}`);
  const name = /^\/site\/playground\/([\w.-]+)$/.exec(request.url ?? "")?.[1];
  const body = name && (await readFile(join(site, name)).catch(() => undefined));
  if (!name || !body) return response.writeHead(404).end();
  return response.writeHead(200, { "content-type": TYPES[extname(name)] ?? "text/plain" }).end(body);
}).listen(0, "127.0.0.1");
await once(server, "listening");
const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());

export const address = `http://127.0.0.1:${port}/site/playground/index.html`;

const browser = await chromium.launch({ executablePath: variable("CHROMIUM") });
const scratch = await mkdtemp(join(tmpdir(), "playground-"));

export async function stop() {
  await browser.close();
  server.close();
  await rm(scratch, { recursive: true });
}

/**
 * Opens a page for one test. An exception in it, or a request to another origin, fails the test.
 * @param {import("node:test").TestContext} test
 */
export async function open(test, url = address, width = 1400) {
  const page = await browser.newPage({ viewport: { width, height: 900 } });
  page.setDefaultTimeout(60_000);
  /** @type {string[]} */
  const problems = [];
  page.on("pageerror", (error) => problems.push(error.message));
  const { origin } = new URL(url.startsWith("http") ? url : address);
  page.on("request", (request) => {
    const isOwn = new URL(request.url()).origin === origin;
    if (!isOwn && !request.url().startsWith("data:")) problems.push(request.url());
  });
  test.after(async () => {
    await page.context().close();
    assert.deepEqual(problems, []);
  });
  await page.goto(url);
  return page;
}

/**
 * Runs the native program in a directory with these files. Exit code 1 is a verdict.
 * @param {string[]} args
 * @param {Record<string, string>} files
 * @returns {Promise<{output: string, read: (name: string) => Promise<string>}>}
 */
export async function native(args, files) {
  const cwd = await mkdtemp(join(scratch, "run-"));
  for (const [name, text] of Object.entries(files)) await writeFile(join(cwd, name), text);
  const output = await new Promise((resolve, reject) => {
    execFile(program, args, { cwd }, (error, stdout) =>
      error && error.code !== 1 ? reject(error) : resolve(stdout),
    );
  });
  return { output, read: (name) => readFile(join(cwd, name), "utf8") };
}
