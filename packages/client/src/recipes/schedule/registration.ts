/**
 * Ties a replica to its schedule. The replica stores its expression once, and belongs to the schedule until that is
 * removed. A schedule that is created again under the same name is another schedule.
 */
import { AbortScope, QuorateError } from "@quorate/base";
import {
  expressionKey,
  isExpression,
  isSameExpression,
  type StoredExpression,
  scheduleKey,
} from "@quorate/protocol";
import type { KeyValue, RequestOptions } from "../../api/types.ts";
import type { SchedulePlan } from "./plan.ts";
import type { SchedulePorts } from "./shared.ts";
import { initialState } from "./state.ts";

export class Registration {
  /** Aborts when this replica learns that its schedule was removed. */
  readonly removed: AbortScope = new AbortScope();
  readonly #ports: SchedulePorts;
  readonly #plan: SchedulePlan;
  /** Identifies the schedule by the creation of its `expressionKey`. */
  #schedule: { readonly clusterId: string | undefined; readonly createRevision: number } | undefined;

  constructor(ports: SchedulePorts, plan: SchedulePlan) {
    this.#ports = ports;
    this.#plan = plan;
  }

  /** A restored cluster may lack the schedule or its latest change, so a replica registers in each cluster. */
  get isStored(): boolean {
    return this.#schedule !== undefined && this.#schedule.clusterId === this.#ports.clusterId();
  }

  /** Creates the schedule, or sets its expression. Does nothing if this replica has already done so. */
  async store(request: RequestOptions): Promise<void> {
    if (this.isStored) return;
    const { kv, clusterId } = this.#ports;
    let entry = await kv.get(expressionKey(this.#plan.name), request);
    // A concurrent call may have finished. A write after that could undo a later change or a removal.
    if (this.isStored) return;
    if (!(isExpression(entry?.value) && isSameExpression(entry.value, this.#plan)))
      entry = await this.#write(request);
    this.#schedule = { clusterId: clusterId(), createRevision: entry?.createRevision ?? 0 };
  }

  /** Takes the current entry of `expressionKey`. Throws `CLUSTER_CHANGED` if the replica must register again. */
  isRemoved(entry: KeyValue | undefined): boolean {
    if (this.isStored) return entry?.createRevision !== this.#schedule?.createRevision;
    throw new QuorateError("CLUSTER_CHANGED", "The cluster was replaced, for example by a restore.");
  }

  async #write(request: RequestOptions): Promise<KeyValue | undefined> {
    const { name, cron, timeZone, nextAfter } = this.#plan;
    const value: StoredExpression = { cron, timeZone, sinceMs: this.#ports.clock.wallMs() };
    const create = {
      if: [{ key: scheduleKey(name), version: 0 }],
      then: [{ put: scheduleKey(name), value: initialState(value, nextAfter, value.sinceMs) }],
    };
    const key = expressionKey(name);
    const result = await this.#ports.kv.txn({ then: [{ put: key, value }, { get: key }, create] }, request);
    return result.results[1]?.entry;
  }
}
