/** Uses the tarballs with other runtimes and package managers than Node.js and npm. */
import { writeFileSync } from "node:fs";
import { join } from "quorate";
import { beforeAll, expect, it } from "vitest";
import { authority, certificate, key, otherAuthority } from "../transport/certificates.ts";
import { emptyProject, install, nativeMaskProbe, program, run, runtime, tarball } from "./project.ts";

const project = emptyProject();
beforeAll(async () => install(project, [await tarball("quorate")]), 300_000);

it.for([
  ["bun", "--no-install"],
  ["deno", "run --allow-all"],
  ["deno", "run --allow-net --allow-env --allow-sys"],
] as const)("the client runs on %s (%s)", async ([name, flags], { skip }) => {
  const command = runtime(name, skip);
  const secret = "sixteen characters";
  await using plain = await join({ id: "a", memory: true, listen: "ws://127.0.0.1:0" });
  await using secure = await join({
    id: "a",
    memory: true,
    listen: "wss://127.0.0.1:0",
    secret,
    tls: { cert: certificate, key },
  });
  const trusted = { endpoints: [secure.node.address], secret, tls: { ca: authority } };
  const file = program(project, "mjs", "client", {
    accepted: [{ endpoints: ["ws://127.0.0.1:1", plain.node.address] }, trusted],
    rejected: [
      [{ ...trusted, secret: `${secret}?` }, "secret"],
      [{ ...trusted, tls: { ca: otherAuthority } }, "certificate"],
    ],
  });
  expect(await run(command, [...flags.split(" "), file], project)).toBe("ok\n");
});

it.each([
  [
    "pnpm@12",
    "pnpm",
    "exec node",
    "--allow-build=bufferutil --allow-build=classic-level --allow-build=msgpackr-extract",
  ],
  ["yarn@1.22.22", "yarn", "--silent node", "--non-interactive"],
  ["@yarnpkg/cli-dist@4.19.0", "yarn", "node", "--exact"],
])("%s installs the tarballs, and runs a node and the simulator", async (name, command, node, flags) => {
  const directory = emptyProject();
  const registry = (await run("npm", ["config", "get", "registry"], project)).trim();
  const yarnSettings = {
    npmRegistryServer: registry,
    unsafeHttpWhitelist: [new URL(registry).hostname],
    enableGlobalCache: false,
    enableTelemetry: false,
  };
  writeFileSync(`${directory}/.yarnrc.yml`, JSON.stringify(yarnSettings));
  writeFileSync(`${directory}/.yarnrc`, `registry "${registry}"\n`);
  const manager = (...args: string[]) => run("npx", ["--yes", "-p", name, command, ...args], directory);
  await manager("add", ...flags.split(" "), await tarball("quorate"), await tarball("quorate-sim"));
  const main = program(directory, "mjs", "node", ["inline", "worker", "process"]);
  expect(await manager(...node.split(" "), main)).toMatch(/^ok$/m);
  expect(await manager(...node.split(" "), "-e", nativeMaskProbe)).toMatch(/^true$/m);
  await manager("quorate", "sim", "--seed", "1", "--layer", "raft");
});
