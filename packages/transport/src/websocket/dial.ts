/**
 * Opens one connection: requests a challenge if there is a secret, then exchanges hellos in the upgrade.
 *
 * A dial settles within its timeout, or immediately when its signal aborts. A failed dial leaves no socket
 * open.
 */
import dns from "node:dns";
import { Agent, type ClientRequest, request as httpRequest, type IncomingMessage } from "node:http";
import { request as httpsRequest, Agent as SecureAgent } from "node:https";
import type { LookupFunction, Socket } from "node:net";
import { checkServerIdentity, TLSSocket } from "node:tls";
import {
  type Channel,
  ConnectionRefusedError,
  type DialOptions,
  errorText,
  type Hello,
  invalidArgument,
  onAbort,
  QuorateError,
  timers,
} from "@quorate/base";
import { peerRole } from "../codec/hello.ts";
import { isLoopback, parseAddress } from "../network/address.ts";
import { checkHello, validateHello } from "../network/helloFields.ts";
import { nodeIdsOf, trustAnchorsOf } from "./certificates.ts";
import { type KeepAlive, WebSocketChannel } from "./channel.ts";
import type { Credentials } from "./credentials.ts";
import {
  challengeHeader,
  headerOf,
  headersToHello,
  helloToHeaders,
  isChallenge,
  newNonce,
  nonceHeader,
  type ProofInput,
  proofHeader,
  prove,
  provenSecret,
  readRefusal,
  refusalProofInput,
} from "./handshake.ts";
import { type ResolvedOptions, socketSettings } from "./options.ts";
import { webSocketClass } from "./runtime.ts";

export interface Dialled {
  readonly channel: Channel;
  readonly hello: Hello;
}

interface Attempt {
  readonly address: string;
  readonly hello: Hello;
  readonly options: ResolvedOptions;
  readonly credentials: Credentials;
  readonly keepAlive: KeepAlive;
  /**
   * Sends the challenge request and the upgrade on one connection, so a load balancer cannot route them to different
   * nodes.
   */
  readonly agent: Agent;
  /** Aborted by the caller's signal or by the timeout. */
  readonly signal: AbortSignal;
}

export async function dialWebSocket(
  address: string,
  hello: Hello,
  dialOptions: DialOptions,
  options: ResolvedOptions,
  keepAlive: KeepAlive,
): Promise<Dialled> {
  checkHello(hello);
  options.credentials.reload();
  const credentials = options.credentials.current;
  checkTokenAddress(address, options);
  const agent = createAgent(address, hello, credentials, options.expectsTls, (host, settings, done) => {
    isResolving = true;
    lookupFor(dialOptions)(host, settings, (...result) => {
      isResolving = false;
      if (!abort.signal.aborted) timer.refresh();
      done(...result);
    });
  });
  const { signal, timeoutMs } = dialOptions;
  const abort = new AbortController();
  const aborted = (): void => {
    abort.abort(new QuorateError("ABORTED", `The connection attempt to ${address} was aborted.`));
  };
  if (signal.aborted) aborted();
  const removeListener = onAbort(signal, aborted);
  // The time of a DNS lookup does not count. It has its own limit, and a retry would only queue behind it.
  let isResolving = false;
  const timer = timers.setTimeout(
    () => isResolving || abort.abort(failed(address, `no response within ${timeoutMs} ms`)),
    timeoutMs,
  );
  try {
    const attempt = { address, hello, options, credentials, keepAlive, agent, signal: abort.signal };
    abort.signal.throwIfAborted();
    const proofInput = credentials.secrets.length === 0 ? undefined : await requestChallenge(attempt);
    abort.signal.throwIfAborted();
    return await upgrade(attempt, proofInput);
  } finally {
    agent.destroy(); // This does not close an upgraded socket, which has left the pool.
    timers.clearTimeout(timer);
    removeListener();
  }
}

/** Throws `INVALID_ARGUMENT` if a dial would send a token to another machine in plain text, without permission. */
export function checkTokenAddress(address: string, options: ResolvedOptions): void {
  if (options.credentials.current.token === undefined || options.allowPlaintextToken) return;
  if (!isExposed(address)) return;
  throw invalidArgument(
    `${address} would get the token in plain text. Use TLS and a wss:// address. ` +
      "If you trust the network, set allowPlaintextToken or QUORATE_ALLOW_PLAINTEXT_TOKEN=true.",
  );
}

/** Returns true if other machines may be able to read the traffic to `address`. */
function isExposed(address: string): boolean {
  const { secure, host } = parseAddress(address);
  return !secure && !isLoopback(host);
}

function lookupFor({ rotation }: DialOptions): LookupFunction {
  if (rotation === undefined) return dns.lookup;
  return (host, settings, done) =>
    dns.lookup(host, { ...settings, all: true }, (error, found) => {
      if (error !== null) return done(error, []);
      // Sort first, because a name server may rotate the addresses too.
      const sorted = found.toSorted((a, b) => (a.address < b.address ? -1 : 1));
      const rotated = [...sorted.splice(rotation % sorted.length), ...sorted];
      const { address = "", family } = rotated[0] ?? {};
      done(null, settings.all ? rotated : address, family);
    });
}

function createAgent(
  address: string,
  hello: Hello,
  credentials: Credentials,
  expectsTls: boolean,
  lookup: LookupFunction,
): Agent {
  const { context, token, secrets, requiresNodeCertificate } = credentials;
  const pool = { keepAlive: true, maxSockets: 1, lookup };
  if (!parseAddress(address).secure) {
    // Refuse a `ws://` address if TLS is expected, so that an address from a redirect or a hello cannot turn TLS off.
    // Without TLS, an attacker could relay the proof of the secret to a node and then use that connection.
    const sendsCredential = token !== undefined || secrets.length > 0;
    if (requiresNodeCertificate || (sendsCredential && (expectsTls || context !== undefined))) {
      throw new QuorateError("UNAUTHENTICATED", `TLS is configured, but ${address} is not a wss:// address.`);
    }
    return new Agent(pool);
  }
  return new SecureAgent({
    ...pool,
    secureContext: context,
    checkServerIdentity: (host, certificate) => {
      const ids = nodeIdsOf(certificate.subjectaltname);
      const needsId = hello.role === peerRole && (requiresNodeCertificate || ids.length > 0);
      // A challenge is for whichever node has the address.
      if (needsId && !ids.some((id) => id === hello.to || hello.challenge !== undefined)) {
        return new Error(`its certificate does not belong to node ${hello.to}`);
      }
      return checkServerIdentity(host, certificate);
    },
  });
}

function upgrade(attempt: Attempt, proofInput: ProofInput | undefined): Promise<Dialled> {
  const { address, hello, options, keepAlive, signal } = attempt;
  return new Promise((resolve, reject) => {
    const webSocket = new (webSocketClass())(address, {
      headers: { ...helloToHeaders(hello), ...credentialHeaders(attempt.credentials, proofInput) },
      ...socketSettings(options),
      // A random mask prevents an intercepting proxy from mistaking a payload for HTTP (RFC 6455 §10.3). Connections
      // that no such proxy can read use a mask of zero, so neither side has to copy the payload or mask each byte.
      ...(isExposed(address) ? {} : { generateMask: (mask: Buffer) => mask.fill(0) }),
      agent: attempt.agent,
      followRedirects: false,
    });
    let answer: IncomingMessage | undefined;
    const end = (error: unknown): void => {
      signal.removeEventListener("abort", aborted);
      webSocket.terminate();
      reject(error);
    };
    const aborted = (): void => end(signal.reason);
    signal.addEventListener("abort", aborted, { once: true });
    // This event listener stays attached after a failure, because `terminate` emits another error.
    webSocket.on("error", (error) => end(failed(address, errorText(error), error)));
    webSocket.on("unexpected-response", (_request, response) => {
      void readBody(response).then((body) => end(notUpgraded(attempt, proofInput, response, body)), end);
    });
    webSocket.once("upgrade", (response) => {
      answer = response;
    });
    webSocket.once("open", () => {
      const response = answer as IncomingMessage;
      const theirs = headersToHello(response.headers);
      const anchors = validateResponse(attempt, proofInput, theirs, response);
      if (anchors instanceof QuorateError) {
        end(anchors);
        return;
      }
      signal.removeEventListener("abort", aborted);
      webSocket.removeAllListeners("error");
      const stopWatching = options.credentials.onRevoked(anchors, (reason) =>
        channel.close("REVOKED", reason),
      );
      const channel = new WebSocketChannel(
        webSocket,
        response.socket as Socket,
        keepAlive,
        options.logger,
        stopWatching,
      );
      resolve({ channel, hello: theirs });
    });
  });
}

/**
 * Returns the credentials that authenticated the remote node: the fingerprints of the certificate authorities, and the
 * peer secret. Returns an error if the remote node's hello or proof is invalid.
 */
function validateResponse(
  { address, options, credentials }: Attempt,
  proofInput: ProofInput | undefined,
  theirs: Hello,
  { headers, socket }: IncomingMessage,
): readonly string[] | QuorateError {
  const fault = validateHello(theirs);
  if (fault !== undefined) return failed(address, fault);
  const certificate = socket instanceof TLSSocket ? socket.getPeerX509Certificate() : undefined;
  const anchors = certificate === undefined ? [] : [...trustAnchorsOf(certificate, credentials.authorities)];
  if (proofInput !== undefined) {
    const secret = provenSecret(
      credentials.secrets,
      { ...proofInput, answer: theirs },
      headerOf(headers, proofHeader),
    );
    if (secret === undefined) {
      return new QuorateError("UNAUTHENTICATED", `${address} failed to prove that it knows the peer secret.`);
    }
    anchors.push(secret);
  }
  return options.credentials.trusts(anchors)
    ? anchors
    : failed(address, "the credentials changed during the handshake");
}

function credentialHeaders(
  { secrets, token }: Credentials,
  proofInput: ProofInput | undefined,
): Record<string, string> {
  if (proofInput === undefined) return token === undefined ? {} : { authorization: `Bearer ${token}` };
  return {
    [challengeHeader]: proofInput.challenge,
    [nonceHeader]: proofInput.nonce,
    [proofHeader]: secrets.map((secret) => prove(secret, proofInput)).join(","),
  };
}

/** Fetches a challenge with a plain HTTP request. */
async function requestChallenge(attempt: Attempt): Promise<ProofInput> {
  const { address, hello, agent, signal } = attempt;
  const { secure } = parseAddress(address);
  const url = address.replace(/^ws/, "http");
  const settings = { headers: { [challengeHeader]: "please" }, agent, signal };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const request: ClientRequest = secure ? httpsRequest(url, settings) : httpRequest(url, settings);
    request.on("response", resolve);
    request.on("error", (error) =>
      reject(signal.aborted ? signal.reason : failed(address, errorText(error), error)),
    );
    // An unsolicited 101 response closes the request without a "response" or an "error" event.
    request.on("close", () => reject(failed(address, "the connection closed without a response")));
    request.end();
  });
  await readBody(response);
  const challenge = headerOf(response.headers, challengeHeader);
  if (isChallenge(challenge)) return { challenge, nonce: newNonce(), hello };
  // Treat a 5xx status as temporary, because a proxy returns such a status while its backend is starting.
  if ((response.statusCode ?? 0) >= 500) {
    throw failed(address, `it responded with HTTP ${response.statusCode}`);
  }
  throw new QuorateError(
    "UNAUTHENTICATED",
    `A secret is configured, but ${address} does not use a peer secret. Check the address and the secret of that node.`,
  );
}

const maxBodyBytes = 2_048;

/** Reads only the start of the body. Refusals are short, but another kind of server may send much more. */
async function readBody(response: IncomingMessage): Promise<string> {
  const parts: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const part of response as AsyncIterable<Buffer>) {
      parts.push(part);
      bytes += part.length;
      if (bytes >= maxBodyBytes) break;
    }
  } catch {
    // The response was cut off. Report the part that arrived.
  }
  return Buffer.concat(parts).toString("utf8", 0, maxBodyBytes);
}

function notUpgraded(
  { address, credentials }: Attempt,
  proofInput: ProofInput | undefined,
  response: IncomingMessage,
  body: string,
): QuorateError {
  const refusal = readRefusal(response.headers, body);
  if (refusal === undefined) {
    return failed(
      address,
      `it responded with HTTP ${response.statusCode} and does not appear to be a Quorate node`,
    );
  }
  // Some refusals make this node shut down. To prevent forged refusals, the listener must prove that it knows the
  // secret. A refusal without that proof is treated as a connection failure and retried. The one exception is a
  // `SECRET` refusal. It needs no proof, because it means that the two sides have no secret in common.
  const isAuthentic =
    proofInput === undefined ||
    provenSecret(
      credentials.secrets,
      refusalProofInput(proofInput, refusal.code),
      headerOf(response.headers, proofHeader),
    ) !== undefined;
  if (isAuthentic || refusal.code === "SECRET") return new ConnectionRefusedError(address, refusal);
  return failed(address, refusal.reason.replace(/\.$/, ""));
}

function failed(address: string, reason: string, cause?: unknown): QuorateError {
  const message = `${address} could not be reached: ${reason}${tlsHint(address, cause)}.`;
  return new QuorateError("UNAVAILABLE", message, { retryable: true, cause });
}

/** Explains the errors that Node.js reports if only one side is configured for TLS. */
function tlsHint(address: string, cause: unknown): string {
  const { code = "", message } = (cause ?? {}) as Partial<NodeJS.ErrnoException>;
  if (/SELF_SIGNED|UNABLE_TO_(VERIFY|GET_ISSUER)/.test(code)) {
    return " (configure the cluster's CA certificate)";
  }
  const mayNeedTls = message === "socket hang up" && address.startsWith("ws:");
  return mayNeedTls ? " (if the node uses TLS, use a wss:// address)" : "";
}
