import { invalidArgument } from "@quorate/base";
import { boolean, optionSet, parseOptions, unchecked } from "@quorate/base/options";
import { type Model, type NoResponse, noResponse } from "../model.ts";

export type RegisterValue = string | number | boolean | null;

export interface RegisterState {
  readonly value: RegisterValue | undefined;
  /**
   * The number of writes since the register was last absent. It is 0 if the register is absent or if versions are
   * disabled.
   */
  readonly version: number;
}

export type RegisterInput =
  | { readonly kind: "get" }
  /** With `ifVersion`, the put succeeds only at that version. Version 0 means absent. */
  | { readonly kind: "put"; readonly value: RegisterValue; readonly ifVersion?: number }
  | { readonly kind: "delete" }
  /** Writes `value` if the register holds `expected`. If `expected` is undefined, the register must be absent. */
  | { readonly kind: "cas"; readonly expected: RegisterValue | undefined; readonly value: RegisterValue };

export type RegisterOutput =
  | { readonly kind: "value"; readonly value: RegisterValue | undefined; readonly version?: number }
  /** A put, delete or cas took effect. `version` is the resulting version. */
  | { readonly kind: "done"; readonly version?: number }
  /** The condition of a put or cas did not hold. */
  | { readonly kind: "refused" };

export interface RegisterOptions {
  /** The initial value. Default: absent. */
  readonly initial?: RegisterValue;
  /**
   * Whether to track versions. Tracking them makes the linearizability check slower. If this option is false, the model
   * throws an error for a history that contains versions. Default: false.
   */
  readonly versions?: boolean;
}

const registerOptions = optionSet<RegisterOptions>({ initial: unchecked, versions: boolean });

/**
 * A register with get, put, delete and compare-and-set. A workload can write unique values to make errors visible, or
 * reuse a few values to cause conflicts between clients.
 */
export function registerModel(
  options: RegisterOptions = {},
): Model<RegisterState, RegisterInput, RegisterOutput> {
  const { initial, versions = false } = parseOptions(registerOptions, options, "registerModel()");
  return {
    name: "register",
    initial: { value: initial, version: versions && initial !== undefined ? 1 : 0 },
    step(state, input, output) {
      if (!versions) refuseVersions(input, output);
      return stepRegister(state, input, output, versions);
    },
    key: registerKey,
    isRead: (input) => input.kind === "get",
  };
}

export function registerKey(state: RegisterState): string {
  return state.value === undefined ? "absent" : `${state.version} ${JSON.stringify(state.value)}`;
}

export function stepRegister(
  state: RegisterState,
  input: RegisterInput,
  output: RegisterOutput | NoResponse,
  versions: boolean,
): RegisterState | undefined {
  if (input.kind === "get") {
    if (output === noResponse) return state;
    return output.kind === "value" && output.value === state.value && isVersion(output, state.version)
      ? state
      : undefined;
  }
  const after = allows(state, input) ? applied(state, input, versions) : undefined;
  if (output === noResponse) return after ?? state;
  if (output.kind === "refused") return after === undefined ? state : undefined;
  if (output.kind !== "done" || after === undefined) return undefined;
  return isVersion(output, after.version) ? after : undefined;
}

type RegisterWrite = Exclude<RegisterInput, { kind: "get" }>;

function allows(state: RegisterState, input: RegisterWrite): boolean {
  if (input.kind === "cas") return input.expected === state.value;
  return input.kind === "delete" || input.ifVersion === undefined || input.ifVersion === state.version;
}

function applied(state: RegisterState, input: RegisterWrite, versions: boolean): RegisterState {
  if (input.kind === "delete") return { value: undefined, version: 0 };
  return { value: input.value, version: versions ? state.version + 1 : 0 };
}

function isVersion(output: { readonly version?: number }, version: number): boolean {
  return output.version === undefined || output.version === version;
}

function refuseVersions(input: RegisterInput, output: RegisterOutput | NoResponse): void {
  const named =
    (input.kind === "put" && input.ifVersion !== undefined) ||
    (output !== noResponse && "version" in output && output.version !== undefined);
  if (!named) return;
  throw invalidArgument(
    "The history contains versions, but the model does not track them. Use registerModel({ versions: true }).",
  );
}
