// Uses the page as a visitor does, and compares its results with those of the native program.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { address, native, open, requests, stop } from "./harness.js";
import { ask, BUGGY, FIXED, linkTo, openWith, press, sees, sharedLink, status, text } from "./visitor.js";

/** @import { Outcome } from "../src/types.js" */

after(stop);

const LARGE = `faults = ["pause", "crash"]\n${FIXED}`;
const MARKUP = "<img src=x onerror=alert(1)></text><script>alert(2)</script>";

/**
 * Asserts that the program has the same verdict and findings, and saves the same traces.
 * @param {Outcome} outcome
 * @param {any} expected Its JSON for one file.
 * @param {(name: string) => Promise<string>} read
 */
async function assertSame(outcome, expected, read) {
  assert.equal(outcome.lock, expected.lock);
  assert.equal(outcome.status === "passes", expected.passed);
  assert.equal(outcome.truncated, expected.truncated);
  assert.deepEqual(outcome.unchecked, expected.unchecked);
  assert.deepEqual(outcome.cautions, [expected.assumption ?? [], expected.cautions].flat());
  assert.equal(outcome.findings.length, expected.findings.length);
  for (const [index, finding] of outcome.findings.entries()) {
    const theirs = expected.findings[index];
    const fields = ["failure", "severity", "possible_only", "sentence", "remedy"];
    for (const field of /** @type {(keyof typeof finding)[]} */ (fields)) {
      assert.equal(finding[field], theirs[field]);
    }
    if (["error", "warning"].includes(finding.severity)) {
      assert.equal(finding.trace, await read(theirs.trace_file));
    }
  }
}

/**
 * The page recognises the steps of a finding by their text, also after they have been in a link.
 * @param {import("playwright-core").Page} page
 * @param {Outcome} outcome
 */
async function assertReplaysToSameText(page, { findings }) {
  for (const { trace } of findings) {
    if (trace === null) continue;
    const { bare } = await ask(page, "view", { trace });
    assert.equal((await ask(page, "view", { trace: bare })).text, trace);
  }
}

/** The trace of #158, from the program. */
const bug = await native(["check", "lock.toml", "--json", "--save", "out"], { "lock.toml": BUGGY });
const bugFinding = JSON.parse(bug.output).files[0].findings[0];
const bugTrace = await bug.read(bugFinding.trace_file);
const bugLink = linkTo({ description: BUGGY, trace: bugTrace, step: 11 });

test("shows the failing step on its first screen, without the engine", async (context) => {
  for (const width of [1400, 390]) {
    const page = await open(context, "about:blank", width);
    await page.route("**/*.wasm", () => {});
    await page.goto(address);
    await sees(page, "#current", /Step 11 of 11.*lock already taken.*This is the failure/);
    assert.equal(await text(page, "#lead h2"), bugFinding.sentence);
    assert.equal(await text(page, "#trace-text"), bugTrace);
    await page.evaluate(`document.getElementById("diagram").decode()`);
    const [step, frame] = await Promise.all(["#cursor", "#viewport"].map((id) => page.locator(id).boundingBox()));
    assert.ok(step && frame && step.y >= frame.y);
    assert.ok(step.y + step.height <= Math.min(frame.y + frame.height, 844));
    assert.ok((await page.locator("#legend li").count()) > 3);
  }
});

test("each fix shows what changed and what remains, and only all three pass", async (context) => {
  const page = await open(context);
  assert.equal(await status(page), "fails");

  await press(page, "Apply the fix");
  assert.equal(await status(page), "improved");
  assert.match(await text(page, "#verdict"), /2 others remain. They were there before/);
  assert.ok((await text(page, "#repaired")).startsWith(`Fixed: ${bugFinding.sentence}`));
  const marked = await page.$eval(
    "#description.changed",
    (/** @type {HTMLTextAreaElement} */ { value, style }) =>
      value.split("\n")[Number(style.getPropertyValue("--line-number")) - 1],
  );
  assert.equal(marked, 'stop = ["cancel", "join", "release"]');
  assert.equal(await text(page, "#repaired ins"), marked);
  await sees(page, "#lead", "two_holders");

  await press(page, "Apply the fix");
  assert.equal(await status(page), "improved");
  await sees(page, "#lead", "works_after_expiry");
  await press(page, "Apply the fix");
  assert.equal(await status(page), "passes");
  assert.ok(await page.isHidden("#trace"));

  await page.locator("#description").press("x");
  assert.equal(await page.getAttribute("#verdict", "data-status"), "none");
  assert.equal(await text(page, "#findings"), "");
  assert.equal(await page.locator("#trace:visible, #repaired *, .changed").count(), 0);
});

test("the checker's verdicts, states and traces equal the native ones", async (context) => {
  const page = await openWith(context, "");
  const libraries = await ask(page, "libraries", {});
  await page.selectOption("#library", "rslock");
  assert.equal(await page.inputValue("#description"), new Map(libraries).get("rslock"));
  const descriptions = [
    ...libraries.map(([, description]) => description),
    'library = "leasehold"\nnodes = 1\nttl = "8s"\nfaults = ["amnesia", "failover"]',
    ...[2, 4, 5].map((n) => `library = "rslock"\nnodes = ${n}\nttl = "8s"\nrenew_every = "never"`),
  ];
  for (const description of descriptions) {
    const [outcome, { output, read }] = await Promise.all([
      ask(page, "check", { description, max_states: 1_000_000 }),
      native(["check", "lock.toml", "--json", "--save", "out"], { "lock.toml": description }),
    ]);
    const expected = JSON.parse(output).files[0];
    await assertSame(outcome, expected, read);
    await assertReplaysToSameText(page, outcome);
    /** @type {(it: Outcome["searches"][number]) => unknown} */
    const brief = ({ name, states, truncated }) => [name, states, truncated];
    assert.deepEqual(outcome.searches.map(brief), expected.searches.map(brief));
  }
  const view = await ask(page, "view", { trace: bugTrace });
  assert.equal(view.picture, await bug.read(bugFinding.picture_file));
});

test("the simulator's verdicts, digests and traces equal the native ones", async (context) => {
  const page = await openWith(context, BUGGY);
  for (const description of [BUGGY, 'library = "leasehold"\nttl = "8s"\nfaults = ["reset"]']) {
    const args = ["sim", "lock.toml", "--seeds", "0..300", "--json", "--save", "out"];
    const [outcome, { output, read }] = await Promise.all([
      ask(page, "simulate", { description, from: 0, to: 300 }),
      native(args, { "lock.toml": description }),
    ]);
    await assertSame(outcome, JSON.parse(output), read);
    await assertReplaysToSameText(page, outcome);
    assert.equal(outcome.digest, JSON.parse(output).digest_hex);
  }
  await page.fill("#seeds", "300");
  await press(page, "Simulate");
  assert.equal(await status(page), "fails");
  await sees(page, "#current", "This is the failure");
  await press(page, "Start");
  await page.click("#branch summary");
  await page.locator('#choices button[value^="advance"]').last().click();
  await sees(page, "#trace-title", "Your own trace");
});

test("a cancelled, truncated, vacuous or impossible search is no pass", async (context) => {
  const page = await openWith(context, LARGE);
  await page.fill("#seeds", "1000000000");
  await press(page, "Simulate");
  await sees(page, "#progress-text", /\d seeds/);
  await press(page, "Cancel");
  assert.equal(await status(page), "incomplete");
  assert.match(await text(page, "#verdict"), /No verdict.*cancelled/);

  // In the page, so that the search cannot end between its progress and the click.
  await page.evaluate(() => {
    const progress = /** @type {HTMLElement} */ (document.getElementById("progress-text"));
    const observer = new MutationObserver(() => {
      if (!progress.textContent?.includes("states")) return;
      observer.disconnect();
      document.getElementById("cancel")?.click();
    });
    observer.observe(progress, { childList: true });
  });
  await press(page, "Check");
  assert.equal(await status(page), "incomplete");
  assert.match(await text(page, "#verdict"), /cancelled/);

  // This lock passes, and its largest search has about 700,000 states.
  await page.fill("#description", `${LARGE}set_nx_on_extend = true\n`);
  await page.selectOption("#limit", "100000");
  await press(page, "Check");
  assert.equal(await status(page), "incomplete");
  assert.match(await text(page, "#coverage"), /TRUNCATED/);
  assert.match(await text(page, "#verdict"), /“States per search”.*leasehold check lock\.toml/);

  await page.fill("#seeds", "1");
  await press(page, "Simulate");
  assert.equal(await status(page), "not_checked");

  await page.fill("#description", `nodes = 7\n${FIXED}`);
  await press(page, "Check");
  assert.equal(await status(page), "error");
  assert.match(await text(page, "#verdict"), /line 1: nodes: 7 exceeds/);
});

test("a trace continues with other steps and faults, and the program replays it", async (context) => {
  const page = await open(context, bugLink);
  await sees(page, "#current", "Step 11 of 11");
  await sees(page, "#lead", /renewal_after_own_release.*What to change/);
  for (let step = 11; step > 8; step--) await press(page, "Back");
  await page.click("#branch summary");
  // The renewal arrives before the release.
  await page.click('#choices button[value="run c0 n0 #0"]');
  await sees(page, "#current", /Step 9 of 9: n0 runs extend/);
  // The trace has no budget for this fault.
  await page.click('#choices button[value="amnesia n0"]');
  await sees(page, "#current", "Step 10 of 10");
  await sees(page, "#state", "n0 is down");
  const trace = await text(page, "#trace-text");
  assert.doesNotMatch(trace, /^breaks renewal_after_own_release/m);
  const { output } = await native(["replay", "own.trace"], { "own.trace": trace });
  assert.match(output, /crash/);

  await press(page, "Undo my step");
  await press(page, "Undo my step");
  await sees(page, "#current", "Step 8 of 11");
  assert.equal(await text(page, "#trace-text"), bugTrace);
});

test("a link opens the same trace at the same step, and checks its description", async (context) => {
  const page = await open(context, bugLink);
  await press(page, "Back");
  const link = await sharedLink(page);
  assert.ok(link.length < 1_000);

  const other = await open(context, link);
  assert.equal(await status(other), "fails");
  await sees(other, "#current", "Step 10 of 11");
  assert.equal(await text(other, "#trace-text"), bugTrace);
  assert.equal(await other.inputValue("#description"), BUGGY);
});

test("a broken or oversized link gets a message", async (context) => {
  /** @type {(trace: string) => string} */
  const withTrace = (trace) => linkTo({ description: "", trace, step: 1 });
  /** @type {[string, RegExp][]} */
  const links = [
    [bugLink.slice(0, -9), /damaged or cut short/],
    [`${address}#1.${"A".repeat(20_000)}`, /too large/],
    [`${address}#1.%%%`, /damaged/],
    [withTrace(" ".repeat(5_000_000)), /too large/],
    [linkTo(null), /damaged/],
    [`${address}#3.abc`, /this version/],
    [linkTo({ description: "", search: { kind: "simulate", seeds: "many" } }, 2), /damaged/],
    [withTrace(MARKUP), /not a trace/],
    [withTrace(bugTrace.replace("start c0", "stop c0")), /not enabled/],
  ];
  const page = await open(context, bugLink);
  for (const [link, message] of links) {
    await page.goto(link);
    await sees(page, "#problem", message);
  }
});

test("a pasted log gets the native findings, and stays in the browser", async (context) => {
  const page = await openWith(context, "");
  await press(page, "Diagnose a log");
  await press(page, "Example");
  assert.equal(await status(page, "log-verdict"), "fails");
  const log = await page.inputValue("#logs textarea");

  await page.fill("#logs textarea", "no log");
  await press(page, "Diagnose");
  assert.equal(await status(page, "log-verdict"), "error");
  await sees(page, "#log-verdict", "no record like");

  // Rotated parts, with the newest first.
  const middle = log.indexOf("\n", log.length / 2) + 1;
  await page.fill("#logs textarea", log.slice(middle) + log.slice(0, middle));
  await press(page, "Diagnose");
  assert.equal(await status(page, "log-verdict"), "fails");
  await sees(page, "#log-findings", "joined as the log of one server");

  const before = requests.length;
  await page.fill("#logs textarea", log);
  await press(page, "Diagnose");
  assert.equal(await status(page, "log-verdict"), "fails");
  assert.deepEqual(requests.slice(before), []);

  const { output } = await native(["diagnose", "a.log"], { "a.log": log });
  const [, failures, coverage] = /^(\d+ lock failures): (.*)/.exec(output) ?? assert.fail(output);
  assert.equal(await text(page, "#log-verdict"), `${failures}. ${coverage}`);
  const [, cause, extent] = /\[(\w+)\]\n\s*(.*)/.exec(output) ?? assert.fail(output);
  assert.equal(await text(page, "#log-findings .error code"), cause);
  assert.equal(await text(page, "#log-findings .extent"), extent);

  // One lease without a failure, but half of the log is unreadable.
  const set = '1700000000.000000 [0 10.0.0.1:1] "SET" "lock:a" "0123456789abcdef" "NX" "PX" "900"';
  const damaged = `${set}\n???\n1700000000.100000 [0 10.0.0.1:1] "DEL" "lock:a"`;
  await page.fill("#logs textarea", damaged);
  await press(page, "Diagnose");
  assert.equal(await status(page, "log-verdict"), "incomplete");
  const theirs = await native(["diagnose", "log 1", "--json"], { "log 1": damaged });
  /** @type {{ level: string, text: string }[]} */
  const caveats = JSON.parse(theirs.output).caveats;
  assert.deepEqual(
    await page.locator("#log-findings li").allTextContents(),
    caveats.map((it) => `${it.level}: ${it.text}`),
  );
});

test("markup in a key, a description or a link stays text", async (context) => {
  const trace = bugTrace.replace('"calls":{', `"calls":{"error":${JSON.stringify(MARKUP)},`);
  const page = await open(context, linkTo({ description: `library = "${MARKUP}"`, trace, step: 11 }));
  await sees(page, "#current", "Step 11");
  await press(page, "Check");
  assert.equal(await status(page), "error");

  await press(page, "Diagnose a log");
  await press(page, "Example");
  await status(page, "log-verdict");
  const log = await page.inputValue("#logs textarea");
  await page.fill("#logs textarea", log.replaceAll("orders:42", MARKUP));
  await press(page, "Diagnose");
  assert.equal(await status(page, "log-verdict"), "fails");
  assert.ok((await text(page, "#log-findings .extent")).endsWith(MARKUP));
  // Fails if the key has made the SVG malformed.
  await page.evaluate(`document.getElementById("timeline").decode()`);
  assert.equal(await page.locator("main script, main img:not(#diagram, #timeline, #legend *)").count(), 0);
});

test("it fits a phone, and works by keyboard", async (context) => {
  const page = await open(context, bugLink, 390);
  await sees(page, "#current", "Step 11 of 11");
  /** @param {string} selector */
  const tabTo = async (selector) => {
    for (let presses = 0; presses < 30; presses++) {
      await page.keyboard.press("Tab");
      if (await page.locator(`${selector}:focus`).count()) return;
    }
    assert.fail(`Tab does not reach ${selector}`);
  };
  await tabTo("#step");
  await page.keyboard.press("Home");
  await page.keyboard.press("ArrowRight");
  await sees(page, "#current", "Step 1 of 11");
  await tabTo("#branch summary");
  await page.keyboard.press("Enter");
  await page.waitForSelector("#choices button");
  await tabTo('#choices button[value="pause c0"]');
  await page.keyboard.press("Enter");
  await sees(page, "#current", "Step 2 of 2");
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 390);
});
