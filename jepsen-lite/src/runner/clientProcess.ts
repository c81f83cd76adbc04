/** A client process. It runs workers of every workload and sends their events to the runner. */

import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "node:util";
import { createRandom } from "@quorate/sim-cluster/random";
import type { Database } from "../database.ts";
import { databases } from "../databases/index.ts";
import type { Completion, Invocation, Worker, Workload } from "../workload.ts";
import type { ClientCommand, ClientConfig, ClientMessage } from "./clients.ts";
import { messageOf, retry, timeSince } from "./recorder.ts";

interface Slot {
  readonly workload: string;
  readonly number: number;
  readonly worker: Worker;
  loop?: Promise<void> | undefined;
}

const config = JSON.parse(process.argv[2] as string) as ClientConfig;
const { options, name: client } = config;
const database = databases[options.database] as Database;
const origin = BigInt(config.origin);
const now = (): number => timeSince(origin);
let slots: readonly Slot[] = [];
let active: readonly string[] = [];

/** Resolves when the message has left this process, so that a kill cannot lose it. */
function send(message: ClientMessage): Promise<void> {
  return new Promise((resolve) => process.send?.(message, undefined, {}, () => resolve()));
}

async function open(workload: string, number: number): Promise<Slot> {
  const first = number % config.nodes.length;
  const connect = () => database.connect([...config.nodes.slice(first), ...config.nodes.slice(0, first)]);
  const worker = await (database.workloads[workload] as Workload<unknown>).open({
    client: await connect(),
    connect,
    worker: number,
    random: createRandom(options.seed, `${workload} ${number}`),
    service: config.services[workload] ?? "",
    now,
    observe: (f, value) =>
      void send({ kind: "observation", time: now(), client, worker: number, workload, f, value }),
    setHolding: (holding) => void send({ kind: "holding", workload, worker: number, holding }),
  });
  return { workload, number, worker };
}

async function perform({ workload, number, worker }: Slot, invocation: Invocation): Promise<Completion> {
  const event = { kind: "operation", client, workload, worker: number, ...invocation } as const;
  await send({ ...event, time: now(), type: "invoke" });
  let completion: Completion;
  try {
    completion = await worker.invoke(invocation);
  } catch (error) {
    const { outcome, code } = (error ?? {}) as { outcome?: string; code?: string };
    completion = { type: outcome === "none" ? "fail" : "info", error: code ?? messageOf(error) };
    if (outcome === undefined) {
      await send({
        kind: "error",
        time: now(),
        message: `${workload} ${invocation.f} threw ${inspect(error)}`,
      });
    }
  }
  await send({ ...event, time: now(), ...completion });
  return completion;
}

async function generate(slot: Slot): Promise<void> {
  const random = createRandom(options.seed, `pauses ${slot.workload} ${slot.number}`);
  while (active.includes(slot.workload)) {
    await perform(slot, slot.worker.next());
    await sleep(2 * random.fraction() * config.intervalMs);
  }
  slot.loop = undefined;
}

async function finalReads(slot: Slot): Promise<void> {
  for (const invocation of slot.worker.final?.() ?? []) {
    await retry(`the final read of ${slot.workload}`, options.recoveryBound * 1_000, async () => {
      const { type, error } = await perform(slot, invocation);
      if (type !== "ok") throw new Error(error ?? type);
    });
  }
}

async function execute(command: ClientCommand): Promise<void> {
  switch (command.kind) {
    case "setup": {
      const connection = await database.connect(config.nodes);
      for (const name of options.workload) {
        await retry(`the setup of ${name}`, options.recoveryBound * 1_000, () =>
          database.workloads[name]?.setup?.(connection),
        );
      }
      return;
    }
    case "open":
      slots = await Promise.all(
        options.workload.flatMap((name) => config.workers.map((number) => open(name, number))),
      );
      return;
    case "run":
      active = command.workloads;
      for (const slot of slots) {
        if (active.includes(slot.workload)) slot.loop ??= generate(slot);
        else await slot.loop;
      }
      return;
    case "final":
      await Promise.all(slots.map(finalReads));
      break;
    default:
      throw new Error(`Unknown command: ${JSON.stringify(command satisfies never)}`);
  }
}

process.on("message", (command) => {
  void execute(command as ClientCommand)
    .catch((error) => send({ kind: "error", time: now(), message: `Client ${client}: ${messageOf(error)}` }))
    .then(() => send({ kind: "done" }));
});
