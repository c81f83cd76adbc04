import { type Answer, type CallPolicy, senseless } from "./caller.ts";
import type { RequestOptions, StoreSnapshot } from "./cluster.ts";
import { type AskPorts, patienceOptions } from "./kv.ts";
import { memberList } from "./members.ts";
import type { RequestBody } from "./protocol/index.ts";

const policy: CallPolicy = {
  target: "home",
  resend: "always",
  hasEffect: false,
  advice: "take another snapshot",
};

export async function takeSnapshot(ports: AskPorts, options: RequestOptions): Promise<StoreSnapshot> {
  const taken = await ask(ports, { kind: "takeSnapshot" }, options);
  if (taken.kind !== "snapshotTaken") throw senseless("a snapshot request", taken, "none");
  const { snapshot, index, term, revision, membership } = taken;
  let isBegun = false;
  async function* parts(): AsyncGenerator<Uint8Array, void> {
    for (let part = 0; ; part += 1) {
      const answer = await ask(
        ports,
        { kind: "snapshotPart", snapshot, part },
        options,
        membership.clusterId,
      );
      if (answer.kind !== "snapshotPart") throw senseless("a snapshot chunk request", answer, "none");
      if (answer.bytes.length === 0) return;
      yield answer.bytes;
    }
  }
  return {
    index,
    term,
    revision,
    members: memberList(membership),
    content() {
      if (isBegun) throw new Error("The content of a snapshot can be read only once.");
      isBegun = true;
      return parts();
    },
  };
}

async function ask(
  { calls, caller, requestTimeoutMs }: AskPorts,
  body: RequestBody,
  options: RequestOptions,
  clusterId?: string,
): Promise<Answer> {
  const patient = patienceOptions(options, requestTimeoutMs);
  return (await calls.run(patient, (patience) => caller.call(body, { ...policy, clusterId }, patience))).body;
}
