/** Secrets, tokens and PEM files, as people save them. */
import { createPrivateKey, generateKeyPairSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { rootCertificates } from "node:tls";
import { silentLogger } from "@quorate/base";
import { type TlsOptions, websocketNetwork } from "@quorate/transport";
import { CredentialStore } from "@quorate/transport/internal";
import { afterEach, describe, expect, it } from "vitest";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { authority, certificate, intermediate, key, otherAuthority } from "./certificates.ts";
import { closeAll, dialled, listen } from "./tcp.ts";

afterEach(closeAll);

const value = "0123456789abcdef0123456789abcdef";

function fileWith(content: string | Uint8Array): string {
  const path = `${temporaryDirectory()}/credential`;
  writeFileSync(path, content);
  return path;
}

describe.each(["secret", "token"])("a %s", (name) => {
  function read(content: string | Uint8Array, option = `${name}File`): readonly string[] {
    const settings = { [option]: option === name ? content : fileWith(content) };
    const { secrets, token } = new CredentialStore(settings, silentLogger).current;
    return token === undefined ? secrets : [token];
  }

  it.each([
    `\ufeff${value}\r\n`,
    ` ${value} \t`,
    `${value}\r`,
    `# Quorate's credential\r${value}\n\n #${value}0`,
  ])("is read from %j", (text) => expect([read(text), read(text, name)]).toEqual([[value], [value]]));

  it("is not the path of its file", () => {
    expect(() => read(fileWith(value), name)).toThrow(`is the path of a file. Give it as ${name}File`);
  });

  it.each(["abcdefghijklmnopqrstuvwxyz==", `//${value}+=`, `$"a#b'=${value}`])("may be %s", (text) =>
    expect(read(text)).toEqual([text]),
  );

  it.each([
    [`#${value}`, /only comments/],
    [`\n${value} # new`, /^Line 2 .* comment/],
    [`// ${value}`, /^Line 1 .* comment/],
    [`# new\r\n"${value}"`, /^Line 2 .* quotes/],
    [`QUORATE_SECRET=${value}`, /NAME=value/],
    [`$(echo ${value})`, /no shell has expanded/],
    [Buffer.from(value, "utf16le"), /invisible character/],
    [Buffer.from(`\ufeff${value}`, "utf16le"), /File or QUORATE_.* is not UTF-8/],
  ])("is refused, and not quoted, in case %#", (content, message) => {
    expect(() => read(content)).toThrow(message);
    expect(() => read(content)).not.toThrow(value);
  });
});

it("a reload removes a secret that has been commented out", () => {
  const secretFile = fileWith(`${value}\nthe previous passphrase`);
  const store = new CredentialStore({ secretFile }, silentLogger);
  expect(store.current.secrets).toEqual([value, "the previous passphrase"]);
  writeFileSync(secretFile, `${value}\n# the previous passphrase`);
  store.reload();
  expect(store.current.secrets).toEqual([value]);
});

describe("PEM files", () => {
  const own = { cert: certificate, key, ca: authority };
  const indented = (pem: string): Buffer => Buffer.from(`\ufeff${pem.replace(/^/gm, "  ")}`);
  const privateKey = createPrivateKey(key);
  const encrypted = { format: "pem", cipher: "aes-128-cbc", passphrase: "secret" } as const;
  const ed25519 = generateKeyPairSync("ed25519").privateKey.export({ type: "pkcs8", format: "pem" });

  it.each<[string, TlsOptions]>([
    ["joined without a line break", { ca: otherAuthority.trim() + authority, key: certificate.trim() + key }],
    [
      "indented",
      { ca: indented(otherAuthority + authority), cert: indented(certificate), key: indented(key) },
    ],
  ])("admit a client of the second authority if they are %s", async (_, tls) => {
    const { listener, helloCount } = await listen({ tls: { ...own, ...tls } }, "wss://127.0.0.1:0");
    await dialled(websocketNetwork({ tls: own }), listener.address);
    expect(helloCount()).toBe(1);
  });

  it("may list all public roots", () => {
    const { current } = new CredentialStore({ tls: { ca: rootCertificates.join("\n") } }, silentLogger);
    expect(current.authorities).toHaveLength(new Set(rootCertificates).size);
  });

  it.each<[RegExp, TlsOptions]>([
    [/only root certificates, but "staging" is not self-signed/, { ca: authority + intermediate }],
    [/tls.ca .* does not start with/, { ca: otherAuthority.replace("-----BEGIN", "BEGIN") + authority }],
    [/tls.ca .* certificate 2 is incomplete/, { ca: authority + otherAuthority.slice(0, 99) }],
    [/tls.key .* not the key of the certificate "Quorate test node"/, { key: ed25519 }],
    [/tls.key .* encrypted/, { key: privateKey.export({ type: "pkcs8", ...encrypted }) }],
    [/tls.key .* encrypted/, { key: privateKey.export({ type: "sec1", ...encrypted }) }],
    [/tls.key is not PEM .* DER/, { key: privateKey.export({ type: "pkcs8", format: "der" }) }],
    [/tls.key .* no PEM private key/, { key: certificate }],
  ])("are refused with %s", (message, tls) => {
    expect(() => websocketNetwork({ tls: { ...own, ...tls } })).toThrow(message);
  });
});
