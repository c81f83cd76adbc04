import type { ProcessAction, ProcessState } from "./browser/model.ts";

/** The `quorate cluster` command that started this process. The dashboard controls nodes through that command. */
export interface Supervision {
  /** Returns the state of each node's process, by node id. */
  states(): Readonly<Record<string, ProcessState>>;
  control(node: string, action: ProcessAction): void;
}

let supervision: Supervision | undefined;

export function superviseProcess(by: Supervision): void {
  supervision = by;
}

export function processSupervision(): Supervision | undefined {
  return supervision;
}

export type { ProcessAction, ProcessState };
