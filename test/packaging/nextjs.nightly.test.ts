/** Runs the code of docs/guide/nextjs.md in a Next.js project that installs the tarball. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { connect, join } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";
import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { codeBlocksOf } from "../docs/codeBlocks.ts";
import { until } from "../harness/real/waiting.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { root } from "../tidy/repoFiles.ts";
import { emptyProject, env, install, runtime, tarball } from "./project.ts";

type Mode = "connect" | "join";

const packages = ["next@16.5.3", "react@19.3.1", "react-dom@19.3.1"];
const tools = ["typescript@5.9.3", "@types/node@20", "@types/react@19"];
const project = emptyProject({ private: true });
const next = `${project}/node_modules/next/dist/bin/next`;
const slowly = { withinMs: 180_000 };
const guide = codeBlocksOf("nextjs.md", readFileSync(`${root}/docs/guide/nextjs.md`, "utf8"))
  .filter(({ language }) => ["typescript", "tsx"].includes(language))
  .map(({ text }) => ({ path: /^\/\/ (\S+)/.exec(text)?.[1], text }));

const layout = `export default function Layout({ children }: { children: React.ReactNode }) {
  return <html lang="en"><body>{children}</body></html>;
}`;
/** Returns the errors of the nodes that cannot run from a bundle. */
const bundledRoute = `import { join } from "quorate";
export async function POST(request: Request) {
  const dataDir = await request.text();
  const nodes = [join({ id: "a", isolation: "worker" }), join({ id: "a", dataDir })];
  return Response.json(await Promise.all(nodes.map((node) => node.then((each) => each.close(), String))));
}`;

function write(path: string, text: string): void {
  mkdirSync(dirname(`${project}/${path}`), { recursive: true });
  writeFileSync(`${project}/${path}`, text);
}

function edit(path: string, from: string | RegExp, to: string): void {
  const text = readFileSync(`${project}/${path}`, "utf8");
  expect(text).toMatch(from);
  write(path, text.replace(from, to));
}

function writeProject(mode: Mode): void {
  for (const path of [".next", "app", "next.config.ts"]) {
    rmSync(`${project}/${path}`, { recursive: true, force: true });
  }
  for (const { path, text } of guide) {
    if (path !== undefined && (mode === "join" || path !== "next.config.ts")) write(path, text);
  }
  write("app/layout.tsx", layout);
  if (mode === "connect") write("app/bundled/route.ts", bundledRoute);
  else {
    edit("lib/cluster.ts", /import .*\n\nexport .*\n/, guide.find(({ path }) => !path)?.text ?? "");
    edit("next.config.ts", "{ serverExternalPackages", '{ output: "standalone", serverExternalPackages');
  }
}

/** Starts a process group, which is killed after the test. */
function launch(node: string, args: readonly string[], variables: object, cwd = project) {
  const { NODE_ENV: _, ...inherited } = env;
  const all = { ...inherited, NEXT_TELEMETRY_DISABLED: "1", NO_COLOR: "1", ...variables };
  const child = spawn(node, args, { cwd, env: all, detached: true });
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (data) => (output += data));
  const exited = once(child, "close").then(([code]) => code);
  onTestFinished(async ({ task }) => {
    if (task.result?.state === "fail") console.error(output);
    if (child.exitCode === null && child.signalCode === null) process.kill(-(child.pid as number), "SIGKILL");
    await exited;
  });
  return { child, exited, output: () => output };
}

/** Returns the variables of the application, and a client of its cluster. */
async function setUp(mode: Mode) {
  writeProject(mode);
  const port = await freePortBlock(2);
  const address = `ws://127.0.0.1:${port + 1}`;
  const dataDir = `${temporaryDirectory()}/data`;
  const client =
    mode === "connect"
      ? await join({ id: "a", memory: true, listen: address })
      : connect({ endpoints: [address] });
  onTestFinished(() => client.close());
  const embedded = { QUORATE_ID: "a", QUORATE_PEERS: `a=${address}`, QUORATE_DATA_DIR: dataDir };
  const cluster = mode === "connect" ? { QUORATE_ENDPOINTS: address } : embedded;
  const url = `http://127.0.0.1:${port}`;
  const text = async (path: string, init?: RequestInit): Promise<string> => {
    const response = await fetch(url + path, init);
    if (!response.ok) throw new Error(`${path} responded with ${response.status}`);
    return response.text();
  };
  const report = client.schedule("report");
  return {
    client,
    dataDir,
    report,
    text,
    address,
    variables: { ...cluster, PORT: port, HOSTNAME: "127.0.0.1" },
    /** The job must run before the first request, and the route and the page must share its client. */
    async expectWorking(): Promise<void> {
      await until("the job has a runner", async () => (await report.info())?.runner ?? false, slowly);
      expect(await until("the route responds", () => text("/visits", { method: "POST" }), slowly)).toBe("1");
      expect(await text("/")).toContain("Visits: 1");
      await this.expectOneJob("sent");
    },
    async expectOneJob(result: string): Promise<void> {
      await until("the job returns", async () => (await report.trigger({ wait: true })).result === result);
      expect((await report.info())?.standbys).toBe(0);
    },
  };
}

beforeAll(async () => install(project, [await tarball("quorate"), ...packages, ...tools]), 600_000);

describe.each([
  ["node20", "--turbopack"],
  ["node24", "--turbopack"],
  ["node24", "--webpack"],
])("Next.js on %s with %s", (name, bundler) => {
  it.for<Mode>(["connect", "join"])(
    "%s() survives a hot reload, which replaces the job",
    async (mode, { skip }) => {
      const node = runtime(name, skip);
      const app = await setUp(mode);
      const server = launch(node, [next, "dev", bundler, "--hostname", "127.0.0.1"], app.variables);
      await app.expectWorking();
      const { runner } = (await app.report.info()) ?? {};
      edit("lib/cluster.ts", '"sent"', '"edited"');
      const isReloaded = async () => {
        await app.text("/");
        return (await app.report.trigger({ wait: true })).result === "edited";
      };
      await until("the module is evaluated again", isReloaded, slowly);
      expect(await app.text("/visits", { method: "POST" })).toBe("2");
      await app.expectOneJob("edited");
      expect((await app.report.info())?.runner).toBe(runner);
      expect(server.output()).not.toMatch(/warning|error|⚠|⨯/i);
    },
  );

  it.for<Mode>(["connect", "join"])("%s() works in a production build", async (mode, { skip }) => {
    const node = runtime(name, skip);
    const app = await setUp(mode);
    // In CI, Next.js warns if this folder is missing.
    mkdirSync(`${project}/.next/cache`, { recursive: true });
    const build = launch(node, [next, "build", bundler], app.variables);
    expect(await build.exited).toBe(0);
    expect(build.output()).not.toMatch(/warning|⚠/i);
    expect(existsSync(app.dataDir)).toBe(false);

    // The copy cannot reach the project's node_modules.
    const copy = temporaryDirectory();
    if (mode === "join") {
      cpSync(`${project}/.next/standalone`, copy, { recursive: true, verbatimSymlinks: true });
    }
    const variables = { ...app.variables, NEXT_MANUAL_SIG_HANDLE: "true" };
    const server =
      mode === "join"
        ? launch(node, ["server.js"], { ...variables, QUORATE_UI: "true" }, copy)
        : launch(node, [next, "start", "--hostname", "127.0.0.1"], variables);
    await app.expectWorking();
    if (mode === "join") {
      for (const file of ["app.js", "app.css", "icon.svg"]) {
        expect((await fetch(`${app.address.replace("ws", "http")}/ui/${file}`)).status).toBe(200);
      }
    } else {
      const errors = JSON.parse(await app.text("/bundled", { method: "POST", body: app.dataDir }));
      const advice = expect.stringContaining('serverExternalPackages: ["quorate"]');
      expect(errors).toEqual([advice, advice]);
    }
    server.child.kill("SIGTERM");
    expect(await server.exited).toBe(0);
    if (mode === "connect") expect((await app.report.info())?.runner).toBeNull();
    expect(server.output()).not.toMatch(/warning|error|⚠|⨯/i);
  });
});
