// What a visitor does on the page, and two descriptions to do it with.

import { deflateSync } from "node:zlib";
import { address, open } from "./harness.js";

/** @import { Page } from "playwright-core" */
/** @import { Requests, Results } from "../src/types.js" */

export const FIXED = `library = "go-redsync"
ttl = "8s"
renew_every = "2s"
[lifecycle]
stop = ["cancel", "join", "release"]
work_ends = "at_expiry"
[options]
tries = 1
`;
export const BUGGY = FIXED.replace('"join", ', "").replace("at_expiry", "never").replace("tries = 1", "");

/** @type {(page: Page, name: string) => Promise<void>} */
export const press = (page, name) => page.getByRole("button", { name, exact: true }).first().click();
/** @type {(page: Page, selector: string) => Promise<string>} */
export const text = async (page, selector) => (await page.textContent(selector)) ?? "";
/** @type {(page: Page, selector: string, hasText: string | RegExp) => Promise<void>} */
export const sees = (page, selector, hasText) => page.locator(selector, { hasText }).first().waitFor();
/** @type {(shared: unknown, version?: number) => string} */
export const linkTo = (shared, version = 1) =>
  `${address}#${version}.${deflateSync(JSON.stringify(shared)).toString("base64url")}`;

/**
 * Waits for the end of a search, and returns its status.
 * @param {Page} page
 */
export function status(page, id = "verdict") {
  const ended = `#${id}[data-status]:not([data-status^="running"], [data-status="none"])`;
  return page.locator(ended).getAttribute("data-status");
}

/**
 * Opens the page, and replaces the description.
 * @param {import("node:test").TestContext} context
 * @param {string} description
 */
export async function openWith(context, description) {
  const page = await open(context);
  await page.fill("#description", description);
  await page.waitForSelector('#library option[value="rslock"]', { state: "attached" });
  return page;
}

/**
 * Sends a request to the page's engine.
 * @template {keyof Requests} Kind
 * @param {Page} page
 * @param {Kind} kind
 * @param {Requests[Kind]} body
 * @returns {Promise<Results[Kind]>}
 */
export function ask(page, kind, body) {
  const engine = `import("./engine.js").then(({ Engine }) => (globalThis.engine ??= new Engine()))`;
  return page.evaluate(`${engine}.then((it) => it.ask(...${JSON.stringify([kind, body])}))`);
}

/**
 * Presses "Share as link", and returns the link.
 * @param {Page} page
 */
export async function sharedLink(page) {
  await press(page, "Share as link");
  await page.waitForSelector("#link");
  return page.inputValue("#link");
}
