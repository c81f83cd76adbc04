/**
 * The handshake and framing of the client protocol, shared by client and server. The protocol layer validates
 * fields, and the transport serializes them.
 */

import { createHash } from "node:crypto";
import {
  type Caller,
  estimateBytes,
  type Hello,
  hasFullAccess,
  type Network,
  type Undecoded,
} from "@quorate/base";
import {
  type Announcement,
  type ByteString,
  byteStringOf,
  changeBytes,
  latestClusterVersion,
  maxRenewalsPerRequest,
  maxRequestBytes,
  type Request,
  type RequestBody,
  type Response,
  type ResponseBody,
  requestBody,
  requestsFromWire,
  requestsToWire,
  responseBody,
  responsesFromWire,
  responsesToWire,
  resultBytes,
} from "@quorate/protocol";
import { formatVersions, type Negotiated, negotiate, readCount, type VersionRange } from "./codec/hello.ts";
import { pack, unpack, unpackBatches } from "./codec/msgpack.ts";
import { frameTargetBytes } from "./limits.ts";

export { endpoint, fullAddress } from "./network/address.ts";

/** Estimated size of a request or response, excluding keys, values and messages. */
const overheadBytes = 64;

/**
 * Packs requests, in order, into frames with an estimated size of at most `frameTargetBytes`. A request that exceeds
 * this size gets its own frame.
 */
export function requestFrames(requests: readonly Request[]): Uint8Array[] {
  return split(requests, (request) => requestBytes(request.body)).map((some) => pack(requestsToWire(some)));
}

export function responseFrames(responses: readonly Response[]): Uint8Array[] {
  return split(responses, (response) => responseBytes(response.body)).map((some) =>
    pack(responsesToWire(some)),
  );
}

export function announcementFrame(body: Announcement): Uint8Array {
  return pack(responsesToWire([{ id: 0, body }]));
}

/** Returns undefined if any part of the frame is malformed. */
export function readRequests(frame: Uint8Array): readonly Request[] | undefined {
  const requests = requestsFromWire(unpack(frame));
  return requests?.every((request) => "body" in request) ? requests : undefined;
}

/** A frame up to this size is decoded in one step. */
const smallFrameBytes = 16_384;
/** The limits for decoding one request. No valid request exceeds them. */
const maxRequest = { values: 4 * maxRenewalsPerRequest, bytes: maxRequestBytes + overheadBytes };

/**
 * Returns the requests of a frame, with undefined in place of a malformed part. A large frame is copied and then
 * decoded incrementally, so the caller may reuse `frame` and read the requests over several turns of the event loop.
 */
export function requestsIn(frame: Uint8Array): Iterator<Request | Undecoded | undefined> {
  if (frame.length <= smallFrameBytes) return (requestsFromWire(unpack(frame)) ?? [undefined]).values();
  return decodeIncrementally(Uint8Array.prototype.slice.call(frame));
}

function* decodeIncrementally(frame: Uint8Array): Generator<Request | Undecoded | undefined, void> {
  for (const batch of unpackBatches(frame, maxRequest)) yield* requestsFromWire(batch) ?? [undefined];
}

export function readResponses(frame: Uint8Array): readonly Response[] | undefined {
  return responsesFromWire(unpack(frame));
}

/** Returns the approximate size on the wire. The most frequent kinds are sized without a pass over their table. */
export function requestBytes(body: RequestBody): number {
  if (body.kind === "execute") return overheadBytes + body.proposal.length;
  if (body.kind === "get") return overheadBytes + body.key.length;
  return Math.max(overheadBytes, estimateBytes(requestBody, body));
}

export function responseBytes(body: ResponseBody): number {
  switch (body.kind) {
    case "executed":
      return overheadBytes + resultBytes(body.result);
    case "executedAll":
      return body.responses.reduce((bytes, each) => bytes + responseBytes(each), overheadBytes);
    case "got":
      return overheadBytes + (body.pair === undefined ? 0 : body.pair.key.length + body.pair.value.length);
    case "listed": {
      let bytes = overheadBytes;
      for (const pair of body.pairs) bytes += overheadBytes + pair.key.length + pair.value.length;
      return bytes;
    }
    case "changed": {
      let bytes = overheadBytes;
      for (const change of body.changes) bytes += overheadBytes + changeBytes(change);
      return bytes;
    }
    default:
      return Math.max(overheadBytes, estimateBytes(responseBody, body));
  }
}

function split<T>(items: readonly T[], bytesOf: (item: T) => number): T[][] {
  const frames: T[][] = [];
  let frame: T[] = [];
  let bytes = 0;
  for (const item of items) {
    const itemBytes = bytesOf(item);
    if (frame.length > 0 && bytes + itemBytes > frameTargetBytes) {
      frames.push(frame);
      frame = [];
      bytes = 0;
    }
    frame.push(item);
    bytes += itemBytes;
  }
  if (frame.length > 0) frames.push(frame);
  return frames;
}

/** The value of `role` in a client's hello. */
export const clientRole = "client";

/** The client protocol versions that this release supports. */
export const clientVersions: VersionRange = { min: 7, max: 7 };

export function clientHello(versions: VersionRange = clientVersions): Hello {
  return {
    role: clientRole,
    protocol: formatVersions(versions),
    "cluster-version": String(latestClusterVersion),
  };
}

/** Returns the highest cluster version that the client supports, or 1 if the hello has no valid version. */
export function supportedVersionOf({ "cluster-version": version = "" }: Hello): number {
  return /^[1-9][0-9]{0,5}$/.test(version) ? Number(version) : 1;
}

/** Returns the negotiated version, or a rejection that includes both version ranges. */
export function validateClientHello(hello: Hello): Negotiated {
  return negotiate(clientVersions, hello.protocol);
}

/**
 * `clusterId` is undefined if the node has not bootstrapped or joined a cluster yet. `seesOtherCluster` is true while
 * the node has the warning `OTHER_CLUSTER`.
 */
export function serverHello(
  node: string,
  clusterId?: string,
  announcement?: Partial<Announcement>,
  seesOtherCluster = false,
): Hello {
  return {
    role: "node",
    node,
    protocol: formatVersions(clientVersions),
    ...(clusterId && { cluster: clusterId }),
    ...(announcement?.leader && { term: String(announcement.term), leader: announcement.leader }),
    ...(announcement?.configuration && { configuration: String(announcement.configuration) }),
    ...(announcement?.notCurrent && { "not-current": "1" }),
    ...(announcement?.version && { version: String(announcement.version) }),
    ...(seesOtherCluster && { "other-cluster": "1" }),
  };
}

/** Returns the announcement in a server's hello. The term is 0 if it names no leader. */
export function announcementIn(hello: Hello): Announcement {
  const { term, leader = "", configuration } = hello;
  return {
    kind: "announcement",
    term: readCount(term) ?? 0,
    leader,
    configuration: readCount(configuration) ?? 0,
    ...(hello["not-current"] !== undefined && { notCurrent: true }),
    ...(hello.version !== undefined && { version: readCount(hello.version) }),
  };
}

/** Returns the negotiated version, or the reason why the server is incompatible. */
export function validateServerHello(hello: Hello): number | string {
  if (hello.role !== "node") return "not a Quorate node";
  const negotiated = negotiate(clientVersions, hello.protocol);
  return negotiated.kind === "refuse" ? negotiated.reason : negotiated.version;
}

const delegationField = "on-behalf-of";
const issuedField = "certificate-issued";
const addressField = "forwarded-for";

/**
 * Wraps a network whose connections have full access. Connections made through the wrapper have only the permissions of
 * `caller`.
 */
export function onBehalfOf(network: Network, caller: Caller): Network {
  if (hasFullAccess(caller) && caller.address === undefined) return network;
  const text = caller.kind === "token" ? caller.token : caller.kind === "certificate" ? caller.name : "";
  const delegation = {
    ...(hasFullAccess(caller) ? {} : { [delegationField]: `${caller.kind}:${text}` }),
    ...(caller.kind === "certificate" ? { [issuedField]: String(caller.issuedMs) } : {}),
    ...(caller.address === undefined ? {} : { [addressField]: caller.address }),
  };
  return {
    dial: (address, hello, options) => network.dial(address, { ...hello, ...delegation }, options),
    listen: (address, accept) => network.listen(address, accept),
  };
}

/**
 * Returns the caller to authorize. `dialer` is the party that opened the connection. `dialer` needs full access to act
 * on behalf of another caller.
 */
export function effectiveCaller(hello: Hello, dialer: Caller): Caller {
  const { [delegationField]: delegation, [addressField]: forwarded } = hello;
  if ((delegation ?? forwarded) === undefined || !hasFullAccess(dialer)) return dialer;
  const address = [forwarded, dialer.address].filter(Boolean).join(" via ") || undefined;
  if (delegation === undefined) return { ...dialer, address };
  const [, kind, text = ""] = /^(\w+):(.*)$/.exec(delegation) ?? [];
  if (kind === "token") return { kind, token: text, address };
  if (kind !== "certificate") return { kind: "anonymous", address };
  return { kind, name: text, issuedMs: Number(hello[issuedField]) || 0, address };
}

/** A secret has 256 random bits, so it needs neither a salt nor a slow hash function. */
export function hashSecret(secret: string): ByteString {
  return byteStringOf(createHash("sha256").update(secret).digest());
}
