/** Replicates a database, and serves it over HTTP without authentication, 3 ports above the Raft port. */
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { startNode } from "quorate/raft";

const httpUrl = (address) => new URL(`http://127.0.0.1:${Number(new URL(address).port) + 3}`);

async function call(url, body) {
  const response = await fetch(url, body && { method: "POST", body: JSON.stringify(body) });
  if (!response.ok) throw new Error(`${url}: ${await response.text()}`);
  return response.json();
}

/** `joinUrl` is the HTTP address of a running node. It is needed only by a node that is new or has lost its data. */
export async function serve(database, { id, peers, dataDir, joinUrl }) {
  const joining = joinUrl && {
    joins: (await call(`${joinUrl}/status`)).clusterId,
    peers: { [id]: peers[id] },
  };
  const print = (_, message) => console.error(message);
  const logger = { debug() {}, info() {}, warn: print, error: print };
  const node = await startNode({ id, peers, dataDir, machine: database, logger, ...joining });
  if (joinUrl) await call(`${joinUrl}/members`, { id: node.member, address: peers[id] });

  const routes = {
    "GET /status": () => node.status(),
    "GET /stock": (_, options) => node.readIndex(options).then(() => database.stock()),
    "POST /stock": async (body, options) =>
      (await node.propose(Buffer.from(JSON.stringify({ ...body, kind: "change" })), options)).result,
    "POST /snapshot": (_, options) => node.snapshot(options),
    "POST /members": (member, options) => {
      const { voters, learners } = node.status().configuration;
      const old = [...voters, ...learners].findLast(({ address }) => address === member.address);
      const change = old
        ? { kind: "replace", id: old.id, by: member }
        : { kind: "add", member, promotes: true };
      return old?.id === member.id ? {} : node.changeMembers([change], options);
    },
  };

  const server = createServer(async (request, response) => {
    const send = (status, body, headers) =>
      response.writeHead(status, headers).end(`${JSON.stringify(body)}\n`);
    try {
      const route = routes[`${request.method} ${request.url}`];
      if (route === undefined) return send(404, { routes: Object.keys(routes) });
      const result = await route(JSON.parse((await text(request)) || "{}"), {
        signal: AbortSignal.timeout(10_000),
      });
      send(result.error ? 400 : 200, result);
    } catch ({ code, message, outcome }) {
      const { leaderAddress } = node.status();
      if (code === "NOT_LEADER" && leaderAddress) {
        send(307, {}, { location: new URL(request.url, httpUrl(leaderAddress)) });
      } else {
        send(outcome ? 503 : 400, { error: message, outcome });
      }
    }
  });
  server.listen(httpUrl(peers[id]).port, "127.0.0.1", () => console.log(`Serving ${httpUrl(peers[id])}`));

  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => node.close());
  await node.closed.finally(() => server.close());
  await database.close();
}
