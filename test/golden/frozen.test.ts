/** Checks that this code reads and applies the data of every released cluster version as its first release did. */

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { createStore, finish, hashState, restoreContent } from "@quorate/kv/machine";
import { commandSpecs, latestClusterVersion, peekCommandKind } from "@quorate/protocol";
import type { NodeId } from "@quorate/raft";
import { inspectSnapshotFile } from "@quorate/storage";
import { readRequests, readResponses, requestFrames, responseFrames } from "@quorate/transport/links";
import { describe, expect, it, onTestFinished } from "vitest";
import { hashMachineState, loadState, saveState } from "../../packages/node/src/machineCode/savedState.ts";
import { restoreSnapshot } from "../../packages/node/src/restore/index.ts";
import { decodeFrame, encodeFrame } from "../../packages/transport/src/codec/frame.ts";
import { within } from "../harness/real/waiting.ts";
import { copyOf, temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { everyKind, readData, startApplication, textOf, writeData } from "./application.ts";
import { frozenFolder } from "./checksums.ts";
import {
  bytesOf,
  type FrozenLog,
  grammarOf,
  hexOf,
  linesOf,
  outcomeOf,
  recordFiles,
  replicatedLimits,
  snapshotOf,
} from "./frozen.ts";

const advice =
  "A released version must not change, so do not edit its fixtures. Increment latestClusterVersion, and make the change " +
  'depend on it with `since` or `state.version`. See "Adding a cluster version" in CONTRIBUTING.md.';

const versions = readdirSync(frozenFolder).map(Number).filter(Number.isInteger);

/** Like `it`, but adds the advice to any failure, including an exception. */
function frozen(title: string, test: () => unknown): void {
  it(title, async () => {
    try {
      await within("the check", (async () => test())(), 60_000);
    } catch (error) {
      (error as Error).message += `\n\n${advice}`;
      throw error;
    }
  });
}

it("has the fixtures of every version but the newest", () => {
  for (let version = 1; version < Math.max(2, latestClusterVersion); version += 1) {
    expect(versions).toContain(version);
  }
});

describe.each(versions)("cluster version %i", (version) => {
  const folder = join(frozenFolder, String(version));
  const expected = JSON.parse(readFileSync(join(folder, "expected.json"), "utf8"));
  const logs: FrozenLog[] = JSON.parse(String(gunzipSync(readFileSync(join(folder, "logs.json.gz")))));

  frozen("has exactly the commands in its logs", () => {
    const logged = logs.flatMap(({ entries }) =>
      entries.flatMap(([, , data]) => peekCommandKind(bytesOf(data)) ?? []),
    );
    const declared = Object.entries(commandSpecs).filter(([, { since }]) => since <= version);
    expect(new Set(declared.map(([kind]) => kind))).toEqual(new Set(logged));
  });

  frozen("applies its logs with the same results, digests and snapshots", () => {
    for (const [at, { entries, snapshot }] of logs.entries()) {
      const state = createStore();
      for (const [index, term, hex, ...outcome] of entries) {
        const data = bytesOf(hex);
        const label = `${peekCommandKind(data)} at entry ${index} of log ${at}`;
        expect(outcomeOf(state, { kind: "command", index, term, data }), label).toEqual(outcome);
      }
      const restoration = restoreContent();
      restoration.add(bytesOf(snapshot));
      const restored = restoration.finish();
      expect(hashState(state), `the state after log ${at}`).toBe(hashState(restored));
      expect(snapshotOf(restored), `the snapshot after log ${at}`).toBe(snapshot);
    }
  });

  frozen("has gained no field, kind or value in a command", () => {
    for (const [at, command] of linesOf(folder, "commands.txt").map(bytesOf).entries()) {
      expect(
        grammarOf(command, version),
        `the fields of ${peekCommandKind(command)}, or the set of commands`,
      ).toBe(expected.grammar[at]);
    }
  });

  frozen("has the same limits", () => expect(replicatedLimits()).toMatchObject(expected.limits));

  frozen("reads and writes the same frames, codes and disk records", () => {
    // golden.test.ts compares `testdata` with what this code writes.
    for (const file of recordFiles) {
      const written = linesOf(import.meta.dirname, "testdata", file);
      expect(
        linesOf(folder, file).filter((line) => !written.includes(line)),
        file,
      ).toEqual([]);
    }
    const rewriters: Record<string, (frame: Uint8Array) => Uint8Array[]> = {
      "requests.txt": (frame) => requestFrames(readRequests(frame) ?? []),
      "responses.txt": (frame) => responseFrames(readResponses(frame) ?? []),
      "peers.txt": (frame) => [encodeFrame(1, decodeFrame(frame)?.messages ?? [])],
    };
    for (const [file, rewrite] of Object.entries(rewriters)) {
      for (const line of linesOf(folder, file)) expect(hexOf(rewrite(bytesOf(line))), file).toBe(line);
    }
  });

  frozen("loads, saves and hashes the state of a machine in the same way", () => {
    const loaded = finish(loadState([bytesOf(expected.machine.saved)]));
    expect(textOf(loaded)).toBe(textOf(everyKind()));
    expect({ saved: hexOf(finish(saveState(loaded))), hash: finish(hashMachineState(loaded)).hash }).toEqual(
      expected.machine,
    );
  });

  frozen("starts from its data directory, and ignores additions to the records of recipes", async () => {
    await using cluster = await startApplication(copyOf(join(folder, "directory")));
    expect(await readData(cluster)).toMatchObject(expected.data);
    for (const { key, value } of (await cluster.kv.list({ prefix: "quorate/" })).entries) {
      if (typeof value === "object") await cluster.kv.put(key, { ...value, added: [1] });
    }
    expect(await readData(cluster)).toMatchObject(expected.data);
  });

  frozen("restores its backup", async () => {
    const dataDir = temporaryDirectory();
    const member = { nodeId: "a" as NodeId, address: "ws://in-process:1" };
    const backup = join(folder, "backup");
    await restoreSnapshot(backup, await inspectSnapshotFile(backup), {
      dataDir,
      ...member,
      skipGracePeriod: true,
      minRevision: 1e6,
    });
    await using cluster = await startApplication(dataDir);
    expect(await readData(cluster)).toMatchObject(expected.data);
  });

  frozen("can read the records that the recipes write now", async () => {
    const cluster = await startApplication(temporaryDirectory());
    onTestFinished(() => cluster.close());
    expect(await writeData(cluster)).toMatchObject(expected.records);
  });
});
