/** Follows the access control guide with the real command, sockets and a data directory. */
import { execFile } from "node:child_process";
import { mkdtemp, rm, stat, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { promisify } from "node:util";
import { connect } from "@quorate/client";
import { join } from "@quorate/node";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, it, onTestFinished } from "vitest";
import { quorateCommand } from "../harness/real/nodeProcess.ts";

it("an operator creates a user, rotates its token under load, and gets back in after a lockout", async () => {
  const directory = await mkdtemp(`${tmpdir()}/quorate-access-`);
  const listen = `ws://127.0.0.1:${await freePortBlock(1)}`;
  let secret = "the-first-secret-of-the-nodes";
  const start = () =>
    join({ id: "a", listen, dataDir: `${directory}/a`, secret, autopilot: { bootstrapDelayMs: 0 } });
  let node = await start();
  onTestFinished(async () => {
    await node.close();
    await rm(directory, { recursive: true });
  });
  const quorate = async (line: string, token?: string): Promise<string> => {
    const env = {
      QUORATE_ENDPOINTS: listen,
      ...(token ? { QUORATE_TOKEN: token } : { QUORATE_SECRET: secret }),
    };
    const args = [quorateCommand, ...line.split(" "), "--timeout=30s"];
    return (await promisify(execFile)(process.execPath, args, { env })).stdout.trim();
  };

  await quorate("role add app --write app/");
  await quorate("role grant app read config/");
  expect(await quorate("role list")).toMatch(/app +"config\/" +"app\/"/);
  await quorate("role add several --write a/ --read c/ --write b/");
  expect(await quorate("role list")).toMatch(/several +"c\/" +"a\/" "b\/"/);
  await expect(quorate("role add list --write a/,b/")).rejects.toThrow("Repeat --read or --write");
  await expect(quorate("role grant app read a/,b/")).rejects.toThrow("once for each prefix");
  await expect(quorate("role add one --write tenant1")).rejects.toThrow('"tenant1/"');
  await quorate("role add everything");
  await quorate("role grant everything read --all");
  expect(await quorate("role list")).toMatch(/everything +"" +-/);
  await quorate("put any v");
  await expect(quorate("delete any --all")).rejects.toThrow("Specify either");
  expect(await quorate("delete --all --json")).toContain('"deleted":1');
  const first = await quorate("user add app --roles app");
  expect(await quorate("health", first)).toBe("healthy");
  const refused = { code: 1, stdout: "", stderr: expect.stringContaining("The cluster refused this client") };
  await expect(quorate("status", `${first.slice(0, -4)}AAAA`)).rejects.toMatchObject(refused);
  await expect(quorate("put config/a v --format text", first)).rejects.toThrow(
    'The user "app" does not have write permission for "config/a".',
  );

  const tokenFile = `${directory}/token`;
  await writeFile(tokenFile, first);
  const app = connect({ endpoints: [listen], tokenFile, requestTimeoutMs: 30_000 });
  onTestFinished(() => app.close());
  const fence = await app.lease.acquire("app/lease");
  let writes = 0;
  let isRotated = false;
  const write = async (): Promise<void> => {
    for (; !isRotated; writes += 1) await app.kv.increment("app/count", { fence });
  };
  const rotate = async (): Promise<void> => {
    await writeFile(tokenFile, await quorate("user rotate app"));
    await quorate("user revoke-token app old");
    await expect(quorate("get app/count", first)).rejects.toThrow("invalid or was revoked");
    isRotated = true;
  };
  await Promise.all([write(), write(), rotate()]);
  expect(fence.signal.aborted).toBe(false);

  await node.close();
  secret = "a-replacement-for-the-lost-secret";
  node = await start();
  const admin = await quorate("user add alice --roles admin");
  expect(await quorate("user list", admin)).toMatch(/app +app +\d+\nalice +admin +\d+$/);
  expect((await app.kv.get("app/count"))?.value).toBe(writes);
});

it("makes a file private before it receives a token", async () => {
  const directory = await mkdtemp(`${tmpdir()}/quorate-access-`);
  onTestFinished(() => rm(directory, { recursive: true }));
  await using node = await join({ id: "a", listen: "ws://127.0.0.1:0", memory: true });
  for (const [line, mode] of [
    ["add app", 0o600],
    ["rotate app --json", 0o600],
    ["list", 0o644],
  ] as const) {
    const file = `${directory}/${line}`;
    const script = `umask 022; "$0" "$1" user ${line} --endpoints ${node.node.address} > "$2"`;
    await promisify(execFile)("sh", ["-c", script, process.execPath, quorateCommand, file]);
    expect((await stat(file)).mode & 0o777, line).toBe(mode);
  }
});
