// The page on its web server: its links into the manual, and a download that fails.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { after, test } from "node:test";
import { address, native, open, stop } from "./harness.js";
import { FIXED, linkTo, press, sees, status, text } from "./visitor.js";

/** @import { TestContext } from "node:test" */

after(stop);

const ROOT = new URL("../../../../", import.meta.url);

/**
 * Runs the tutorial's web server on a free port, and returns the address that the tutorial names.
 * @param {TestContext} context
 */
async function serveAsInTutorial(context) {
  const tutorial = await readFile(new URL("docs/tutorial.md", ROOT), "utf8");
  const section = tutorial.slice(tutorial.indexOf("## The playground"));
  const [, options = ""] = /^python3 (-m http\.server .*) 8000$/m.exec(section) ?? assert.fail("no server");
  const [, path] = /localhost:8000([\w/.]*)/.exec(section) ?? assert.fail("no address");
  const server = spawn("python3", ["-u", ...options.split(" "), "0"], { cwd: ROOT, stdio: ["ignore", "pipe", "ignore"] });
  context.after(() => server.kill());
  const [greeting] = await once(server.stdout, "data");
  const [, port] = /port (\d+)/.exec(String(greeting)) ?? assert.fail(String(greeting));
  return `http://127.0.0.1:${port}${path}`;
}

test("served as the tutorial says, every link leads to its place in the manual", async (context) => {
  const page = await open(context, await serveAsInTutorial(context));
  await page.waitForSelector("#lead a");
  await press(page, "Diagnose a log");
  await press(page, "Example");
  await page.waitForSelector("#log-findings a");
  const shown = await page.$$eval("a:not([download])", (/** @type {HTMLAnchorElement[]} */ links) =>
    links.map(({ href }) => href),
  );

  /** @type {{failure: string, found_by: string[]}[]} */
  const failures = JSON.parse((await native(["explain", "--json"], {})).output).failures;
  const ids = failures
    .filter(({ found_by }) => found_by.some((command) => ["check", "sim", "diagnose"].includes(command)))
    .map(({ failure }) => failure);
  /** @type {string[]} The links to all failures that the page can show. */
  const possible = await page.evaluate(
    `import("./failure.js").then(({ linkTo }) => ${JSON.stringify(ids)}.map((id) => linkTo(id).href))`,
  );
  assert.ok(possible.length > 20);

  for (const link of new Set([...shown, ...possible])) {
    const response = await fetch(link);
    assert.equal(response.status, 200, link);
    const html = await response.text();
    assert.ok(!html.includes("<title>Leasehold playground"), `${link} is the playground itself`);
    const anchor = new URL(link).hash.slice(1);
    if (anchor) assert.ok(html.includes(`id="${anchor}"`), `${link} has no such place`);
  }
});

/**
 * Opens the page while one of its files cannot be downloaded, waits for the message, and ends the outage.
 * @param {TestContext} context
 * @param {string} file
 */
async function openDuringOutage(context, file, url = address) {
  const page = await open(context, "about:blank");
  await page.route(`**/${file}`, (route) => route.abort());
  await page.goto(url);
  await sees(page, "[role=alert]", "cannot run");
  await page.unrouteAll();
  return page;
}

test("after a failed download, Check tries again and the page recovers", async (context) => {
  for (const file of ["*.wasm", "worker.js"]) {
    const page = await openDuringOutage(context, file);
    await page.fill("#description", FIXED);
    await press(page, "Check");
    assert.equal(await status(page), "passes");
    await page.waitForSelector('#library option[value="rslock"]', { state: "attached" });
    assert.equal(await page.locator("[role=alert]:visible").count(), 0);
  }
});

test("after a failed download, Try again opens the steps of a link", async (context) => {
  const example = await open(context);
  await example.waitForSelector("#trace");
  const shared = {
    description: await example.inputValue("#description"),
    trace: await text(example, "#trace-text"),
    step: 4,
  };
  const page = await openDuringOutage(context, "*.wasm", linkTo(shared));
  await press(page, "Try again");
  await sees(page, "#current", "Step 4 of 11");
  assert.equal(await status(page), "fails");
  assert.equal(await page.locator("[role=alert]:visible").count(), 0);
});
