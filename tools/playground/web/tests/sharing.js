// A link has the text in the editor, and its receiver sees the verdict of that text.

import assert from "node:assert/strict";
import { readdir, readFile } from "node:fs/promises";
import { after, test } from "node:test";
import { decode } from "../src/link.js";
import { address, open, stop } from "./harness.js";
import { BUGGY, FIXED, linkTo, openWith, press, sees, sharedLink, status, text } from "./visitor.js";

after(stop);

const RELEASED = new URL("../../../../cli/tests/released/", import.meta.url);

test("after the last fix, a link has the fixed text and passes", async (context) => {
  const page = await open(context);
  while ((await status(page)) !== "passes") await press(page, "Apply the fix");
  const other = await open(context, await sharedLink(page));
  await other.waitForSelector('#library option[value="rslock"]', { state: "attached" });
  assert.equal(await other.inputValue("#description"), await page.inputValue("#description"));
  assert.equal(await status(other), "passes");
  assert.ok(await other.isHidden("#trace"));
});

test("a passing or unchecked description can be shared, and an edit removes the link", async (context) => {
  const page = await openWith(context, FIXED);
  await press(page, "Check");
  assert.equal(await status(page), "passes");
  const passing = await open(context, await sharedLink(page));
  assert.equal(await status(passing), "passes");

  await page.fill("#description", BUGGY);
  assert.ok(await page.isHidden("#link"));
  const unchecked = await open(context, await sharedLink(page));
  assert.equal(await status(unchecked), "fails");
  assert.equal(await unchecked.inputValue("#description"), BUGGY);
});

test("a link repeats the sender's seeds", async (context) => {
  const page = await openWith(context, BUGGY);
  await page.fill("#first-seed", "7");
  await page.fill("#seeds", "50");
  await press(page, "Simulate");
  await status(page);
  // The verdict still belongs to 50 seeds.
  await page.fill("#seeds", "60");
  await page.waitForSelector("#trace");
  const other = await open(context, await sharedLink(page));
  await sees(other, "#coverage", "Digest");
  assert.equal(await text(other, "#coverage"), await text(page, "#coverage"));
});

test("the steps of a warning stay a warning in a link, and when they are continued", async (context) => {
  const page = await openWith(context, FIXED);
  await press(page, "Check");
  await status(page);
  await page.locator("#findings li:has(.warning)").getByText("Show the steps").first().click();
  await sees(page, "#lead .severity", /^warning/);

  const other = await open(context, await sharedLink(page));
  await other.waitForSelector("#trace");
  assert.doesNotMatch(await text(other, "#lead .severity"), /^error/);
  assert.equal(await status(other), "passes");
  assert.equal(await text(other, "#lead"), await text(page, "#lead"));

  await other.click("#branch summary");
  await other.locator("#choices button").first().click();
  await sees(other, "#trace-title", "Your own trace");
  assert.match(await text(other, "#lead .severity"), /^warning/);
});

test("the steps of another description get no severity and no fix", async (context) => {
  const page = await open(context);
  await page.waitForSelector("#trace");
  await page.goto(linkTo({ description: FIXED, trace: await text(page, "#trace-text"), step: 11 }));
  await sees(page, "#trace-title", "Shared trace");
  assert.match(await text(page, "#lead .severity"), /^failure · renewal_after_own_release/);
  assert.equal(await status(page), "passes");
  assert.match(await text(page, "#lead"), /The search of this description has not found this/);
  assert.equal(await page.getByText("Apply the fix").count(), 0);
});

test("the link of each release opens with its description, at its step", async (context) => {
  const files = await readdir(RELEASED, { recursive: true });
  const links = files.filter((file) => file.endsWith("playground-link.txt"));
  assert.ok(links.length >= 4);
  for (const file of links) {
    const fragment = (await readFile(new URL(file, RELEASED), "utf8")).trim();
    const { description, step } = await decode(fragment);
    const page = await open(context, address + fragment);
    await sees(page, "#current", `Step ${step} of`);
    assert.equal(await page.inputValue("#description"), description);
    assert.equal(await text(page, "#problem"), "");
    // Ends the search that the link has started.
    await page.close();
  }
});
