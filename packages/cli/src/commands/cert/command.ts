/** `quorate cert`. Every subcommand ends by listing the certificates in the directory. */
import { isIP } from "node:net";
import { listFormat } from "@quorate/base";
import { isAccessName } from "@quorate/protocol";
import { isNodeId } from "@quorate/raft";
import { exitCodes, UsageError } from "../../errors.ts";
import { integerOption, textOption } from "../../optionValues.ts";
import type { ParsedOptions } from "../../program.ts";
import { textTable } from "../../textTable.ts";
import { CertificateDirectory } from "./directory.ts";
import type { Subject } from "./issue.ts";

export async function runCert(positionals: readonly string[], given: ParsedOptions): Promise<number> {
  const [action, ...names] = positionals;
  const directory = new CertificateDirectory(textOption(given, "certs-dir") ?? "certs");
  const days = integerOption(given, "days", { from: 1, to: 36_500 });
  if (action === "ca") await directory.createAuthority(days);
  else if (action === "node") await directory.issue(names.map(parseNode), days);
  else if (action === "client") await directory.issue(names.map(parseClient), days);
  else if (action === "renew") await directory.renew(days);
  else if (action === "rotate-ca") await directory.rotateAuthority(days);
  else if (action === "retire-ca") directory.retireAuthorities();
  const certificates = directory.list();
  const lines = given.json
    ? certificates.map((certificate) => JSON.stringify(certificate))
    : textTable(
        ["FILE", "NAME", "EXPIRES", "FINGERPRINT", "ISSUER", "HOSTS"],
        certificates.map(({ file, name, expires, fingerprint, issuer, hosts }) => [
          file,
          name,
          expires.slice(0, 10),
          fingerprint,
          issuer ?? "untrusted",
          hosts.join(","),
        ]),
      );
  process.stdout.write(`${lines.join("\n")}\n`);
  return exitCodes.done;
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
