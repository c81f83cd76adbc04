/** `quorate cert`. Every subcommand ends by listing the certificates in the directory. */
import { isIP } from "node:net";
import { listFormat } from "@quorate/base";
import { isAccessName } from "@quorate/protocol";
import { isNodeId } from "@quorate/raft";
import type { Run } from "../../commandSpec.ts";
import { UsageError } from "../../errors.ts";
import { integerOption, textOption } from "../../optionValues.ts";
import { print, textTable } from "../../textTable.ts";
import { CertificateDirectory } from "./directory.ts";
import type { Subject } from "./issue.ts";

export const runCa: Run = listing((directory, days) => directory.createAuthority(days));
export const runNode: Run = listing((directory, days, names) => directory.issue(names.map(parseNode), days));
export const runClient: Run = listing((directory, days, names) =>
  directory.issue(names.map(parseClient), days),
);
export const runRenew: Run = listing((directory, days) => directory.renew(days));
export const runRotateCa: Run = listing((directory, days) => directory.rotateAuthority(days));
export const runRetireCa: Run = listing((directory) => directory.retireAuthorities());
export const runList: Run = listing(() => {});

function listing(
  change: (directory: CertificateDirectory, days: number | undefined, names: readonly string[]) => unknown,
): Run {
  return async (names, given) => {
    const directory = new CertificateDirectory(textOption(given, "certs-dir") ?? "certs");
    await change(directory, integerOption(given, "days", { from: 1, to: 36_500 }), names);
    const certificates = directory.list();
    const rows = certificates.map(({ file, name, expires, fingerprint, issuer, hosts }) => [
      file,
      name,
      expires.slice(0, 10),
      fingerprint,
      issuer ?? "untrusted",
      hosts.join(","),
    ]);
    print(
      given,
      certificates,
      textTable(["FILE", "NAME", "EXPIRES", "FINGERPRINT", "ISSUER", "HOSTS"], rows),
    );
  };
}

function parseNode(text: string): Subject {
  const [name = "", list, ...rest] = text.split("=");
  const hosts = list === undefined ? [] : (listFormat.parse(list) ?? [""]);
  const isHost = (host: string): boolean => isIP(host) !== 0 || /^(\*\.)?[\w-]+(\.[\w-]+)*$/.test(host);
  if (!isNodeId(name) || rest.length > 0 || !hosts.every(isHost)) {
    throw new UsageError(
      `A node must have the form ID=HOST,HOST without schemes or ports, but is "${text}".`,
    );
  }
  return { kind: "node", name, hosts: [...new Set([...hosts, "localhost", "127.0.0.1", "::1"])] };
}

function parseClient(name: string): Subject {
  if (isAccessName(name)) return { kind: "client", name };
  throw new UsageError(
    `Invalid user name "${name}". A user name must have 1 to 64 characters, each of which is a letter, ` +
      "a digit or one of _ . @ -. It must start with a letter or a digit.",
  );
}
