/** Builds the two releases of an upgrade test. */
import { execFile } from "node:child_process";
import { cpSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { promisify } from "node:util";
import { release } from "@quorate/base";
import { latestClusterVersion } from "@quorate/protocol";
import type { Cluster, connect, PutOptions } from "quorate";
import { root } from "../../tidy/repoFiles.ts";

export interface Release {
  /** The script of the command. */
  readonly bin: string;
  readonly connect: typeof connect;
}

/** The API that the patch adds. */
export type NextCluster = Cluster & { setBanner(text: string): Promise<void>; banner(): Promise<string> };
export const announce = { announce: true } as PutOptions;

export const nextVersion: number = latestClusterVersion + 1;
export const nextRelease = "999.0.0";

/** In a replacement, `$&` stands for the text that was found. */
type Edit = readonly [file: string, find: string | RegExp, replacement: string];

const importSince = 'import { since } from "@quorate/base/pure";\n$&';
const endOfTable = (name: string): RegExp => new RegExp(`const ${name} = [^]*?\\n(?=}\\)?;)`);

/** Changes the start and every word of a text, so that no comparison with the old text can succeed. */
const reworded = (text: string): string => `("~" + ${text}.toUpperCase().replace(/ /g, "_"))`;
export const rewordedText = /^~[^a-z ]+$/;

/** Follows "Adding a cluster version" in CONTRIBUTING.md, and the sections after it. */
const patch: readonly Edit[] = [
  ["base/src/release.ts", release, nextRelease],
  ["protocol/src/commands/table.ts", /(?<=latestClusterVersion: number = )\d+/, String(nextVersion)],

  // Every warning, problem, refusal and close reason is reworded, at the places through which all of them pass.
  ["base/src/pure/codes.ts", "defineProperty({ code, message", `$&: ${reworded("message")}`],
  [
    "protocol/src/rpc/admin.ts",
    /truncatedText\(maxMessageChars\)/g,
    `convert($&, (text: string) => text && ${reworded("text")}, (text) => text)`,
  ],
  ["transport/src/websocket/http.ts", "refusal.reason", reworded("$&")],
  ["transport/src/websocket/channel.ts", /(?<=\$\{)end\.reason/, reworded("$&")],

  // A new warning.
  ["base/src/pure/codes.ts", "warningCodes = [", '$& "NO_BANNER",'],
  ["base/src/pure/conditions.ts", "interface WarningFacts {", "$& NO_BANNER: unknown;"],
  ["protocol/src/statusTexts.ts", "  ROLLED_BACK: quote,", '$& NO_BANNER: () => "No banner is set.",'],
  ["kv/src/server/server.ts", /^import/m, 'import { warningOf as worded } from "@quorate/protocol";\n$&'],
  [
    "kv/src/server/server.ts",
    "quotaWarning(host.store),",
    'host.store.banner === "" ? worded({ code: "NO_BANNER" }) : undefined, $&',
  ],

  // New state.
  ["kv/src/machine/state/store.ts", "  release: string;", "$& banner: string;"],
  ["kv/src/machine/state/store.ts", 'release: "",', '$& banner: "",'],
  ["kv/src/machine/state/store.ts", "release: state.release,", "$& banner: state.banner,"],
  ["kv/src/machine/snapshot/sections.ts", "type PartlyHere =", '$& "banner" |'],
  [
    "kv/src/machine/snapshot/sections.ts",
    "  machineCommands,",
    `$& banner: section({
      tag: 250,
      record: keyField,
      list: (view) => (view.banner === "" ? [] : [view.banner]),
      restore: each((state, banner) => { state.banner = banner; }),
    }),`,
  ],
  [
    "kv/src/machine/snapshot/hashState.ts",
    "state.etcdUrls.size,",
    `$& ...(state.version >= ${nextVersion} ? [state.banner.length] : []),`,
  ],

  // A new command.
  [
    "protocol/src/commands/kv.ts",
    "export const kvCommands = {",
    `$& setBanner: command({ opcode: 120, since: ${nextVersion}, access: "admin", fields: { text: keyField } }),`,
  ],
  [
    "kv/src/machine/apply.ts",
    "  ...kvHandlers,",
    "$& setBanner: ({ state }, { text }) => { state.banner = text; return nothing; },",
  ],
  ["kv/src/server/costs/table.ts", "  addUser: small,", "$& setBanner: small,"],

  // A new field of a command.
  ["protocol/src/commands/kv.ts", "const put = {", `$& announce: since(${nextVersion}, flag),`],
  [
    "kv/src/machine/keys/writes.ts",
    '  return refusal ?? { kind: "put"',
    "if (command.announce && !refusal) state.banner = key; $&",
  ],
  ["client-base/src/api/kv.ts", /interface PutOptions[^{]*{/, "$& readonly announce?: boolean;"],
  ["client/src/options.ts", "const expiring = {", "$& announce: boolean,"],
  ["client/src/kv/store.ts", "...ttlOf(options),", "$& ...(options.announce && { announce: true }),"],

  // A new field in a list inside the response that every client needs first.
  ["protocol/src/rpc/admin.ts", /^import/m, importSince],
  [
    "protocol/src/rpc/admin.ts",
    "const reportedMember = struct({",
    `$& rack: since(${nextVersion}, optional(idField)),`,
  ],
  ["kv/src/server/handlers/dispatch.ts", "id: nodeIdOf(each.id),", '$& rack: "r1",'],

  // A new request.
  [
    "protocol/src/rpc/requests.ts",
    endOfTable("requestSpecs"),
    '$& getBanner: request({ ...homeRead, fields: {}, response: "banner", access: "user" }),',
  ],
  ["protocol/src/rpc/responses.ts", endOfTable("responseBody"), "$& banner: { text: idField },"],
  [
    "kv/src/server/handlers/dispatch.ts",
    'case "listAccess":',
    `case "getBanner":
      return this.#linearizable(context, () => ({ kind: "banner", text: this.#ports.host.store.banner })); $&`,
  ],

  // The client's methods.
  [
    "client/src/api/cluster.ts",
    "  upgrade(",
    "setBanner(text: string): Promise<void>; banner(): Promise<string>; $&",
  ],
  [
    "client/src/admin/cluster.ts",
    "type Maintenance =",
    `type BannerMethods = Pick<import("../api/cluster.ts").Cluster, "setBanner" | "banner">;
    export function bannerMethods(ports: RequestPorts): BannerMethods {
      return {
        async setBanner(text: string) {
          const proposal = encodeProposal({ origin: { kind: "anonymous" }, command: { kind: "setBanner", text } });
          await query(ports, { kind: "execute", proposal }, {}, { effect: "idempotent" });
        },
        banner: async () => (await query(ports, { kind: "getBanner" }, {})).body.text,
      };
    } $&`,
  ],
  ["client/src/client.ts", /^import/m, 'import { bannerMethods } from "./admin/cluster.ts";\n$&'],
  ["client/src/client.ts", "    upgrade:", "...bannerMethods(requestPorts), $&"],
];

/** Resolves with the standard output. */
export function run(command: string, args: readonly string[], cwd?: string): Promise<string> {
  return promisify(execFile)(command, args, { cwd }).then(
    ({ stdout }) => stdout,
    (cause) => Promise.reject(new Error(`${cause.message}${cause.stdout}`, { cause })),
  );
}

function releaseIn(folder: string): Release {
  return { bin: join(folder, "dist/bin.js"), connect: createRequire(import.meta.url)(folder).connect };
}

export const thisRelease = (): Release => releaseIn(join(root, "packages/quorate/dist/package"));

/** Returns the new text of each file in `packages` that the next release changes. Throws if an edit does not apply. */
export function patchedSources(): ReadonlyMap<string, string> {
  const sources = new Map<string, string>();
  for (const [file, find, replacement] of patch) {
    const text = sources.get(file) ?? readFileSync(join(root, "packages", file), "utf8");
    const patched = text.replace(find, replacement);
    if (patched === text) throw new Error(`The patch is out of date: ${file} does not contain ${find}.`);
    sources.set(file, patched);
  }
  return sources;
}

/** Patches a copy of the sources, and compiles and bundles it. */
export async function buildNextRelease(directory: string): Promise<Release> {
  for (const name of ["packages", "scripts", "package.json", "tsconfig.base.json"]) {
    cpSync(join(root, name), join(directory, name), {
      recursive: true,
      verbatimSymlinks: true,
      preserveTimestamps: true,
    });
  }
  symlinkSync(join(root, "node_modules"), join(directory, "node_modules"));
  for (const [file, text] of patchedSources()) writeFileSync(join(directory, "packages", file), text);
  await run(join(root, "node_modules/.bin/tsc"), ["-b", "packages/quorate"], directory);
  await run(process.execPath, ["packages/quorate/makeBundle.js"], directory);
  return releaseIn(join(directory, "packages/quorate/dist/package"));
}
