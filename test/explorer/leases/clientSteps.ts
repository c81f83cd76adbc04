/** The transitions of the two clients. They model the real client's acquire and session logic. */
import type { Command } from "@quorate/protocol";
import { acquireCommand } from "../../kv/machine/harness/leaseFixture.ts";
import { applyNext, isSameFlight, renewedAtOnce, withClient } from "./entries.ts";
import type { Add } from "./leaderSteps.ts";
import { LeaseViolation, type Model } from "./model.ts";
import { name } from "./stores.ts";
import type { Client, Flight, World } from "./world.ts";

const clientNames = ["A", "B"];

export function acquireBy(client: number): Command {
  return acquireCommand([name], clientNames[client]!);
}

export function addClientSteps(model: Model, world: World, add: Add): void {
  for (const [at, client] of world.clients.entries()) {
    addRenewal(world, at, client, add);
    addResponse(model, world, at, client, add);
    addGrant(model, world, at, client, add);
    addClientActions(model, world, at, client, add);
    for (const command of client.outbox) {
      if (!world.leader.isSettled) continue;
      const { label } = model.stores.commands[command]!;
      add(`${label} is appended`, () => {
        const outbox = client.outbox.filter((one) => one !== command);
        const pending = [...world.pending, { command, term: world.leader.term }];
        return withClient({ ...world, pending }, at, { outbox });
      });
    }
  }
  for (const response of world.responses) addDelivery(model, world, response, add);
}

function addRenewal(world: World, at: number, client: Client, add: Add): void {
  const { budget, now, requests } = world;
  const left = budget.renewals[at]!;
  if (left === 0 || client.phase === "idle") return;
  const request: Flight = { client: at, sent: now, term: 0 };
  if (client.confirmed === now || requests.some((one) => isSameFlight(one, request))) return;
  const renewals = budget.renewals.with(at, left - 1) as unknown as World["budget"]["renewals"];
  add(`${clientNames[at]} sends a keep-alive`, () => {
    return { ...world, requests: [...requests, request], budget: { ...budget, renewals } };
  });
}

/** The client receives the response to its acquire or claim. */
function addResponse(model: Model, world: World, at: number, client: Client, add: Add): void {
  const { reply, phase } = client;
  if (reply === undefined || (phase !== "acquiring" && phase !== "claiming")) return;
  add(`${clientNames[at]} learns: ${reply.kind}`, () => {
    const rest = { awaits: 0, reply: undefined };
    if (reply.kind === "leaseQueued") return withClient(world, at, { ...rest, phase: "waiting", base: -1 });
    const isGranted = reply.kind === "leaseGranted" || reply.kind === "leaseDone";
    if (!isGranted) return withClient(world, at, { ...rest, ...nothing });
    model.probes.add(`a grant that was ${phase === "claiming" ? "claimed" : "acquired"}`);
    const inherited = model.breaks("inherits from a later renewal") ? client.confirmed : client.base;
    const isUsable = inherited >= 0 && model.holders[at]!.passes(inherited, world.now);
    if (isUsable) model.probes.add("an inherited deadline");
    return withClient(world, at, {
      ...rest,
      phase: "holding",
      term: reply.term,
      base: isUsable ? inherited : -1,
    });
  });
}

const nothing: Partial<Client> = { phase: "idle", term: 0, base: -1, awaits: 0, reply: undefined };

/** A waiting client learns of its grant. */
function addGrant(model: Model, world: World, at: number, client: Client, add: Add): void {
  if (client.phase !== "waiting") return;
  const { sequence } = client;
  const { term = 0, claimed: isClaimed } = model.stores.lease(world.store, at, sequence) ?? {};
  if (term === 0) return;
  if (isClaimed) throw new LeaseViolation("a waiter's grant is claimed only by a release that reports it");
  if (at === 1 && model.bound.isSecondPrompt) {
    addPromptClaim(model, world, at, client, term, add);
    return;
  }
  const usesUnclaimed = model.breaks("used before it is claimed");
  add(`${clientNames[at]} hears of its grant of term ${term}`, () => {
    const phase = usesUnclaimed ? "holding" : "claiming";
    const claimed = sendCommand(model, world, at, `claim of term ${term}`, {
      kind: "claimLease",
      lease: { name, term },
    });
    return withClient(claimed, at, {
      phase,
      term,
      base: client.confirmed,
      awaits: usesUnclaimed ? 0 : client.nextSequence,
    });
  });
}

/** Claims, renews and confirms the lease in one step. */
function addPromptClaim(
  model: Model,
  world: World,
  at: number,
  client: Client,
  term: number,
  add: Add,
): void {
  const { leader, now } = world;
  if (!leader.isSettled || world.pending.length > 0) return;
  add(`${clientNames[at]} claims term ${term} and is confirmed`, () => {
    const sent = sendCommand(model, world, at, `claim of term ${term}`, {
      kind: "claimLease",
      lease: { name, term },
    });
    const command = sent.clients[at]!.outbox.at(-1)!;
    const emptied = withClient(sent, at, { outbox: client.outbox, awaits: client.nextSequence });
    const applied = applyNext(model, emptied, { command, term: leader.term });
    if (applied.clients[at]!.reply?.kind !== "leaseDone") return withClient(applied, at, nothing);
    model.probes.add("a grant that was claimed");
    const renewed = renewedAtOnce(model, applied, at);
    const isNamed = model.stores.lease(applied.store, at, client.sequence)?.ending === "none";
    const responses = renewed.responses.filter((one) => one.client !== at);
    const base = isNamed ? model.holders[at]!.renewed(-1, now, now) : -1;
    return withClient({ ...renewed, responses }, at, {
      phase: "holding",
      term,
      base,
      awaits: 0,
      reply: undefined,
    });
  });
}

function addClientActions(model: Model, world: World, at: number, client: Client, add: Add): void {
  const { budget } = world;
  if (client.phase === "idle" && budget.acquires > 0) {
    add(`${clientNames[at]} acquires`, () => {
      const acquiring = sendCommand(model, world, at, "acquire", acquireBy(at));
      const spent = { ...acquiring, budget: { ...budget, acquires: budget.acquires - 1 } };
      return withClient(spent, at, {
        phase: "acquiring",
        base: client.confirmed,
        sequence: client.nextSequence,
        awaits: client.nextSequence,
      });
    });
  }
  // This also models a client that gives up a lost lease.
  if (client.phase === "holding" && budget.releases > 0) {
    const { term } = client;
    add(`${clientNames[at]} releases`, () => {
      const released = sendCommand(model, world, at, `release of term ${term}`, {
        kind: "releaseLease",
        lease: { name, term },
      });
      const spent = { ...released, budget: { ...budget, releases: budget.releases - 1 } };
      if (model.holders[at]!.passesAfterRelease) return spent;
      const isRequeued = model.bound.from === "requeued" && at === 0 && client.sequence === 1;
      // The queued acquire was sent after the renewal of time 0.
      return withClient(
        spent,
        at,
        isRequeued ? { ...nothing, phase: "waiting", sequence: 2, base: 0 } : nothing,
      );
    });
  }
}

function sendCommand(model: Model, world: World, at: number, label: string, command: Command): World {
  const { nextSequence, outbox } = world.clients[at]!;
  const id = model.stores.command(`${clientNames[at]}'s ${label}`, command, at, nextSequence);
  return withClient(world, at, { outbox: [...outbox, id], nextSequence: nextSequence + 1 });
}

/** Responses stay in the network, so each may arrive late, repeatedly or never. */
function addDelivery(model: Model, world: World, response: Flight, add: Add): void {
  const { client: at, sent, term } = response;
  const client = world.clients[at]!;
  if (client.phase !== "holding" || client.term !== term) return;
  const base = model.holders[at]!.renewed(client.base, sent, world.now);
  if (base === client.base) return;
  add(`${clientNames[at]} learns that its keep-alive of ${sent} is confirmed`, () => {
    return withClient(world, at, base === -2 ? nothing : { base });
  });
}
