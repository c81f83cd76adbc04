/** In Chromium: the dashboard acts on what was clicked, once, and says what has happened. */
import { once } from "node:events";
import type { Locator } from "playwright-core";
import { type Cluster, connect, join } from "quorate";
import { expect, it, onTestFinished } from "vitest";
import { dashboardBrowser, desktop, phone, polling, shows } from "../harness/real/dashboardBrowser.ts";

const open = dashboardBrowser();
const yearly = "0 0 1 1 *";
const secret = "a-secret-that-is-long-enough";

async function start(options: { secret?: string } = {}) {
  const cluster = await join({
    id: "a",
    memory: true,
    listen: "ws://127.0.0.1:0",
    isolation: "inline",
    ui: true,
    ...options,
  });
  onTestFinished(() => cluster.close());
  return { cluster, ui: `${cluster.node.address}/ui` };
}

/** Returns the ids of the new dead letters. */
async function deadLetters(cluster: Cluster, name: string, count: number, reason = "HTTP 502") {
  const queue = cluster.queue(name);
  const ids: string[] = [];
  while (ids.length < count) {
    ids.push((await queue.send({ to: "ada@example.com", subject: "Your invoice for January" })).id);
    await (await queue.receive()).fail(reason);
  }
  return ids;
}

async function centerOf(target: Locator): Promise<[x: number, y: number]> {
  const { x, y, width, height } = (await target.boundingBox())!;
  return [x + width / 2, y + height / 2];
}

it.each([desktop, phone])(
  "an alarm that ends or returns moves no row, at a width of $width",
  async (viewport) => {
    const { cluster, ui } = await start();
    const fail = () => Promise.reject(new Error("no database"));
    await using failing = cluster.schedule("close", yearly, fail, { onError() {} });
    await using other = cluster.schedule("report", yearly, () => {});
    await failing.trigger({ wait: true });
    const { page, button, alarms, notices, screenshot } = await open(`${ui}#schedules`, { viewport });
    await shows(alarms, "failed in its last run");
    await button("Pause: report").waitFor();
    await screenshot(`alarm-${viewport.width}`);
    const place = await centerOf(button("Pause: close"));

    await page.mouse.click(...place);
    await shows(notices, "Pause: close: The schedule is paused.");
    await shows(alarms, /^$/);
    expect(await centerOf(button("Resume: close"))).toEqual(place);
    await page.mouse.click(...place);
    await shows(notices, "Resume: close: The schedule is active.");
    await shows(alarms, "failed in its last run");
    expect(await centerOf(button("Pause: close"))).toEqual(place);
    expect([await failing.info(), await other.info()]).toMatchObject([
      { isPaused: false },
      { isPaused: false },
    ]);
  },
);

it("rows keep their places under the pointer, and take their order when it leaves", async () => {
  const { cluster, ui } = await start();
  for (const name of ["b", "c", "d"]) await cluster.queue(name).send(1);
  const { page, button, notices } = await open(`${ui}#queues`);
  const place = await centerOf(button("Pause: d"));
  await page.mouse.move(...place);
  for (const name of ["a1", "a2"]) await cluster.queue(name).send(1);
  await cluster.queue("b").purge("ready");
  await shows(page.locator("[inert] .name"), /^b$/);
  await shows(page.locator(".name"), "b,c,d,a1,a2");
  await page.mouse.click(...place);
  await shows(notices, "Pause: d: The queue is paused.");
  await page.mouse.move(0, 0);
  await shows(page.locator(".name"), /^a1,a2,c,d$/);
});

it("refuses a click on a button that has just taken the place of another", async () => {
  const { cluster, ui } = await start();
  await cluster.queue("b").send(1);
  const { page, button, notices } = await open(`${ui}#queues`);
  const place = await centerOf(button("Pause: b"));
  // On a busy machine, the click could otherwise come later than a user's.
  await page.evaluate("performance.now = () => 1e9");
  await cluster.queue("a").send(1);
  await button("Pause: a").waitFor();
  await page.mouse.click(...place);
  await shows(notices, "Nothing was done, because the buttons had moved.");
  expect(await cluster.queue("a").stats()).toMatchObject({ isPaused: false });
  await page.evaluate("performance.now = () => 1e9 + 1_000");
  await page.mouse.click(...place);
  await shows(notices, "Pause: a: The queue is paused.");
});

it("refuses a click if the page has moved another button under a resting pointer", async () => {
  const { cluster, ui } = await start();
  const [first, second] = await deadLetters(cluster, "mail", 2);
  const { page, button, card, notices } = await open(`${ui}#queues?name=mail`);
  await card("Messages").waitFor();
  const [, above] = await centerOf(button(`Redrive: ${first}`));
  const [x, y] = await centerOf(button(`Redrive: ${second}`));
  await page.mouse.move(x, y);
  // A longer error in the card above has this effect. Some refreshes later, no earlier layout counts.
  await page.evaluate(`document.querySelector("main").style.marginTop = "${y - above}px"`);
  for (let count = 0; count < 3; count += 1) await page.waitForResponse(/api\/status/);
  await page.mouse.down();
  await page.mouse.up();
  await shows(notices, "Nothing was done");
  expect(await cluster.queue("mail").stats()).toMatchObject({ dead: 2 });
});

it("Delete removes only a message that is still dead", async () => {
  const { cluster, ui } = await start();
  const [redriven = "", dead = ""] = await deadLetters(cluster, "mail", 2);
  const queue = cluster.queue("mail");
  const { button, notices } = await open(`${ui}#queues?name=mail`);
  await button(`Delete: ${dead}`).click();
  await button("Confirm").click();
  await shows(notices, `Delete: ${dead}: Deleted.`);
  expect(await queue.get(dead)).toBeUndefined();

  await button(`Delete: ${redriven}`).click();
  await queue.redrive({ id: redriven });
  await button("Confirm").click();
  await shows(notices, `Delete: ${redriven}: This is no longer a dead letter.`);
  expect(await queue.get(redriven)).toMatchObject({ state: "ready" });
});

it("a button is disabled while its request runs, and a double click acts once", async () => {
  const { cluster, ui } = await start();
  const [first, second, third] = await deadLetters(cluster, "mail", 3);
  const { page, button, notices } = await open(`${ui}#queues?name=mail`);
  const requested: (string | null)[] = [];
  const release = new AbortController();
  const released = once(release.signal, "abort");
  await page.route(/api\/queue\?/, async (route) => {
    requested.push(new URL(route.request().url()).searchParams.get("id"));
    await released;
    await route.continue();
  });
  await button(`Redrive: ${first}`).dblclick();
  const buttons = [`Redrive: ${first}`, `Delete: ${first}`, `Redrive: ${second}`].map(button);
  expect(await Promise.all(buttons.map((each) => each.isDisabled()))).toEqual([true, true, false]);
  release.abort();
  await shows(notices, `Redrive: ${first}: The message is back in the queue.`);

  // The request of this double click ends between the two clicks.
  await button(`Redrive: ${second}`).click();
  await shows(notices, `Redrive: ${second}: The message is back in the queue.`);
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
  await button(`Redrive: ${third}`).click();
  await shows(notices, `Redrive: ${third}: The message is back in the queue.`);
  expect(requested).toEqual([first, second, third]);
});

it("Break spares a later holder, and names --force for a holder without a TTL", async () => {
  const { cluster, ui } = await start();
  await using client = connect({ endpoints: [cluster.node.address] });
  const first = await client.lease.acquire("job", { holder: "first" });
  const { page, button, notices } = await open(`${ui}#leases`);
  await button("Break job").click();
  await shows(page.getByRole("dialog"), "This revokes the lease of first. The next waiter");
  await first.release();
  await using second = await client.lease.acquire("job", { holder: "second", ttlMs: Infinity });
  await button("Confirm").click();
  await shows(notices, "The lease is no longer held by first.");
  expect([await client.lease.get("job"), second.signal.aborted]).toMatchObject([{ state: "held" }, false]);

  await shows(page.locator(".holder"), "second");
  await button("Break job").click();
  await shows(page.getByRole("dialog"), /of second\. .*--force/);
  await button("Confirm").click();
  await shows(notices, /Revoked\. .*--force/);
});

it("an empty list says whether the filter hides something, and a denied list what the user may read", async () => {
  const { cluster, ui } = await start({ secret });
  await deadLetters(cluster, "billing/mail", 1);
  await cluster.roles.add("billing", { write: ["billing/"], read: ["config/"] });
  const { page, button, card, signIn, screenshot } = await open(`${ui}#queues`);
  const filter = page.getByLabel("Filter by prefix");
  await signIn(await cluster.users.add("billing", { roles: ["billing"] }));
  await shows(card("Queues"), "billing/mail");
  await filter.fill("config/");
  await shows(card("Queues"), 'The filter "config/" hides all queues.');
  await screenshot("filtered");
  await button("Show billing/").click();
  await shows(card("Queues"), "billing/mail");
  await page.getByRole("link", { name: "schedules" }).click();
  await shows(card("Schedules"), /No schedules\.$/);

  await page.getByRole("link", { name: "queues" }).click();
  await filter.fill("");
  await shows(card("Queues"), /no read permission for all queues\.\s+Show billing\/\s+Show config\//);
  await cluster.roles.grant("billing", { read: [""] });
  await shows(card("Queues"), "billing/mail");

  await button("Sign out").click();
  await signIn(secret);
  await filter.fill("users/");
  await button("Clear the filter").click();
  await shows(card("Queues"), "billing/mail");
});

it("an alarm links to its job only for a reader, and typing a filter leaves that job", async () => {
  const { cluster, ui } = await start({ secret });
  await cluster.lease.acquire("other");
  const fail = () => Promise.reject(new Error("no database"));
  void Promise.allSettled([cluster.election("indexer").lead(fail, { onError() {} })]);
  const { page, button, card, alarms, signIn } = await open(ui);
  await signIn(await cluster.users.add("watcher", { roles: ["monitor"] }));
  await shows(alarms, 'the leader of "indexer"');
  expect(await alarms.getByRole("link").count()).toBe(0);

  await button("Sign out").click();
  await signIn(secret);
  await alarms.getByRole("link").click();
  await shows(card("Lease holders"), "All leases");
  await shows(page.locator(".lease > .link"), /^indexer$/);
  await page.getByLabel("Filter by prefix").fill("oth");
  await shows(page.locator(".lease > .link"), /^other$/);
  await page.goto(`${ui.replace("ws", "http")}#queues?name=typo`);
  await shows(card("Queue"), 'The queue "typo" is not in use.');
});

it("tells keys apart that look alike, and keeps the folder in the address", async () => {
  const { cluster, ui } = await start();
  const long = `${"鍵".repeat(1_300)}/`;
  for (const key of ["a b", "a  b", " a", "a ", "a\0"]) await cluster.kv.put(`odd/${key}`, 1);
  for (const byte of [0xfe, 0xff]) await cluster.kv.put(Uint8Array.of(...Buffer.from("odd/"), byte), 1);
  await Promise.all(Array.from({ length: 101 }, (_, at) => cluster.kv.put(long + (100 + at), at)));
  const { page, button, card, screenshot } = await open(`${ui}#keys`);
  await button("odd/").click();
  await shows(page.locator(".link"), String.raw`" a","a\x00","a ","a  b",a b,"\xfe","\xff"`);
  await page.locator(".link").last().click();
  await shows(page.locator("[aria-expanded=true]"), /^"\\xff"$/);
  await screenshot("odd-keys");
  await page.goBack();
  await button(long).click();
  await button("Next").click();
  await button("200").click();
  await page.waitForResponse((response) => /open=[^&]/.test(response.url()) && response.ok());
  await page.reload();
  await shows(card("Keys"), "199");
});

it.each([desktop, phone])(
  "buttons, holders and owners are in view at a width of $width",
  async (viewport) => {
    const { cluster, ui } = await start();
    const holder = "billing-worker-7d9f8b6c5d-x2k4p.eu-central-1:4711";
    await deadLetters(cluster, "billing/mail", 2, "Error: connect ECONNREFUSED mail.example.com:587");
    await cluster.lease.acquire("billing/nightly", { holder });
    await using shards = cluster.shards("orders", { keys: ["europe-central"], holder });
    void shards.run(({ signal }) => once(signal, "abort"));
    const { page, screenshot } = await open(ui, { viewport });
    const overflow = (element: { scrollWidth: number; clientWidth: number }) =>
      element.scrollWidth - element.clientWidth;
    for (const [hash, text] of [
      ["queues?name=billing/mail", "Delete"],
      ["overview", holder],
      ["leases", holder],
      ["workers", `${holder}, term`],
    ] as const) {
      await page.goto(`${ui.replace("ws", "http")}#${hash}`);
      await shows(page.locator("main"), text);
      await screenshot(`${hash.split("?")[0]}-${viewport.width}`);
      for (const each of await page.locator("html, .scroll, .owners > *").all()) {
        await expect.poll(() => each.evaluate(overflow), { ...polling, message: hash }).toBe(0);
      }
    }
  },
);
