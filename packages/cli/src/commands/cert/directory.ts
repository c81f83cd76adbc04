/**
 * The directory that `quorate cert` maintains:
 *
 *     ca.crt                            all trusted authorities, newest first
 *     ca.key                            the key of the authority that signs new certificates
 *     node-ID.crt, node-ID.key
 *     client-USER.crt, client-USER.key
 */

import { createPrivateKey, type X509Certificate } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { errorText } from "@quorate/base";
import {
  commonNameOf,
  decodePem,
  isSignedBy,
  nodeIdsOf,
  parseCertificates,
  shortFingerprint,
} from "@quorate/transport/internal";
import { UsageError } from "../../errors.ts";
import { issueAuthority, issueCertificate, type KeyPair, type Subject } from "./issue.ts";

export interface CertificateSummary {
  readonly file: string;
  readonly kind: "ca" | "node" | "client";
  readonly name: string;
  readonly hosts: readonly string[];
  /** In ISO 8601 format. */
  readonly expires: string;
  readonly fingerprint: string;
  /** The fingerprint of the authority in ca.crt that signed this certificate, if any. */
  readonly issuer: string | null;
}

export class CertificateDirectory {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  async createAuthority(days = 3_650): Promise<void> {
    if (["ca.crt", "ca.key"].some((file) => existsSync(join(this.#path, file)))) {
      throw new UsageError(
        `${this.#path} already has an authority. To replace it, run quorate cert rotate-ca.`,
      );
    }
    mkdirSync(this.#path, { recursive: true, mode: 0o700 });
    // The directory is often inside the user's repository. Leave a directory that has other files alone.
    if (readdirSync(this.#path).length === 0) this.#write({ ".gitignore": "*\n" });
    else process.stderr.write(`Keep the *.key files in ${this.#path} out of version control.\n`);
    const { cert, key } = await issueAuthority(days);
    this.#write({ "ca.crt": cert, "ca.key": key });
  }

  /** Adds a new authority. This works even if the key of the previous authority is lost. */
  async rotateAuthority(days = 3_650): Promise<void> {
    const previous = this.#read("ca.crt", parseCertificates).join("");
    const { cert, key } = await issueAuthority(days);
    this.#write({ "ca.crt": cert + previous, "ca.key": key });
  }

  retireAuthorities(): void {
    const { cert, fingerprint } = this.#signer();
    const outdated = this.list().filter(({ kind, issuer }) => kind !== "ca" && issuer !== fingerprint);
    if (outdated.length > 0) {
      throw new UsageError(
        `An earlier authority signed ${outdated.map(({ file }) => file).join(", ")}. ` +
          "Run quorate cert renew, distribute the renewed files, and try again. Nothing was changed.",
      );
    }
    this.#write({ "ca.crt": cert });
  }

  async issue(subjects: readonly Subject[], days = 365): Promise<void> {
    for (const subject of subjects) await this.#issue(`${subject.kind}-${subject.name}.crt`, subject, days);
  }

  async renew(days = 365): Promise<void> {
    for (const { file, kind, name, hosts } of this.list()) {
      if (kind !== "ca") await this.#issue(file, { kind, name, hosts }, days);
    }
  }

  list(): readonly CertificateSummary[] {
    const authorities = this.#read("ca.crt", parseCertificates);
    const files = readdirSync(this.#path).filter((file) => /^(node|client)-.+\.crt$/.test(file));
    return ["ca.crt", ...files.sort()].flatMap((file) =>
      this.#read(file, parseCertificates).map((certificate) => summarize(file, certificate, authorities)),
    );
  }

  async #issue(file: string, subject: Subject, days: number): Promise<void> {
    const { cert, key } = await issueCertificate(this.#signer(), subject, days);
    this.#write({ [file]: cert, [file.replace(/crt$/, "key")]: key });
  }

  #signer(): KeyPair & { readonly fingerprint: string } {
    const key = this.#read("ca.key", createPrivateKey);
    const certificate = this.#read("ca.crt", parseCertificates).find((each) => each.checkPrivateKey(key));
    if (
      certificate === undefined ||
      Date.parse(certificate.validTo) < Date.now() ||
      key.asymmetricKeyDetails?.namedCurve !== "prime256v1"
    ) {
      throw new UsageError(
        `${join(this.#path, "ca.key")} cannot sign certificates. It must be a P-256 key, and ca.crt must ` +
          "contain an unexpired certificate for it. Run quorate cert rotate-ca.",
      );
    }
    return {
      cert: certificate.toString(),
      key: this.#read("ca.key", String),
      fingerprint: shortFingerprint(certificate),
    };
  }

  #read<T>(file: string, parse: (text: string) => T): T {
    const path = join(this.#path, file);
    if (!existsSync(path)) {
      throw new UsageError(`${path} does not exist. Check --certs-dir, or run quorate cert ca first.`);
    }
    try {
      return parse(decodePem(readFileSync(path), "The file"));
    } catch (error) {
      throw new UsageError(`Cannot read ${path}: ${errorText(error)}.`);
    }
  }

  /**
   * Writes all files under temporary names, and then renames them. A full disk therefore cannot leave a new certificate
   * with an old key.
   */
  #write(files: Readonly<Record<string, string>>): void {
    const temporary = (file: string): string => join(this.#path, `.${file}.${process.pid}`);
    try {
      for (const [file, text] of Object.entries(files)) {
        writeFileSync(temporary(file), text, { mode: 0o600, flag: "wx", flush: true });
      }
      for (const file of Object.keys(files)) renameSync(temporary(file), join(this.#path, file));
    } finally {
      for (const file of Object.keys(files)) rmSync(temporary(file), { force: true });
    }
  }
}

function summarize(
  file: string,
  certificate: X509Certificate,
  authorities: readonly X509Certificate[],
): CertificateSummary {
  const { subjectAltName = "" } = certificate;
  const [node] = nodeIdsOf(subjectAltName);
  const issuer = authorities.find((authority) => isSignedBy(certificate, authority));
  const leafKind = node === undefined ? "client" : "node";
  return {
    file,
    kind: certificate.ca || file === "ca.crt" ? "ca" : leafKind,
    name: node ?? commonNameOf(certificate) ?? "",
    hosts: subjectAltName.split(", ").flatMap((name) => /^(?:DNS|IP Address):(.+)/.exec(name)?.[1] ?? []),
    expires: new Date(certificate.validTo).toISOString(),
    fingerprint: shortFingerprint(certificate),
    issuer: issuer === undefined ? null : shortFingerprint(issuer),
  };
}
