import type { SnapshotFiles } from "@quorate/raft";
import { equalBytes } from "../log/bytes.ts";
import { bytes, type ConformanceCase, check, checkRejects } from "./check.ts";

/** An empty set of files. `reopen` closes it and opens it again, as a restart would. */
export interface SnapshotFilesUnderTest {
  readonly files: SnapshotFiles;
  reopen(): Promise<SnapshotFiles>;
}

/** Receives an empty set of files. The suite closes the set that it returns. */
type SnapshotFilesCase = (files: SnapshotFiles, test: SnapshotFilesUnderTest) => Promise<SnapshotFiles>;

export function snapshotFilesSuite(make: () => Promise<SnapshotFilesUnderTest>): readonly ConformanceCase[] {
  return snapshotFilesCases.map(([name, body]) => ({
    name,
    run: async () => {
      const test = await make();
      const last = await body(test.files, test);
      await last.close();
    },
  }));
}

const snapshotFilesCases: readonly (readonly [name: string, body: SnapshotFilesCase])[] = [
  [
    "starts empty",
    async (files) => {
      await expectFiles(files, {});
      await checkRejects(files.read("a", 0, 10), "reading a missing file is rejected");
      return files;
    },
  ],
  [
    "keeps the synced content of each file across a restart",
    async (files, { reopen }) => {
      await files.create("a.partial");
      await files.create("b.partial");
      await files.append("a.partial", bytes(1, 2));
      await files.append("b.partial", bytes(9));
      await files.append("a.partial", bytes(3));
      for (const name of ["a.partial", "b.partial"]) await files.sync(name);
      await files.syncNames();
      const again = await reopen();
      await expectFiles(again, { "a.partial": [1, 2, 3], "b.partial": [9] });
      return again;
    },
  ],
  [
    "reads a range, and stops at the end of the file",
    async (files) => {
      await files.create("a");
      await files.append("a", bytes(0, 1, 2, 3, 4));
      await expectPart(files, 1, 3, [1, 2, 3]);
      await expectPart(files, 3, 10, [3, 4]);
      await expectPart(files, 5, 10, []);
      await expectPart(files, 99, 10, []);
      return files;
    },
  ],
  [
    "truncates a file that is created again",
    async (files) => {
      await files.create("a");
      await files.append("a", bytes(1));
      await files.create("a");
      await files.append("a", bytes(2));
      await expectFiles(files, { a: [2] });
      return files;
    },
  ],
  [
    "replaces the target of a rename",
    async (files, { reopen }) => {
      for (const [name, content] of Object.entries({ old: [1], new: [2, 2] })) {
        await files.create(name);
        await files.append(name, bytes(...content));
        await files.sync(name);
      }
      await files.rename("new", "old");
      await files.syncNames();
      await expectFiles(files, { old: [2, 2] });
      const again = await reopen();
      await expectFiles(again, { old: [2, 2] });
      return again;
    },
  ],
  [
    "removes a file, and ignores a missing file",
    async (files, { reopen }) => {
      await files.create("a");
      await files.append("a", bytes(1));
      await files.remove("a");
      await files.remove("b");
      await files.syncNames();
      await expectFiles(files, {});
      const again = await reopen();
      await expectFiles(again, {});
      return again;
    },
  ],
  [
    "copies appended chunks of 1 MiB",
    async (files) => {
      const piece = new Uint8Array(1_048_576).fill(5);
      await files.create("a");
      await files.append("a", piece);
      piece.fill(6);
      await files.append("a", piece);
      const read = await files.read("a", 1_048_575, 2);
      check(equalBytes(read, bytes(5, 6)), "changing a buffer after an append does not change the file");
      return files;
    },
  ],
];

async function expectFiles(files: SnapshotFiles, wanted: Readonly<Record<string, number[]>>): Promise<void> {
  const found = await files.list();
  const sizes = Object.fromEntries(found.map(({ name, bytes: length }) => [name, length]));
  const names = Object.keys(wanted);
  check(found.length === names.length, `the files are ${names.join(", ")} (found ${Object.keys(sizes)})`);
  for (const name of names) {
    const content = bytes(...wanted[name]!);
    check(sizes[name] === content.length, `${name} has ${content.length} bytes`);
    check(equalBytes(await files.read(name, 0, 100), content), `${name} contains the appended bytes`);
  }
}

async function expectPart(
  files: SnapshotFiles,
  offset: number,
  maxBytes: number,
  wanted: number[],
): Promise<void> {
  const part = await files.read("a", offset, maxBytes);
  check(
    equalBytes(part, bytes(...wanted)),
    `reading ${maxBytes} bytes at offset ${offset} returns ${wanted}`,
  );
}
