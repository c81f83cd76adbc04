/** The tests that run the installed tarballs on each version of Node.js. */
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { promisify } from "node:util";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, it } from "vitest";
import { until } from "../harness/real/waiting.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { env, program, run as runIn, runtime } from "./project.ts";

const isolations = ["inline", "worker", "process"];

export function entryPoints(project: string): string[] {
  return ["quorate", "@quorate/sim"].flatMap((name) => {
    const { exports } = JSON.parse(readFileSync(`${project}/node_modules/${name}/package.json`, "utf8"));
    return Object.keys(exports).flatMap((path) => (path.endsWith(".json") ? [] : name + path.slice(1)));
  });
}

/** `name` is a runtime such as `node24`. */
export function itRunsOn(name: string, project: string): void {
  const run = (command: string, args: readonly string[]) => runIn(command, args, project);

  it.for(["mjs", "cjs"])("a .%s program runs a node in each isolation mode", async (extension, { skip }) => {
    expect(await run(runtime(name, skip), [program(project, extension, "node", isolations)])).toBe("ok\n");
  });

  it("import and require load one copy of every entry point, and the CLI runs a node", async ({
    skip,
    onTestFinished,
  }) => {
    const node = runtime(name, skip);
    const script = `for (const name of ${JSON.stringify(entryPoints(project))}) {
      const required = require(name);
      import(name).then((imported) => {
        for (const key of Object.keys(required)) assert.equal(imported[key], required[key], name + " " + key);
      });
    }`;
    expect(await run(node, ["--no-experimental-require-module", "-e", script])).toBe("");
    const quorate = `${project}/node_modules/.bin/quorate`;
    const address = `ws://127.0.0.1:${await freePortBlock(1)}`;
    const options = [
      "--id",
      "a",
      "--listen",
      address,
      "--peers",
      `a=${address}`,
      "--etcd-listen",
      "http://127.0.0.1:0",
      "--data-dir",
      temporaryDirectory(),
    ];
    const server = promisify(execFile)(node, [quorate, "node", ...options], { env });
    onTestFinished(() => void server.child.kill("SIGKILL"));
    const put = until("a put succeeds", () =>
      run(node, [quorate, "put", "key", "value", "--endpoints", address]),
    );
    const asset = put.then(() => fetch(`${address.replace("ws", "http")}/ui/app.js`));
    await Promise.all([server, asset.then(() => server.child.kill())]);
    expect((await asset).status).toBe(200);
  });
}
