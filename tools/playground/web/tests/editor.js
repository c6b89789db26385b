// The visitor's text is never lost, has no other text's verdict beside it, and shows the line of an error.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { address, open, stop } from "./harness.js";
import { BUGGY, FIXED, linkTo, openWith, press, sees, status } from "./visitor.js";

/** @import { Page } from "playwright-core" */

after(stop);

const OWN = `# My own lock.\n${BUGGY}`;
const LOG = '1700000000.000000 [0 10.0.0.1:1] "SET" "lock:a" "0123456789abcdef" "NX" "PX" "900"\n';

/** @type {(page: Page) => Promise<string>} */
const description = (page) => page.inputValue("#description");

/**
 * The log of each server, and then the keys.
 * @param {Page} page
 */
async function logInput(page) {
  const fields = await page.locator("#logs textarea, #keys").all();
  return Promise.all(fields.map((field) => field.inputValue()));
}

/**
 * Waits until the page has started, and asserts that it shows no result.
 * @param {Page} page
 */
async function assertNoResult(page) {
  await page.waitForSelector('#library option[value="rslock"]', { state: "attached" });
  assert.equal(await page.getAttribute("#verdict", "data-status"), "none");
  assert.equal(await page.locator("#trace:visible, #link:visible, #findings li, #coverage li").count(), 0);
  assert.equal(await page.getByText("Apply the fix").count(), 0);
}

test("after a visit to another page, the description is there without the example's verdict", async (context) => {
  const page = await openWith(context, OWN);
  await page.route("**/description.html", (route) => route.fulfill({ contentType: "text/html", body: "Fields" }));
  await page.getByRole("link", { name: "All fields" }).click();
  await page.waitForURL(/description\.html/);
  await page.goBack();
  await assertNoResult(page);
  assert.equal(await description(page), OWN);
  assert.equal(await page.inputValue("#library"), "");
});

test("a reload keeps the description, the logs, the keys and the panel", async (context) => {
  const page = await openWith(context, OWN);
  await press(page, "Diagnose a log");
  await press(page, "Add a server");
  await page.locator("#logs textarea").first().fill(LOG);
  await page.locator("#logs textarea").last().fill("second");
  await page.fill("#keys", "lock:*");
  await page.reload();
  assert.deepEqual(await logInput(page), [LOG, "second", "lock:*"]);
  assert.equal(await description(page), OWN);
  assert.ok(await page.isVisible("#keys"));
});

test("a reload keeps the edits of a link's description", async (context) => {
  const page = await open(context, linkTo({ description: FIXED }, 2));
  await status(page);
  await page.fill("#description", OWN);
  assert.equal(page.url(), address);
  await page.reload();
  await assertNoResult(page);
  assert.equal(await description(page), OWN);
});

test("a library can be undone, also after a look at others and a reload", async (context) => {
  const page = await openWith(context, OWN);
  await page.selectOption("#library", "rslock");
  await page.selectOption("#library", "leasehold");
  const edited = `# Edited.\n${await description(page)}`;
  await page.fill("#description", edited);
  await page.reload();
  await press(page, "Previous text");
  assert.equal(await description(page), OWN);

  // A replacement in the middle of the drafts keeps the later ones.
  await page.selectOption("#library", "rslock");
  await press(page, "Next text");
  assert.equal(await description(page), edited);
});

test("a fix can be undone, and its verdict goes with it", async (context) => {
  const page = await openWith(context, OWN);
  await press(page, "Check");
  await status(page);
  await press(page, "Apply the fix");
  assert.equal(await status(page), "improved");
  await press(page, "Previous text");
  assert.equal(await description(page), OWN);
  await assertNoResult(page);
});

test("a link can be undone, and a broken one replaces nothing", async (context) => {
  const page = await openWith(context, OWN);
  await page.goto(`${address}#1.broken`);
  await sees(page, "#problem", "damaged");
  assert.equal(await description(page), OWN);

  await page.goto(address);
  await page.goto(linkTo({ description: FIXED }, 2));
  assert.equal(await status(page), "passes");
  await page.goBack();
  await sees(page, "#verdict", "Not checked");
  assert.equal(await description(page), OWN);

  await page.goto("about:blank");
  await page.goto(linkTo({ description: FIXED }, 2));
  await status(page);
  await press(page, "Previous text");
  assert.equal(await description(page), OWN);
  await assertNoResult(page);
});

test("the example of a log can be undone", async (context) => {
  const page = await open(context);
  await press(page, "Diagnose a log");
  await press(page, "Add a server");
  await page.locator("#logs textarea").first().fill(LOG);
  await page.locator("#logs textarea").last().fill("second");
  await page.fill("#keys", "lock:*");
  await press(page, "Example");
  assert.equal(await status(page, "log-verdict"), "fails");
  await press(page, "Previous text");
  assert.deepEqual(await logInput(page), [LOG, "second", "lock:*"]);
  assert.equal(await page.getAttribute("#log-verdict", "data-status"), "none");
  assert.equal(await page.locator("#log-findings li, #timeline:visible").count(), 0);
});

test("a text that the browser cannot store gets a warning, and a question before a reload", async (context) => {
  const page = await open(context);
  await page.evaluate(() => {
    Storage.prototype.setItem = () => {
      throw new DOMException("full", "QuotaExceededError");
    };
  });
  await page.locator("#description").click();
  await page.fill("#description", OWN);
  await sees(page, "#drafts", "a reload will lose it");
  const question = page.waitForEvent("dialog");
  await page.evaluate(() => void setTimeout(() => location.reload()));
  await (await question).dismiss();
  assert.equal(await description(page), OWN);
});

test("a page that Back revives takes the text of a later visit", async (context) => {
  const page = await openWith(context, OWN);
  const later = await page.evaluate(() => ({ ...sessionStorage }));
  await page.fill("#description", FIXED);
  const loaded = page.waitForEvent("load");
  // Playwright turns Chromium's back/forward cache off, so the test stages what that cache does.
  await page.evaluate((saved) => {
    Object.assign(sessionStorage, saved);
    setTimeout(() => dispatchEvent(new PageTransitionEvent("pageshow", { persisted: true })));
  }, later);
  await loaded;
  assert.equal(await description(page), OWN);
});

/**
 * Asserts that a line of a field is in the window, and that its number stands beside it.
 * @param {Page} page
 * @param {string} selector
 * @param {number} line
 */
async function assertLineIsShown(page, selector, line) {
  const field = page.locator(selector);
  const lineTop = await field.evaluate((node, above) => {
    const { lineHeight, paddingTop } = getComputedStyle(node);
    const textTop = node.getBoundingClientRect().top + node.clientTop + parseFloat(paddingTop);
    return textTop + above * parseFloat(lineHeight) - node.scrollTop;
  }, line - 1);
  const box = (await field.boundingBox()) ?? assert.fail("the field is hidden");
  assert.ok(lineTop >= Math.max(box.y, 0), `line ${line} is above the view`);
  assert.ok(lineTop + 19 <= Math.min(box.y + box.height, 900), `line ${line} is below the view`);

  const numbers = field.locator("..").locator(".line-numbers", { hasText: String(line) });
  const numberTop = await numbers.evaluate((node, number) => {
    const digits = /** @type {Text} */ (node.firstChild);
    const range = new Range();
    range.setStart(digits, digits.data.indexOf(number));
    range.setEnd(digits, range.startOffset + number.length);
    return range.getBoundingClientRect().top;
  }, String(line));
  assert.ok(Math.abs(numberTop - lineTop) < 5, `the number is at ${numberTop}, and its line at ${lineTop}`);
}

test("an error in a long description is scrolled into view, beside its line number", async (context) => {
  const comments = "# A comment.\n".repeat(50);
  for (const width of [1400, 390]) {
    const page = await open(context, address, width);
    await page.fill("#description", `${comments}nodes = 7\n${comments}${FIXED}`);
    await press(page, "Check");
    await sees(page, "#verdict", "line 51");
    await assertLineIsShown(page, "#description", 51);
  }
});

test("an error in a long log is scrolled into view, beside its line number", async (context) => {
  const page = await open(context);
  await press(page, "Diagnose a log");
  const newerRecording = "# leasehold recording 99\n";
  await page.fill("#logs textarea", LOG.repeat(150) + newerRecording + LOG.repeat(150));
  await press(page, "Diagnose");
  await sees(page, "#log-verdict", "line 151");
  await assertLineIsShown(page, "#logs textarea", 151);
});
