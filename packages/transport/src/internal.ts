/** Internals for other Quorate packages and tests. */
export * from "./links.ts";
export {
  commonNameOf,
  isSignedBy,
  nodeIdsOf,
  nodeUri,
  parseCertificates,
  shortFingerprint,
} from "./websocket/certificates.ts";
