/** Calls the etcd services of simulated nodes, without sockets. */

import { guardLogger, QuorateError, type Steps, type WorkQueue } from "@quorate/base";
import { type Message, methods, protobuf } from "@quorate/etcd/internal";
import type { AssembledNode } from "@quorate/node/internal";
import type { VirtualWorld } from "@quorate/sim";
import { createRandom } from "@quorate/sim-cluster/random";
import { type EtcdError, toEtcdError } from "../../packages/etcd/src/errors.ts";
import type { Call, Handler } from "../../packages/etcd/src/services/call.ts";
import { Services } from "../../packages/etcd/src/services/services.ts";
import type { Method, RequestOf, ResponseOf } from "../../packages/etcd/src/wire/schema.ts";
import { etcdBackend } from "../../packages/node/src/etcd/backend.ts";

type Request<Name extends Method> = Message<(typeof methods)[Name][1]>;

export function finish<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const next = steps.next();
    if (next.done) return next.value;
  }
}

const started = new WeakMap<object, Services>();

/** Starts the services on first use after each start of the node. Returns undefined while it is down. */
export function servicesOf(
  world: Pick<VirtualWorld, "node" | "clockOf">,
  name: string,
): Services | undefined {
  let node: AssembledNode;
  try {
    node = world.node(name) as AssembledNode;
  } catch (error) {
    if (error instanceof QuorateError) return undefined;
    throw error;
  }
  if (!started.has(node.raft)) {
    const ports = {
      clock: world.clockOf(name),
      local: node.local,
      random: createRandom(1, name),
      logger: guardLogger(undefined),
      clientUrl: `http://${name}:2379`,
    };
    started.set(node.raft, new Services(etcdBackend(node, ports)));
  }
  return started.get(node.raft);
}

export class VirtualCall<Name extends Method> implements Call<Name> {
  caller: Call<Name>["caller"] = { kind: "open" };
  connection: object = this;
  readonly queue: WorkQueue;
  readonly responses: ResponseOf<Name>[] = [];
  requiresLeader = false;
  isEnded = false;
  error: EtcdError | undefined;
  /** The stream is full once it has this many responses. */
  room = Infinity;
  readonly #services: Services;
  readonly #method: Name;
  #handler: Handler<Name> | undefined;
  #handled: Promise<void> = Promise.resolve();

  constructor(services: Services | undefined, method: Name) {
    if (services === undefined) {
      throw new QuorateError("UNAVAILABLE", "The node is down.", { retryable: true });
    }
    this.#services = services;
    this.#method = method;
    this.queue = services.backend.node.scheduler.queue("client");
  }

  /** The request waits while the node is paused, and is lost if it crashes. */
  request(message: Request<Name>): this {
    const type = methods[this.#method][1];
    const request = protobuf.decode(
      type,
      finish(protobuf.encode(type, message as object)),
    ) as RequestOf<Name>;
    this.#onNode(async () => {
      this.#handler ??= await this.#services.open(this.#method, this);
      if (this.isEnded) this.#handler.close();
      else await this.#handler.handle(request);
    });
    return this;
  }

  read(count: number): void {
    this.room = this.responses.length + count;
    this.#onNode(() => this.#handler?.resume?.());
  }

  awaitRoom(): boolean {
    return this.responses.length < this.room;
  }

  send(response: ResponseOf<Name>): void {
    if (!this.isEnded) this.responses.push(response);
  }

  end(error?: unknown): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.error = error === undefined ? undefined : toEtcdError(error);
    this.#services.backend.clock.defer(() => this.#handler?.close());
  }

  #onNode(task: () => void | Promise<void>): void {
    this.#handled = this.#handled
      .then(() => new Promise<void>((resolve) => this.#services.backend.clock.defer(resolve)))
      .then(task)
      .catch((error) => this.end(error));
  }
}

/** Resolves when the call has a response or has ended, or after 3 s. */
export async function callNode<Name extends Method>(
  world: VirtualWorld,
  node: string,
  method: Name,
  request: Request<Name>,
): Promise<VirtualCall<Name>> {
  const call = new VirtualCall(servicesOf(world, node), method).request(request);
  const deadlineMs = world.nowMs + 6_000;
  await world.until(() => call.isEnded || call.responses.length > 0 || world.nowMs > deadlineMs);
  return call;
}
