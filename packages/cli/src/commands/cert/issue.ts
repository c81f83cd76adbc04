/** Issues ECDSA P-256 certificates (RFC 5280). Only `quorate cert` loads this module. */
import "reflect-metadata"; // @peculiar/x509 needs this polyfill when it loads.
import { createPrivateKey, KeyObject, randomBytes, webcrypto } from "node:crypto";
import { isIP } from "node:net";
import * as x509 from "@peculiar/x509";
import { issueTimeUri, nodeUri } from "@quorate/transport/internal";

/** A certificate and its private key, in PEM format. */
export interface KeyPair {
  readonly cert: string;
  readonly key: string;
}

export type Subject =
  | { readonly kind: "node"; readonly name: string; readonly hosts: readonly string[] }
  | { readonly kind: "client"; readonly name: string };

const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
const dayMs = 86_400_000;
/** Certificates are backdated by this much, so that they are also valid on a machine whose clock is behind. */
const backdateMs = 3_600_000;

export function issueAuthority(days: number): Promise<KeyPair> {
  // Add a random suffix, so that the old and the new authority have different names during a rotation.
  return issue(`Quorate CA ${randomBytes(4).toString("hex")}`, days, undefined, [
    new x509.BasicConstraintsExtension(true, 0, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
  ]);
}

/**
 * Issues a certificate that expires no later than the authority's certificate. A client certificate cannot be used by a
 * server.
 */
export function issueCertificate(authority: KeyPair, subject: Subject, days: number): Promise<KeyPair> {
  const { clientAuth, serverAuth } = x509.ExtendedKeyUsage;
  const extensions: x509.Extension[] = [
    new x509.BasicConstraintsExtension(false, undefined, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
    new x509.ExtendedKeyUsageExtension(subject.kind === "node" ? [serverAuth, clientAuth] : [clientAuth]),
  ];
  if (subject.kind === "node") {
    const hosts = subject.hosts.map((value) => ({ type: isIP(value) ? "ip" : "dns", value }) as const);
    extensions.push(
      new x509.SubjectAlternativeNameExtension([{ type: "url", value: nodeUri(subject.name) }, ...hosts]),
    );
  } else {
    extensions.push(
      new x509.SubjectAlternativeNameExtension([{ type: "url", value: issueTimeUri(Date.now()) }]),
    );
  }
  return issue(subject.name, days, authority, extensions);
}

async function issue(
  name: string,
  days: number,
  authority: KeyPair | undefined,
  extensions: readonly x509.Extension[],
): Promise<KeyPair> {
  const { publicKey, privateKey } = await webcrypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
  const issuer = authority && new x509.X509Certificate(authority.cert);
  const subject = new x509.Name([{ CN: [{ utf8String: name }] }]);
  const certificate = await x509.X509CertificateGenerator.create({
    subject,
    issuer: issuer?.subjectName ?? subject,
    notBefore: new Date(Date.now() - backdateMs),
    notAfter: new Date(Math.min(Date.now() + days * dayMs, issuer?.notAfter.getTime() ?? Infinity)),
    publicKey,
    signingKey: authority === undefined ? privateKey : await importKey(authority.key),
    signingAlgorithm: algorithm,
    extensions: [
      ...extensions,
      await x509.SubjectKeyIdentifierExtension.create(publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(issuer?.publicKey ?? publicKey),
    ],
  });
  const key = KeyObject.from(privateKey).export({ type: "pkcs8", format: "pem" }).toString();
  return { cert: `${certificate.toString("pem").trim()}\n`, key };
}

function importKey(pem: string): Promise<webcrypto.CryptoKey> {
  const der = createPrivateKey(pem).export({ type: "pkcs8", format: "der" });
  return webcrypto.subtle.importKey("pkcs8", der, algorithm, false, ["sign"]);
}
