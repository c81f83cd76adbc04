/**
 * Ties a replica to its schedule. The replica stores its expression once, and belongs to the schedule until that is
 * removed. A schedule that is created again under the same name is another schedule.
 */
import { AbortScope, QuorateError } from "@quorate/base";
import type { KeyValue, RequestOptions, TxnCompare } from "@quorate/client-base";
import { encodeValue } from "@quorate/client-base/internal";
import { expressionKey, scheduleKey, sinceKey } from "@quorate/protocol";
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
    return this.#schedule !== undefined && this.#schedule.clusterId === this.#ports.kv.clusterId();
  }

  /**
   * Creates the schedule, or sets its expression, unless this replica has already done so. The write is sent without
   * a wait or a read, so that the changes and removals of one client take effect in the order of its calls.
   */
  async store(request: RequestOptions): Promise<void> {
    if (this.isStored) return;
    const { kv, clock } = this.#ports;
    const { name, cron, timeZone, sinceMs } = this.#plan;
    const key = expressionKey(name);
    const value = { cron, timeZone };
    // Every release stores the two fields in this order.
    const isChange: TxnCompare[] = [{ key, is: "!=", value: encodeValue(value).bytes }];
    // The backup may contain a later call of another replica.
    if (this.#schedule !== undefined) isChange.push({ key: sinceKey(name), is: "<", value: sinceMs });
    const change = {
      if: isChange,
      then: [
        { put: key, value },
        { put: sinceKey(name), value: sinceMs },
      ],
    };
    const create = {
      if: [{ key: scheduleKey(name), version: 0 }],
      then: [{ put: scheduleKey(name), value: initialState(this.#plan, clock.wallMs()) }],
    };
    const { results } = await kv.txn({ then: [change, create, { get: key }] }, request);
    this.#schedule = { clusterId: kv.clusterId(), createRevision: results[2]?.entry?.createRevision ?? 0 };
  }

  /** Takes the current entry of `expressionKey`. Throws `CLUSTER_CHANGED` if the replica must register again. */
  isRemoved(entry: KeyValue | undefined): boolean {
    if (this.isStored) return entry?.createRevision !== this.#schedule?.createRevision;
    throw new QuorateError("CLUSTER_CHANGED", "The cluster was replaced, for example by a restore.");
  }
}
