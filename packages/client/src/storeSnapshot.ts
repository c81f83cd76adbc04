import { type CallPolicy, type SuccessBody, unexpectedResponse } from "./caller.ts";
import type { RequestOptions, StoreSnapshot } from "./cluster.ts";
import { callOptions, type RequestPorts } from "./kv.ts";
import { memberList } from "./members.ts";
import type { RequestBody } from "./protocol/index.ts";

const snapshotPolicy: CallPolicy = {
  target: "home",
  resend: "always",
  hasEffect: false,
  advice: "take another snapshot",
};

export async function takeSnapshot(ports: RequestPorts, options: RequestOptions): Promise<StoreSnapshot> {
  const header = await requestSnapshot(ports, { kind: "takeSnapshot" }, options);
  if (header.kind !== "snapshotTaken") throw unexpectedResponse("a snapshot request", header, "none");
  const { snapshot, index, term, revision, membership } = header;
  let isStarted = false;
  async function* parts(): AsyncGenerator<Uint8Array, void> {
    for (let part = 0; ; part += 1) {
      const response = await requestSnapshot(
        ports,
        { kind: "snapshotPart", snapshot, part },
        options,
        membership.clusterId,
      );
      if (response.kind !== "snapshotPart")
        throw unexpectedResponse("a snapshot chunk request", response, "none");
      if (response.bytes.length === 0) return;
      yield response.bytes;
    }
  }
  return {
    index,
    term,
    revision,
    members: memberList(membership),
    content() {
      if (isStarted) throw new Error("The content of a snapshot can be read only once.");
      isStarted = true;
      return parts();
    },
  };
}

async function requestSnapshot(
  { calls, retrier, requestTimeoutMs }: RequestPorts,
  body: RequestBody,
  options: RequestOptions,
  clusterId?: string,
): Promise<SuccessBody> {
  const contextOptions = callOptions(options, requestTimeoutMs);
  return (
    await calls.run(contextOptions, (context) =>
      retrier.call(body, { ...snapshotPolicy, clusterId }, context),
    )
  ).body;
}
