/** A connection without the client library's limits and retries, so that a benchmark can reach the server's limits. */

import {
  type Command,
  encodeProposal,
  type Origin,
  type Request,
  type RequestBody,
  type ResponseBody,
  requestsToWire,
} from "@quorate/protocol";
import { websocketNetwork } from "@quorate/transport";
import { clientHello, pack, readResponses, requestFrames } from "@quorate/transport/links";

type Channel = Awaited<ReturnType<typeof network.dial>>["channel"];

const network: ReturnType<typeof websocketNetwork> = websocketNetwork({});
const timeoutMs = 60_000;

export function execute(command: Command, origin: Origin = { kind: "anonymous" }): RequestBody {
  return { kind: "execute", proposal: encodeProposal({ origin, command }) };
}

/** Returns the error code or the kind of result. */
export function outcomeOf(body: ResponseBody | undefined): string {
  if (body === undefined) return "disconnected";
  if (body.kind === "failed") return body.failure.code;
  return body.kind === "executed" ? body.result.kind : body.kind;
}

export class RawClient {
  onOutcome: (outcome: string) => void = () => {};
  readonly #channel: Channel;
  readonly #pending: Map<number, (body: ResponseBody | undefined) => void> = new Map();
  #nextId = 1;
  #isClosed = false;

  /** If `reads` is false, the client never reads its responses. */
  static async dial(endpoint: string, reads = true): Promise<RawClient> {
    const { channel } = await network.dial(endpoint, clientHello(), {
      signal: new AbortController().signal,
      timeoutMs,
    });
    return new RawClient(channel, reads);
  }

  private constructor(channel: Channel, reads: boolean) {
    this.#channel = channel;
    if (!reads) return;
    channel.open({
      frame: (bytes) => {
        for (const { id, body } of readResponses(bytes) ?? []) {
          this.onOutcome(outcomeOf(body));
          this.#pending.get(id)?.(body);
          this.#pending.delete(id);
        }
      },
      closed: (_cause, reason) => {
        this.#isClosed = true;
        this.onOutcome(`disconnected (${reason})`);
        for (const resolve of this.#pending.values()) resolve(undefined);
      },
    });
  }

  /** Resolves with the first response to each request. A response is undefined if the connection closed first. */
  request(bodies: readonly RequestBody[], inOneFrame = false): Promise<(ResponseBody | undefined)[]> {
    if (this.#isClosed) return Promise.resolve(bodies.map(() => undefined));
    const requests: Request[] = bodies.map((body) => ({ id: this.#nextId++, timeoutMs, body }));
    const frames = inOneFrame ? [pack(requestsToWire(requests))] : requestFrames(requests);
    for (const frame of frames) this.#channel.send(frame);
    return Promise.all(
      requests.map(
        ({ id }) => new Promise<ResponseBody | undefined>((resolve) => this.#pending.set(id, resolve)),
      ),
    );
  }

  async openSession(ttlMs = 3_600_000): Promise<number> {
    const [body] = await this.request([execute({ kind: "openSession", ttlMs })]);
    if (body?.kind === "executed" && body.result.kind === "sessionOpened") return body.result.session;
    throw new Error(`Could not open a session: ${outcomeOf(body)}.`);
  }
}
