/** Drives the dashboard in Chromium. If QUORATE_TEST_SCREENSHOTS names a folder, saves screenshots there. */
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { type Browser, chromium, type Locator, type Page } from "playwright-core";
import { type Cluster, connect, join, type ScheduleRun } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from "vitest";
import { chromiumOptions } from "../harness/real/browser.ts";
import { missingRequirement } from "../harness/real/requirements.ts";
import { isAlive, type SupervisedNode, SupervisorProcess } from "../harness/real/supervisorProcess.ts";
import { pause, until } from "../harness/real/waiting.ts";

const missing = missingRequirement(["chromium"], false);
const screenshots = process.env.QUORATE_TEST_SCREENSHOTS;
const polling = { timeout: 20_000 };
const html = '<img src="x" onerror="console.log(1)">';
const problems: string[] = [];
let supervisor: SupervisorProcess;
let nodes: readonly SupervisedNode[];
/** Nodes with production defaults. */
let production: Awaited<ReturnType<typeof join>>[] = [];
let dataDir: string | undefined;
let browser: Browser;
let page: Page;

beforeAll(async () => {
  if (missing !== undefined) return;
  dataDir = mkdtempSync(`${tmpdir()}/quorate-dashboard-`);
  supervisor = new SupervisorProcess([
    "--data-dir",
    `${dataDir}/local`,
    "--base-port",
    String(await freePortBlock(3)),
  ]);
  browser = await chromium.launch(chromiumOptions);
  nodes = await supervisor.ready();
  const port = await freePortBlock(3);
  const peers = Object.fromEntries([..."abc"].map((id, at) => [id, `ws://127.0.0.1:${port + at}`]));
  production = await Promise.all(
    [..."abc"].map((id) => join({ id, peers, dataDir: `${dataDir}/${id}`, ui: true })),
  );
  await production[0]!.kv.get("ready", { timeoutMs: 30_000 });
  page = await browser.newPage({ viewport: { width: 1_280, height: 720 } });
  page.setDefaultTimeout(polling.timeout);
  page.on("pageerror", (error) => problems.push(error.message));
  page.on(
    "request",
    (request) => request.url().startsWith("http://127.0.0.1:") || problems.push(request.url()),
  );
  // Requests to a stopped or starting node fail. Any other message, such as a policy violation, is a defect.
  page.on(
    "console",
    (message) =>
      /^Failed to load resource|No 'Access-Control-Allow-Origin'/.test(message.text()) ||
      problems.push(message.text()),
  );
});
beforeEach(({ skip }) => skip(missing !== undefined, missing));
afterEach(() => expect(problems.splice(0)).toEqual([]));
afterAll(async () => {
  await browser?.close();
  await Promise.all(production.map((each) => each.close()));
  await supervisor?.[Symbol.asyncDispose]();
  if (dataDir !== undefined) rmSync(dataDir, { recursive: true, force: true });
});

const client = (endpoints = production.map(({ node }) => node.address)): Cluster =>
  connect({ endpoints, requestTimeoutMs: 30_000 });
const open = (endpoint = production[0]!.node.address) => page.goto(`${endpoint.replace("ws", "http")}/ui`);
const button = (name: string) => page.getByRole("button", { name, exact: true });
const card = (name: string) => page.locator(`[aria-label="${name}"]`);
const member = (id: string) => card("Members").locator(`tr:has(b:text-is("${id}")) .badge`);
const shows = (where: Locator, text: string | RegExp) =>
  expect.poll(async () => (await where.allInnerTexts()).join(), polling).toMatch(text);
const leaderOtherThan = (id = "") =>
  card("Members").locator(`tr:has(.good) b:not(:text-is("${id}"))`).first().textContent().then(String);

async function confirm(action: Locator): Promise<void> {
  await action.click();
  await button("Confirm").click();
}

async function screenshot(name: string): Promise<void> {
  if (screenshots !== undefined) {
    await page.screenshot({ path: `${screenshots}/${name}.png`, fullPage: true });
  }
}

/** Fills the charts and the timeline for the screenshots. */
async function work(cluster: Cluster, name: string, holdMs: number): Promise<void> {
  for (let turn = 0; screenshots !== undefined && turn * holdMs < 24_000; turn += 1) {
    await using fence = await cluster.lease.acquire(name, { holder: `worker-${3 + (turn % 3)}` });
    for (const endMs = Date.now() + holdMs; Date.now() < endMs; await pause(30)) {
      await Promise.all([cluster.kv.put(name, turn, { fence }), cluster.kv.get(name), cluster.kv.get("x")]);
    }
  }
}

it("shows a lease change hands when an administrator breaks it, in both themes", async () => {
  // The README shows the screenshot "light" beside `quorate cluster`, and names its Kill button.
  const endpoints = nodes.map(({ endpoint }) => endpoint);
  await using cluster = client(endpoints);
  await using other = client(endpoints);
  await open(endpoints[0]);
  await button("Kill a").waitFor();
  const first = await cluster.lease.acquire("billing", { holder: "worker-1", ttlMs: 6_000 });
  const waiter = other.lease.acquire("billing", { holder: "worker-2" });
  const working = Promise.all([work(cluster, "reports", 8_000), work(cluster, "search-index", 12_000)]);
  await button("billing").press("Enter");
  await shows(card("billing"), "Waiters, in order: worker-2");
  await button("Break billing").press("Enter");
  await button("Confirm").press("Enter");
  const { term } = await waiter;
  await shows(
    card("billing").locator("tbody"),
    new RegExp(`${term}\tworker-2.*Still held\n${first.term}\tworker-1.*revoked`),
  );
  expect(await card("billing").locator(".bar b").allTextContents()).toEqual(["worker-1", "worker-2"]);
  await shows(card("Requests per second"), /Nodes: a, b, c.*Writes \d/s);
  await shows(page.locator(".revision"), /^\d{13,14}$/);
  const lines = await page.evaluate("document.querySelector('.revision').getClientRects().length");
  expect(lines).toBe(1);
  await page.locator("h1").click();
  await working;
  const background = () => page.evaluate("getComputedStyle(document.body).backgroundColor");
  const light = await background();
  await screenshot("light");
  await page.keyboard.press("t");
  expect(await background()).not.toBe(light);
  await screenshot("dark");
});

it("shows schedules, shards, groups, queues and sessions", async () => {
  await using cluster = client();
  await using _schedule = cluster.schedule("invoices", "30 2 * * *", () => {}, { holder: "cron-1" });
  await using shards = cluster.shards("orders", { keys: ["eu", "us"], holder: "worker-1" });
  void shards.run(({ signal }) => once(signal, "abort"));
  await Promise.all([1, 2, 3].map((body) => cluster.queue("mail").send(body)));
  await using _member = await cluster.group("api").join({ id: "api-1", data: { port: 8080 } });
  await open();
  await card("Members").waitFor();
  await page.keyboard.press("5");
  await shows(card("Schedules"), /invoices\s30 2 .*cron-1/s);
  await page.keyboard.press("6");
  await shows(card("Queues"), /mail\s+active\s+3\s/);
  await page.keyboard.press("7");
  await shows(card("Shards"), /eu worker-1, term \d+\s+us worker-1/);
  await shows(card("Groups"), 'api-1 {"port":8080}');
  await screenshot("workers");
  await page.keyboard.press("3");
  await page.getByLabel("Show internal keys").check();
  for (const folder of ["quorate/", "schedule/"]) await button(folder).click();
  await shows(card("Keys"), /invoices\s+\{"/);
  await button("All keys").click();
  await shows(card("Keys"), /quorate\/\s+\d+ keys/);
  await page.keyboard.press("4");
  await shows(card("Sessions"), /cron-1|worker-1/);
});

it("a failing job raises an alarm that leads to its error, and can be run, cancelled, paused and retried", async () => {
  await using cluster = client();
  let job = (_run: ScheduleRun): unknown =>
    Promise.reject(new Error(`Cannot reach the ledger: ${screenshots ? "connect ECONNREFUSED" : html}`));
  const options = { holder: "cron-2", onError() {} };
  await using schedule = cluster.schedule(
    screenshots ? "billing/close" : "billing/close?a&b",
    "0 3 1 1 *",
    (run) => job(run),
    options,
  );
  const { name } = schedule;
  await open();
  const { id } = await schedule.trigger({ wait: true });
  await shows(page.locator(".alarms"), "Cannot reach the ledger");
  await shows(page.locator(".top .bad"), /Alarms: [1-9]/);
  await page.getByRole("link", { name: `The schedule "${name}" failed in its last run.` }).click();
  await shows(card("History"), /failed\s.*\d m?s\s+1\s+cron-2\s.*Cannot reach the ledger: (<img|connect)/s);
  expect(await page.locator("img").count()).toBe(0);

  job = ({ signal }) => once(signal, "abort").then(() => signal.throwIfAborted());
  await confirm(button(`Run now: ${name}`));
  await page.getByRole("button", { name: /^Cancel run/ }).waitFor();
  await shows(card("History"), /\d\d:\d\d:\d\d [A-Z]{3}/);
  await screenshot("schedule");
  await confirm(page.getByRole("button", { name: /^Cancel run/ }));
  await shows(card("History"), "cancelled");
  await button(`Pause: ${name}`).click();
  await button(`Resume: ${name}`).click();
  await button(`Pause: ${name}`).waitFor();

  job = () => {};
  await confirm(button(`Retry: ${id}`));
  await shows(card("History"), "completed");
  expect(await button(`Retry: ${id}`).count()).toBe(0);
  await expect.poll(() => page.locator(".alarms").textContent(), polling).not.toContain(name);
});

it("a dead letter raises an alarm, shows its reason and is redriven", async () => {
  await using cluster = client();
  const queue = cluster.queue("webhooks");
  await queue.send({ text: html });
  await (await queue.receive()).fail(`HTTP 502 ${html}`);
  await open();
  await page.getByRole("link", { name: 'The queue "webhooks" has a dead letter' }).click();
  await shows(card("Dead letters"), /HTTP 502 <img.*\{"text":"<img/s);
  await shows(card("Messages"), "Dead 1");
  expect(await page.locator("img").count()).toBe(0);
  await screenshot("queue");
  await button("Pause: webhooks").click();
  await button("Resume: webhooks").click();
  await card("Dead letters")
    .getByRole("button", { name: /^Redrive/ })
    .click();
  const message = await queue.receive();
  expect(message.body).toEqual({ text: html });
  await message.ack();
  await page.locator("h1").hover();
  await shows(card("Dead letters"), "No dead letters.");
  await expect.poll(() => page.locator(".alarms").textContent(), polling).not.toContain("webhooks");
});

it("shows the new leader after a kill or a pause, also of the node that served the page", async () => {
  await open(nodes[0]?.endpoint);
  const first = await leaderOtherThan();
  await open(nodes.find(({ id }) => id === first)?.endpoint);
  await button(`Kill ${first}`).click();
  const successor = await leaderOtherThan(first);
  await shows(member(first), "stopped");
  await shows(page.locator(".alarms"), `Node ${first} is unreachable.`);
  expect(await supervisor.event("exit")).toMatchObject({ id: first, signal: "SIGKILL" });
  await screenshot("failover");
  await button(`Kill ${successor}`).click();
  await shows(page.locator(".alarms"), "The cluster has no leader");
  for (const id of [first, successor]) await button(`Restart ${id}`).click();
  for (const id of [first, successor]) await shows(member(id), /follower|leader/);

  const second = await leaderOtherThan();
  await open(nodes.find(({ id }) => id === second)?.endpoint);
  await button(`Pause ${second}`).click();
  await leaderOtherThan(second);
  await button(`Resume ${second}`).click();
  await shows(member(second), /follower|leader/);
  // A transfer is aborted after one election timeout, which a node that has just resumed can exceed.
  await until("the chosen node becomes the leader", async () => {
    await page.locator("button:enabled", { hasText: "Make leader" }).first().click();
    const [response] = await Promise.all([page.waitForResponse(/api\/transfer/), button("Confirm").click()]);
    expect(await response.text()).toContain(`"leader":"${new URL(response.url()).searchParams.get("node")}"`);
    return true;
  });
});

it("shows an isolated leader step down, also if it served the page", async () => {
  await open(nodes[0]?.endpoint);
  const first = await leaderOtherThan();
  await open(nodes.find(({ id }) => id === first)?.endpoint);
  await button(`Isolate ${first}`).click();
  await shows(member(first), /^(follower|candidate),isolated$/);
  await leaderOtherThan(first);
  await shows(page.locator(".top"), new RegExp(`Live from node [^${first}]`));
  await screenshot("isolated");
  await button(`Reconnect ${first}`).click();
  await shows(member(first), /^(follower|leader)$/);
});

it("leaves no paused node behind if the supervisor is killed", async () => {
  await open(nodes[0]?.endpoint);
  await button("Pause c").click();
  await shows(member("c"), "paused");
  supervisor.signal("SIGKILL");
  await expect.poll(() => supervisor.nodePids.filter(isAlive), polling).toEqual([]);
  await shows(page.locator(".alarms"), "No node responds.");
});

it("lets a reader browse 100,000 keys of a node in a worker, and shows HTML as text", async () => {
  const secret = "a-secret-that-is-long-enough";
  await using cluster = await join({
    id: "a",
    memory: true,
    listen: "ws://127.0.0.1:0",
    isolation: "worker",
    ui: true,
    secret,
  });
  await cluster.kv.put(`app/${html}`, html);
  for (let from = 100_000; from < 200_000; from += 100) {
    await cluster.kv.txn({
      then: Array.from({ length: 100 }, (_, at) => ({ put: `app/k${from + at}`, value: at })),
    });
  }
  await cluster.roles.add("reader", { read: ["app/"] });
  await open(cluster.node.address);
  await page.getByLabel("Token").fill(await cluster.users.add("ada", { roles: ["reader"] }));
  await screenshot("sign-in");
  await page.keyboard.press("Enter");
  await shows(member("a"), "leader");
  expect(await card("Members").locator("button").count()).toBe(0);

  const [response] = await Promise.all([page.waitForResponse(/api\/keys/), page.keyboard.press("3")]);
  await button(html).waitFor();
  expect(await page.locator(".value").first().textContent()).toBe(html);
  expect([await page.locator("img").count(), await page.locator("tbody tr").count()]).toEqual([0, 100]);
  expect((await response.body()).length).toBeLessThan(20_000);
  await screenshot("keys");
  await button("Next").click();
  await shows(card("Keys"), "k100198");
  await page.keyboard.press("/");
  await page.locator(":focus").fill("app/k19999");
  await shows(card("Keys"), "k199999");
  await cluster.kv.put("app/k199999", "changed");
  await shows(card("Keys"), "changed");
  await page.locator(":focus").fill("other/");
  await shows(card("Keys"), 'no read permission for the keys under "other/"');
  await cluster.users.remove("ada");
  await page.getByText("invalid or was revoked.").and(page.getByRole("alert")).waitFor();
});
