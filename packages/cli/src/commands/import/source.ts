/** Reads keys from an etcd server over gRPC. Never writes to it. */
import { isIP } from "node:net";
import { checkServerIdentity } from "node:tls";
import { Client, credentials, Metadata, type ServiceError, status } from "@grpc/grpc-js";
import { type ErrorCode, errorText, QuorateError, retry, systemClock, systemRandom } from "@quorate/base";
import { holdProcess } from "@quorate/client/internal";
import { type Decoded, type Message, methods, protobuf } from "@quorate/etcd/internal";
import type { KeyRange } from "@quorate/protocol";
import { UsageError } from "../../errors.ts";

export interface SourceOptions {
  /** `host:port`. */
  readonly address: string;
  /** The contents of the TLS files. If `ca` is null, the default certificate authorities of Node.js are trusted. */
  readonly tls?: Readonly<Record<"ca" | "cert" | "key", Buffer | null>> | undefined;
  readonly user?: { readonly name: string; readonly password: string } | undefined;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

export type SourcePage = Decoded<"RangeResponse">;

/** The protobuf decoder accepts at most 16,384 fields per response. Each key uses up to eight fields. */
const maxPageKeys = 2_000;
const firstPageKeys = 16;
const targetPageBytes = 4 * 2 ** 20;
const maxResponseBytes = 32 * 2 ** 20;
const maxRetries = 4;
const backoff = { firstMs: 200, capMs: 1_600 };

const errorCodes: Partial<Record<status, ErrorCode>> = {
  [status.DEADLINE_EXCEEDED]: "TIMED_OUT",
  [status.INVALID_ARGUMENT]: "UNAUTHENTICATED",
  [status.PERMISSION_DENIED]: "PERMISSION_DENIED",
  [status.UNAUTHENTICATED]: "UNAUTHENTICATED",
  [status.UNAVAILABLE]: "UNAVAILABLE",
};

export class EtcdSource implements Disposable {
  readonly #options: SourceOptions;
  readonly #client: Client;
  #token: string | undefined;
  /**
   * The number of keys to request per page. etcd cannot limit a page by bytes, so this number is adjusted according to
   * the size of the previous page.
   */
  #pageKeys = firstPageKeys;

  constructor(options: SourceOptions) {
    const { address, tls } = options;
    this.#options = options;
    const host = address.replace(/^\[|\]?:\d+$/g, "");
    let security = credentials.createInsecure();
    try {
      if (tls !== undefined) {
        security = credentials.createSsl(tls.ca, tls.key, tls.cert, {
          checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate),
        });
      }
    } catch (error) {
      throw new UsageError(`Cannot use the TLS files for etcd (${errorText(error)}).`);
    }
    this.#client = new Client(`dns:${address}`, security, {
      // Override the server name. Otherwise, grpc-js would send the IP address as the server name, which TLS forbids.
      // The certificate is still checked against the IP address.
      ...(isIP(host) !== 0 && { "grpc.ssl_target_name_override": "etcd.invalid" }),
      "grpc.max_receive_message_length": maxResponseBytes,
      "grpc.initial_reconnect_backoff_ms": backoff.firstMs,
      "grpc.service_config_disable_resolution": 1,
      "grpc.enable_http_proxy": 0,
      "grpc.enable_channelz": 0,
    });
  }

  /** Returns the current revision, and the number of keys in the range at that revision. */
  async count(range: KeyRange): Promise<{ readonly revision: number; readonly count: number }> {
    const { header, count } = await this.#range(range, { count_only: true });
    return { revision: header?.revision ?? 0, count };
  }

  /** Yields the keys in order. Rejects with `COMPACTED` if etcd compacts the revision meanwhile. */
  async *pages(range: KeyRange, revision: number): AsyncGenerator<SourcePage> {
    for (let { from } = range; ; ) {
      const page = await this.#range({ ...range, from }, { revision });
      yield page;
      const last = page.kvs.at(-1);
      if (!page.more || last === undefined) return;
      from = `${last.key}\0`;
      const bytes = page.kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
      const factor = Math.min(4, targetPageBytes / bytes);
      this.#pageKeys = Math.min(maxPageKeys, Math.ceil(page.kvs.length * factor));
    }
  }

  [Symbol.dispose](): void {
    this.#client.close();
  }

  async #range({ from, to }: KeyRange, options: Message<"RangeRequest">): Promise<SourcePage> {
    const { signal } = this.#options;
    const request = { ...options, key: from || "\0", range_end: to || "\0" };
    const shouldRetry = (error: unknown, retries: number): boolean =>
      retries < maxRetries && this.#prepareRetry(error as ServiceError);
    try {
      return await retry(
        { clock: systemClock(), random: systemRandom(), hold: holdProcess },
        { backoff, signal, shouldRetry },
        async () => {
          signal.throwIfAborted();
          this.#token ??= await this.#authenticate();
          return this.#call("Range", { ...request, limit: this.#pageKeys });
        },
      );
    } catch (error) {
      signal.throwIfAborted();
      throw this.#errorOf(error as ServiceError);
    }
  }

  /** Discards the token or reduces the page size if the error calls for it. Returns false if a retry cannot succeed. */
  #prepareRetry({ code, message }: ServiceError): boolean {
    if (code === status.UNAUTHENTICATED || message.includes("revision of auth store is old")) {
      this.#token = undefined;
    } else if (code === status.RESOURCE_EXHAUSTED || code === status.DEADLINE_EXCEEDED) {
      this.#pageKeys = Math.ceil(this.#pageKeys / 16);
    } else {
      return code === status.UNAVAILABLE;
    }
    return true;
  }

  #errorOf({ code, message, details = message }: ServiceError): QuorateError {
    const reason = details.replace(/\s*Resolution note:\s*$/, "").replace(/[.\s]+$/, "");
    const advice = reason.includes("user name is empty") ? " Specify --source-user." : "";
    return new QuorateError(
      reason.includes("has been compacted") ? "COMPACTED" : (errorCodes[code] ?? "PROTOCOL_MISMATCH"),
      `Cannot read from etcd at ${this.#options.address}: ${reason}.${advice}`,
      { retryable: code === status.UNAVAILABLE || code === status.DEADLINE_EXCEEDED },
    );
  }

  /** Returns an empty token if none is needed. */
  async #authenticate(): Promise<string> {
    const { user } = this.#options;
    try {
      return user === undefined ? "" : (await this.#call("Authenticate", user)).token;
    } catch (error) {
      if (errorText(error).includes("authentication is not enabled")) return "";
      throw error;
    }
  }

  #call<Name extends "Range" | "Authenticate">(
    method: Name,
    request: Message<(typeof methods)[Name][1]>,
  ): Promise<Decoded<(typeof methods)[Name][2]>> {
    const { signal, timeoutMs } = this.#options;
    const row = methods[method];
    const steps = protobuf.encode<(typeof row)[1]>(row[1], request);
    let step = steps.next();
    while (!step.done) step = steps.next();
    const encoded = step.value;
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const cancel = (): void => call.cancel();
      const call = this.#client.makeUnaryRequest(
        `/etcdserverpb.${row[0]}/${method}`,
        (bytes: Buffer) => bytes,
        (bytes) => protobuf.decode<(typeof row)[2]>(row[2], bytes),
        encoded,
        Metadata.fromHttp2Headers(this.#token ? { token: this.#token } : {}),
        { deadline: Date.now() + timeoutMs },
        (error, response) => {
          signal.removeEventListener("abort", cancel);
          if (response === undefined) reject(error);
          else resolve(response);
        },
      );
      signal.addEventListener("abort", cancel);
    });
  }
}
