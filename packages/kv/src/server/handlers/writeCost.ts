/**
 * Estimates the cost of a write before it is proposed, from the data that it would touch in the current
 * store.
 *
 * A committed entry must be applied, and every later read and keep-alive waits for it. So expensive writes
 * have to wait before they enter the log. The estimate affects only when a write is proposed, never its
 * result.
 */
import {
  decodeProposal,
  keyByteWeight,
  maxPageBytes,
  maxRangeDeletes,
  pairOverheadBytes,
  peekCommandKind,
  type TransactionOp,
} from "@quorate/protocol";
import type { StoreState } from "../../machine/index.ts";
import { weightOf } from "../tasks/sessionExpirer.ts";

export interface WriteCost {
  /** The cost in bytes: the command takes about as long as writing a value of this size. */
  readonly weight: number;
  readonly responseBytes: number;
}

/** The weights of an entry, of a key or lease that it changes, and of one that it reads. */
const entryWeight = 1_024;
const changeWeight = 512;
const readWeight = 128;

export function writeCost(store: StoreState, proposal: Uint8Array): WriteCost {
  const cost = { weight: entryWeight + proposal.length, responseBytes: 0 };
  if (peekCommandKind(proposal) === "put") return cost;
  const decoded = decodeProposal(proposal);
  if (decoded.kind === "malformed") return cost;
  const { command } = decoded.proposal;
  if (command.kind === "transaction") {
    cost.weight += readWeight * command.compares.length;
    for (const branch of [command.onSuccess, command.onFailure]) {
      const { weight, responseBytes } = branchCost(store, branch);
      cost.weight += weight;
      cost.responseBytes += responseBytes;
    }
  } else if (command.kind === "delete") {
    cost.weight += store.pairs.get(command.key)?.value.length ?? 0;
  } else if (command.kind === "machineCommand") {
    cost.weight += command.maxResultBytes;
    cost.responseBytes = command.maxResultBytes;
  } else if (command.kind === "closeSession") {
    cost.weight += changeWeight * weightOf(store.sessions.get(command.session));
  } else if (command.kind === "acquireLease") {
    const holderWeight = command.preempt || command.requestHandover ? changeWeight : 1;
    for (const name of command.names) {
      const { queue = [], grants = [] } = store.leases.get(name) ?? {};
      cost.weight += changeWeight + queue.length + holderWeight * grants.length;
    }
  } else if (command.kind === "breakLease" || command.kind === "requestHandover") {
    cost.weight += changeWeight * (store.leases.get(command.name)?.grants.length ?? 0);
  }
  return cost;
}

function branchCost({ pairs }: StoreState, ops: readonly TransactionOp[]): WriteCost {
  let [weight, responseBytes] = [changeWeight * ops.length, 0];
  // Bounds the work of the estimate itself.
  let left = 20 * maxRangeDeletes;
  for (const op of ops) {
    if (op.kind === "list" || op.kind === "deleteRange") {
      const most = Math.min(left, op.kind === "list" ? op.limit : maxRangeDeletes);
      const { count, keyBytes, valueBytes } = pairs.measure(op.range, most, op.kind === "list" && op.reverse);
      left -= count + keyBytes / pairOverheadBytes;
      if (op.kind === "deleteRange") weight += changeWeight * count + keyByteWeight * keyBytes + valueBytes;
      else {
        weight += readWeight * count;
        responseBytes += Math.min(
          maxPageBytes,
          pairOverheadBytes * count + keyBytes + (op.keysOnly ? 0 : valueBytes),
        );
      }
    } else {
      const bytes = pairs.get(op.key)?.value.length ?? 0;
      if (op.kind === "get") responseBytes += bytes;
      else weight += keyByteWeight * op.key.length + bytes;
    }
  }
  return { weight: weight + responseBytes, responseBytes };
}
