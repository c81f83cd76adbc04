/** No error shows a credential, even one that was given in the wrong place or form. */
import { writeFileSync } from "node:fs";
import { inspect } from "node:util";
import { connect, join } from "quorate";
import { startNode } from "quorate/raft";
import { describe, expect, it } from "vitest";
import { connectionOptions } from "../../packages/cli/src/commands/connection.ts";
import { runEtcd } from "../../packages/cli/src/commands/import/command.ts";
import { nodeOptions } from "../../packages/cli/src/node/options.ts";
import { addressIn } from "../../packages/cli/src/optionValues.ts";
import { parseInvocation } from "../../packages/cli/src/program.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { certificate, key } from "../transport/certificates.ts";

const hidden = "73519046";
const pem = `-----BEGIN PRIVATE KEY-----\n${hidden}\n-----END PRIVATE KEY-----\n`;
const listen = "ws://127.0.0.1:0";
const endpoints = ["ws://127.0.0.1:1"];
const node = { id: "a", listen, "data-dir": "unused" };
const urls = [
  `ws://user:${hidden}@host:1`,
  `ws://:${hidden}@host:1`,
  `ws://${hidden}@host:1`,
  `ws://user:a@b/${hidden}@host:1`,
  `user:${hidden}@host:1`,
  `ws://host:1?token=${hidden}`,
];

/** Also inspects the error's stack, fields and causes, as a logger does. */
async function expectHidden(fail: () => unknown, message: string | RegExp = ""): Promise<void> {
  const failing = (async () => fail())();
  await expect(failing).rejects.toThrow(message || undefined);
  expect(inspect(await failing.catch((error) => error), { depth: null })).not.toContain(hidden);
}

function withConfig(content: string): Promise<unknown> {
  const config = `${temporaryDirectory()}/node.json`;
  writeFileSync(config, content);
  return nodeOptions({ ...node, config }, {});
}

const calls = {
  connect: (options: object) => connect({ endpoints, ...options }),
  join: (options: object) => join({ id: "a", memory: true, listen, ...options }),
  startNode: (options: object) =>
    startNode({ id: "a", memory: true, peers: { a: listen }, machine: { apply() {} }, ...options }),
};

describe.each(Object.entries(calls))("%s()", (name, call) => {
  const files = ["secretFile", "certFile", "keyFile", "caFile", ...(name === "connect" ? ["tokenFile"] : [])];
  const setting = (option: string, value: unknown): object =>
    /^(secret|token)/.test(option) ? { [option]: value } : { tls: { [option]: value } };

  it.each(files)("names %s and the error code, but not the value", async (option) => {
    await expectHidden(() => call(setting(option, pem)), new RegExp(`${option} .*ENOENT.*path`));
    for (const value of [
      `${hidden}\0`,
      hidden.repeat(1_000),
      Number(hidden),
      [hidden],
      Buffer.from(hidden),
    ]) {
      await expectHidden(() => call(setting(option, value)), new RegExp(`${option} .*path`));
    }
  });

  it("hides an invalid credential", async () => {
    for (const option of files.map((file) => file.replace("File", ""))) {
      for (const value of [`${hidden} x`, Number(hidden), { hidden }]) {
        await expectHidden(() => call(setting(option, value)));
      }
    }
    await expectHidden(() => call({ tls: pem }), "tls");
  });

  it.each(urls)("hides the credential in %s", async (url) => {
    const addresses = {
      connect: [
        { endpoints: [url] },
        { endpoints: url },
        { endpoints: undefined, env: { QUORATE_ENDPOINTS: url } },
      ],
      join: [
        { listen: url },
        { seeds: [url] },
        { peers: { a: url } },
        { env: { QUORATE_PEERS: `a=${url},b` } },
        { etcd: { listen: url.replace("ws", "http") } },
      ],
      startNode: [{ listen: url }, { peers: { a: url } }],
    };
    for (const options of addresses[name as keyof typeof calls]) await expectHidden(() => call(options), "…");
  });
});

it.each(["SECRET_FILE", "TOKEN_FILE", "TLS_CERT", "TLS_KEY", "TLS_CA"])(
  "names QUORATE_%s and the error code, but not the value",
  async (name) => {
    const env = { [`QUORATE_${name}`]: pem };
    const message = new RegExp(`QUORATE_${name} .*ENOENT.*path`);
    await expectHidden(() => calls.connect({ env }), message);
    await expectHidden(() => calls.connect(connectionOptions({}, env).credentials), message);
    if (name === "TOKEN_FILE") return;
    await expectHidden(() => calls.join({ env, singleNode: true }), message);
    await expectHidden(() => nodeOptions(node, env), message);
  },
);

describe("the command line", () => {
  it.each(["secret-file", "token-file", "tls-cert", "tls-key", "tls-ca"])("hides --%s", async (flag) => {
    const message = new RegExp(`--${flag} .*path`);
    await expectHidden(() => connectionOptions({ [flag]: hidden }, {}), message);
    await expectHidden(() => parseInvocation(["get", "k", `--${flag}`, pem]), message);
    if (flag !== "token-file") await expectHidden(() => nodeOptions({ ...node, [flag]: pem }, {}), message);
  });

  it.each(["source-ca", "source-cert", "source-key", "source-password-file"])("hides --%s", async (flag) => {
    const file = `${temporaryDirectory()}/pem`;
    writeFileSync(file, certificate + key);
    const run = (path: string) =>
      runEtcd(["host:1"], {
        "source-cert": file,
        "source-key": file,
        "source-user": "a",
        [flag]: path,
      });
    await expectHidden(() => run(pem), new RegExp(`--${flag} .*ENOENT`));
    writeFileSync(`${file}.utf16`, `\ufeff${pem}`, "utf16le");
    await expectHidden(() => run(`${file}.utf16`), new RegExp(`--${flag} .*UTF-8`));
  });

  it.each([
    [["get", "k", `--token=${hidden}`]],
    [["get", "k", "--token", hidden]],
    [["--token", hidden, "get", "k"]],
    [["user", "--secret", hidden, "list"]],
    [["doctor", "dir", `--tls-key=${pem}`]],
  ])("hides the value of an unknown option in %j", (args) =>
    expectHidden(() => parseInvocation(args), /unknown option '--(token|secret|tls-key)/),
  );

  it.each(urls)("hides the credential in %s", (url) =>
    expectHidden(() => addressIn(url, "--listen", false), "…"),
  );
});

describe("the config file", () => {
  it.each([
    [{ secretFile: hidden }, /secretFile in the --config file .*ENOENT/],
    [{ secretFile: Number(hidden) }, /secretFile must be a path/],
    [{ tls: { cert: "node.json", key: pem } }, /tls.key in the --config file .*ENOENT/],
    [{ tls: pem }, /tls must be an object/],
    [{ secret: hidden }, /Unknown option secret/],
  ])("hides the value in %j", (config, message) =>
    expectHidden(() => withConfig(JSON.stringify(config)), message),
  );

  it("quotes no text that is not JSON", async () => {
    await expectHidden(() => withConfig(`x${hidden}`), "is not JSON");
    await expectHidden(() => withConfig(`{"secret": x${hidden}}`), "is not JSON");
    await expectHidden(() => withConfig(`{\n"secret": "${hidden}",\n}`), "line 3");
  });
});

it("hides a token that is given in place of its id", async () => {
  await using cluster = await join({ id: "a", memory: true });
  await cluster.users.add("app");
  await expectHidden(() => cluster.users.revokeToken("app", hidden as never));
});

it.each(urls)("hides the credential in the address %s of a member", async (url) => {
  await using cluster = await join({ id: "a", memory: true });
  await expectHidden(() => cluster.members.move("a", url));
});
