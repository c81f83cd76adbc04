/**
 * Minimal types for the msgpackr build that uses neither `eval` nor a native module. That build ships without
 * types.
 */
declare module "msgpackr/index-no-eval" {
  interface PositionalOptions {
    readonly useRecords: false;
    readonly mapsAsObjects: true;
    readonly int64AsType: "number";
  }

  export class Packr {
    constructor(options: PositionalOptions);
    useBuffer(buffer: Uint8Array): void;
    pack(value: unknown): Uint8Array;
  }

  export class Unpackr {
    constructor(options: PositionalOptions);
    unpack(bytes: Uint8Array): unknown;
    unpackMultiple(bytes: Uint8Array): unknown[];
  }
}
