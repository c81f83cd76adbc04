/** What a load generator is asked to do. */

export interface Certificate {
  readonly caFile: string;
  readonly certFile: string;
  readonly keyFile: string;
}

export interface Job {
  readonly op: string;
  /** HOST:PORT of each server, with the leader first. */
  readonly endpoints: readonly string[];
  readonly callers: number;
  readonly connections: number;
  /** The number of keys, locks or watches. For `process`, the messages that stay queued. For `hold-*`, the name. */
  readonly keys: number;
  readonly valueBytes: number;
  /** Callers stop after `seconds`, but not before they have started `count` operations. */
  readonly seconds: number;
  readonly count: number;
  /** If above 0, this many operations start per second, regardless of responses. */
  readonly rate: number;
  /** For `process`, how long each handler waits. */
  readonly handlerMs?: number;
  readonly tls?: Certificate | undefined;
}

export type Operation = (caller: number, serial: number) => Promise<unknown>;
/** Each function prepares an operation. The preparation is not measured. */
export type Operations = Record<string, () => Operation | Promise<Operation>>;
/** Registers how to end what an operation has prepared. */
export type OnClose = (close: () => unknown) => void;
