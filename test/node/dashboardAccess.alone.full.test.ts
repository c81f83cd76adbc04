/** In Chromium: the dashboard over TLS, and behind a reverse proxy. */
import { once } from "node:events";
import { createServer, type RequestListener, request } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { type Cluster, join } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, it, onTestFinished } from "vitest";
import { issueAuthority, issueCertificate } from "../../packages/cli/src/commands/cert/issue.ts";
import { type DashboardPage, dashboardBrowser, shows } from "../harness/real/dashboardBrowser.ts";
import { certificate, key } from "../transport/certificates.ts";

const open = dashboardBrowser();
/** Chromium does not know the authority of a test. */
const untrusted = { ignoreHTTPSErrors: true };

/** Starts three nodes, with the queue `billing/mail` and the user `ada`, who may write it. */
async function start(scheme: string, credentials: (id: string) => Promise<object>) {
  const port = await freePortBlock(3);
  const peers = Object.fromEntries([..."abc"].map((id, at) => [id, `${scheme}://127.0.0.1:${port + at}`]));
  const nodes = await Promise.all(
    [..."abc"].map(async (id) =>
      join({ id, peers, memory: true, isolation: "inline", ui: true, ...(await credentials(id)) }),
    ),
  );
  onTestFinished(async () => void (await Promise.all(nodes.map((each) => each.close()))));
  const first = nodes[0]!;
  const cluster = nodes[1]!;
  await cluster.queue("billing/mail").send(1, { timeoutMs: 30_000 });
  await cluster.roles.add("billing", { write: ["billing/"] });
  return { first, cluster, token: await cluster.users.add("ada", { roles: ["billing", "monitor"] }) };
}

async function startWithTls() {
  const ca = await issueAuthority(1);
  const started = await start("wss", async (name) => ({
    tls: { ...(await issueCertificate(ca, { kind: "node", name, hosts: ["127.0.0.1"] }, 1)), ca: ca.cert },
  }));
  return { ...started, ca };
}

const startWithSecret = () => start("ws", async () => ({ secret: "a-secret-that-is-long-enough" }));

async function pauseQueue({ page, button, notices }: DashboardPage, cluster: Cluster): Promise<void> {
  await page.getByRole("link", { name: "queues" }).click();
  await button("Pause: billing/mail").click();
  await shows(notices, "The queue is paused.");
  expect(await cluster.queue("billing/mail").stats()).toMatchObject({ isPaused: true });
}

/** Forwards each prefix of the path to the root of an address. Like nginx, it answers a failure with a page of HTML. */
async function startProxy(routes: Record<string, string>, { endsTls = false, keepsHost = true } = {}) {
  const forward: RequestListener = (incoming, outgoing) => {
    const { url = "", method } = incoming;
    const fail = (status: number) =>
      outgoing.writeHead(status, { "content-type": "text/html" }).end("<h1>Failed</h1>");
    const [prefix, address] = Object.entries(routes).find(([each]) => url.startsWith(each)) ?? [];
    if (prefix === undefined || address === undefined) return void fail(404);
    const target = new URL(`${address.replace("ws", "http")}/${url.slice(prefix.length)}`);
    const headers = { ...incoming.headers, ...(!keepsHost && { host: target.host }) };
    request(target, { method, headers }, (response) =>
      response.pipe(outgoing.writeHead(response.statusCode!, response.headers)),
    )
      .on("error", () => (outgoing.headersSent ? outgoing.destroy() : fail(502)))
      .end();
  };
  const server = endsTls ? createTlsServer({ cert: certificate, key }, forward) : createServer(forward);
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => {
    server.close();
    server.closeAllConnections();
  });
  return `${endsTls ? "https" : "http"}://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

it("signs in with a token over TLS, and acts through another member after the first has stopped", async () => {
  const { first, cluster, token } = await startWithTls();
  const dashboard = await open(`${first.node.address}/ui`, untrusted);
  const { page, card, signIn } = dashboard;
  await signIn("wrong");
  await shows(page.getByRole("alert"), "The token is invalid");
  await signIn(token);
  await shows(page.locator(".top"), /Live from node a.*ada/s);
  await shows(card("Requests per second"), "Nodes: a, b, c");
  await first.close();
  await shows(page.locator(".top"), /Live from node [bc]/);
  await pauseQueue(dashboard, cluster);
});

it("signs in with a client certificate, also at the other members", async () => {
  const { first, cluster, ca } = await startWithTls();
  const own = await issueCertificate(ca, { kind: "client", name: "ada" }, 1);
  const clientCertificates = (await cluster.status()).nodes.map(({ endpoint }) => ({
    origin: endpoint.replace("ws", "http"),
    cert: Buffer.from(own.cert),
    key: Buffer.from(own.key),
  }));
  const dashboard = await open(`${first.node.address}/ui`, { ...untrusted, clientCertificates });
  await shows(dashboard.page.locator(".top"), /Live from node a.*ada/s);
  await shows(dashboard.card("Requests per second"), "Nodes: a, b, c");
  await pauseQueue(dashboard, cluster);
});

it.each([
  { prefix: "/", path: "/ui", endsTls: false },
  { prefix: "/ops/quorate/", path: "/ops/quorate/ui", endsTls: false },
  { prefix: "/ops/quorate/", path: "/ops/quorate/ui/", endsTls: true },
])(
  "works at $path of a proxy, and uses no other address (TLS: $endsTls)",
  async ({ prefix, path, endsTls }) => {
    const { first, cluster, token } = await startWithSecret();
    const proxy = await startProxy({ [prefix]: first.node.address }, { endsTls });
    const dashboard = await open(proxy + path, untrusted);
    const { page, card, alarms, signIn } = dashboard;
    const urls: string[] = [];
    page.on("request", (sent) => urls.push(sent.url()));
    await signIn(token);
    await shows(card("Requests per second"), /Nodes: a\s/);
    expect(await page.evaluate("getComputedStyle(document.querySelector('main')).display")).toBe("grid");
    await pauseQueue(dashboard, cluster);
    await first.close();
    await shows(alarms, "The proxy answered with HTTP 502. Retrying.");
    expect(urls.filter((url) => !url.startsWith(`${proxy}${prefix}ui/`))).toEqual([]);
  },
);

it("does not send a token to another cluster behind the same proxy", async () => {
  const { first, token } = await startWithSecret();
  await using other = await join({ id: "z", memory: true, listen: "ws://127.0.0.1:0", ui: true });
  const proxy = await startProxy({ "/one/": first.node.address, "/two/": other.node.address });
  const { page, signIn } = await open(`${proxy}/one/ui`);
  await signIn(token);
  await shows(page.locator(".top"), "ada");
  const [sent] = await Promise.all([page.waitForRequest(/two\/ui\/api/), page.goto(`${proxy}/two/ui`)]);
  expect(await sent.headerValue("authorization")).toBeNull();
});

it("names the Host header if a proxy has replaced it", async () => {
  const { first, cluster, token } = await startWithSecret();
  const proxy = await startProxy({ "/": first.node.address }, { keepsHost: false });
  const { button, notices, signIn } = await open(`${proxy}/ui#queues`);
  await signIn(token);
  await button("Pause: billing/mail").click();
  await shows(notices, "A proxy must preserve the Host header");
  expect(await cluster.queue("billing/mail").stats()).toMatchObject({ isPaused: false });
});
