/**
 * Compares the wire and disk formats with recorded bytes. After an intended change, record them again with
 * `vitest run test/golden -u`. The files contain no names, so renaming an identifier does not change them.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { closeCodes, problemCodes, refusalCodes, warningCodes } from "@quorate/base";
import { viewOf, writeContent } from "@quorate/kv/machine";
import { encodeBatch, encodeProposal } from "@quorate/protocol";
import { asIndex, asTerm, incarnationOf, nodeIdOf } from "@quorate/raft";
import { requestFrames, responseFrames } from "@quorate/transport/links";
import { expect, it } from "vitest";
import { encodeChecked } from "../../packages/storage/src/bytes.ts";
import { writeIdentity } from "../../packages/storage/src/directory/layout.ts";
import { encodeAppend } from "../../packages/storage/src/log/journal.ts";
import {
  bootstrapKey,
  encodeBootstrap,
  encodeRecord,
  encodeWatermarks,
  entryKey,
  peersKey,
  recordKey,
} from "../../packages/storage/src/log/records.ts";
import { encodeSlot } from "../../packages/storage/src/log/superblock.ts";
import { encodeTrailer, preamble } from "../../packages/storage/src/snapshots/format.ts";
import { encodeStateRecord, initialRecord } from "../../packages/storage/src/stateRecord.ts";
import { encodeFrame } from "../../packages/transport/src/codec/frame.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { fullStore } from "../kv/machine/harness/fullStore.ts";
import { put, remove } from "../kv/machine/harness/log.ts";
import {
  clusterId,
  commandExamples,
  configuration,
  entries,
  header,
  member,
  peerExamples,
  requestExamples,
  responseExamples,
} from "./examples.ts";

/** Writes one line of hexadecimal digits per record, with long runs of zeros abbreviated. */
async function expectRecorded(file: string, records: readonly Uint8Array[]): Promise<void> {
  const text = records.map((bytes) => `${Buffer.from(bytes).toString("hex")}\n`).join("");
  const abbreviated = text.replace(/(?:00){32,}/g, (zeros) => ` 00*${zeros.length / 2} `);
  await expect(abbreviated.replaceAll(" \n", "\n")).toMatchFileSnapshot(`testdata/${file}.txt`);
}

it("encodes commands as recorded", async () => {
  const origin = { kind: "session", session: 7, sequence: 300, ackedBelow: 299 } as const;
  await expectRecorded("commands", [
    ...commandExamples.map((command) => encodeProposal({ origin: { kind: "anonymous" }, command })),
    encodeProposal({ origin, command: put("k", "v") }),
    encodeBatch([put("k", "v"), remove("k")].map((command) => encodeProposal({ origin, command }))),
  ]);
});

it("has the recorded codes", async () => {
  const unions = { close: closeCodes, problem: problemCodes, refusal: refusalCodes, warning: warningCodes };
  const lines = Object.entries(unions).flatMap(([kind, codes]) => codes.map((code) => `${kind}:${code}\n`));
  await expect(lines.sort().join("")).toMatchFileSnapshot("testdata/codes.txt");
});

it("encodes client requests as recorded", async () => {
  const frames = requestExamples.flatMap((body) => requestFrames([{ id: 1, timeoutMs: 2, body }]));
  await expectRecorded("requests", frames);
});

it("encodes responses as recorded", async () => {
  const frames = responseExamples.flatMap((body) => responseFrames([{ id: 1, body }]));
  await expectRecorded("responses", frames);
});

it("encodes peer messages as recorded", async () => {
  const frames = peerExamples.map((message) => encodeFrame(1, [message]));
  await expectRecorded("peers", frames);
});

it("encodes disk records as recorded", async () => {
  const identity = join(temporaryDirectory(), "identity.json");
  await writeIdentity(identity, { nodeId: nodeIdOf(member), incarnation: incarnationOf(member) });
  const membership = { clusterId, genesis: 15 };
  const state = encodeStateRecord({
    member,
    sequence: 1,
    generation: 1,
    bootCount: 2,
    term: asTerm(8),
    vote: member,
    recoveryTarget: { lastIndex: asIndex(30), lastTerm: asTerm(8) },
    lastIncluded: { ...header.lastIncluded, chain: 3 },
    last: { index: asIndex(20), term: asTerm(8), chain: 4 },
    membership,
    promisedTo: member,
    isJoinOnly: true,
    peersChecksum: 5,
    rollbackReport: {
      reporters: ["b" as never],
      run: { runId: "fedcba9876543210", bootCount: 2, sequence: 3 },
    },
  });
  await expectRecorded("disk", [
    readFileSync(identity),
    ...entries.flatMap((entry) => [entryKey(entry.index), encodeRecord([entry], 12).bytes]),
    encodeRecord(entries, 12).bytes,
    recordKey,
    state,
    encodeSlot(encodeStateRecord(initialRecord(member))),
    encodeAppend({
      generation: 1,
      sequence: 2,
      last: { ...header.lastIncluded, chain: 3 },
      entries: encodeRecord(entries, 12).bytes,
    }),
    encodeChecked([]),
    bootstrapKey,
    encodeBootstrap({ clusterId, configuration }).bytes,
    peersKey,
    encodeWatermarks(new Map([[member, { runId: "fedcba9876543210", bootCount: 2, sequence: 3 }]])).bytes,
    preamble,
    encodeTrailer({ header, membership }),
  ]);
});

it("encodes the content of a snapshot as recorded", async () => {
  await expectRecorded("snapshot", [...writeContent(viewOf(fullStore().state))]);
});
