/** Serves application-defined machines, if this node has their code. */
import { decodeProposal, type MachineQuery, peekCommandKind, type ResponseBody } from "@quorate/protocol";
import { QuorateError } from "@quorate/raft";
import { currentInstance, missingMachine, type StoreState } from "../../machine/index.ts";

/** Returns an error if the proposal is for a machine that this node cannot run. */
export function machineRefusal(store: StoreState, proposal: Uint8Array): QuorateError | undefined {
  if (peekCommandKind(proposal) !== "machineCommand") return undefined;
  const decoded = decodeProposal(proposal);
  if (decoded.kind === "malformed" || decoded.proposal.command.kind !== "machineCommand") return undefined;
  const { name, version } = decoded.proposal.command;
  const message = missingMachine(store, name, version);
  return message === undefined
    ? undefined
    : new QuorateError("UPGRADE_PENDING", message, { retryable: true });
}

export function queryMachine(
  store: StoreState,
  { name, version, query, data }: MachineQuery,
  failed: (error: QuorateError) => ResponseBody,
): ResponseBody {
  const instance = currentInstance(store, name, version);
  if (instance !== undefined) return { kind: "executed", result: instance.query(query, data) };
  // `UNAVAILABLE` makes the client try another node.
  return failed(
    new QuorateError("UNAVAILABLE", `${missingMachine(store, name, version)}`, { retryable: true }),
  );
}

export function machineWarnings(store: StoreState): readonly string[] {
  return [...store.machines].flatMap(
    ([name, { base }]) =>
      missingMachine(store, name, 1) ?? (Array.isArray(base) ? undefined : base.saveFailure) ?? [],
  );
}
