/** Ways to corrupt the data directory of a stopped node. */
import { cp, open, readdir, rm, stat, truncate } from "node:fs/promises";
import { join } from "node:path";

export interface Directories {
  /** The directory of the stopped node. */
  readonly own: string;
  /** An earlier copy of that directory. */
  readonly older: string;
  /** A copy of another node's directory. */
  readonly others: string;
}

export type Damage = (directories: Directories) => Promise<void>;

const slotBytes = 4_096;

/** Returns the largest LevelDB file with this extension, which a random bit flip is most likely to hit. */
async function largest(directory: string, ending: ".log" | ".ldb"): Promise<string> {
  const folder = join(directory, "log");
  const names = (await readdir(folder)).filter((name) => name.endsWith(ending));
  const sizes = await Promise.all(names.map(async (name) => (await stat(join(folder, name))).size));
  const size = Math.max(...sizes);
  const name = names[sizes.indexOf(size)];
  if (name === undefined || size === 0) throw new Error(`No non-empty ${ending} file in ${folder}`);
  return join(folder, name);
}

/** `at` is a fraction of the file's size. */
async function flipByte(path: string, at: number): Promise<void> {
  const file = await open(path, "r+");
  try {
    const position = Math.floor((await file.stat()).size * at);
    await flipAt(file, position);
  } finally {
    await file.close();
  }
}

async function flipAt(file: Awaited<ReturnType<typeof open>>, position: number): Promise<void> {
  const byte = Buffer.alloc(1);
  await file.read(byte, 0, 1, position);
  byte[0] = (byte[0] as number) ^ 0x40;
  await file.write(byte, 0, 1, position);
}

/** Each slot has two copies of its record. `copies` is how many of them to corrupt. */
async function flipSlots(directory: string, slots: readonly number[], copies: 1 | 2): Promise<void> {
  const file = await open(join(directory, "superblock"), "r+");
  try {
    for (const slot of slots) {
      for (let copy = 0; copy < copies; copy += 1) {
        await flipAt(file, slot * slotBytes + copy * (slotBytes / 2) + 20);
      }
    }
  } finally {
    await file.close();
  }
}

async function replaceBy(source: string, directory: string): Promise<void> {
  await rm(directory, { recursive: true });
  await cp(source, directory, { recursive: true });
}

export const damages: readonly (readonly [title: string, damage: Damage])[] = [
  [
    "one byte in the middle of the .log file flipped",
    async ({ own }) => flipByte(await largest(own, ".log"), 0.5),
  ],
  [
    "one byte near the end of the .log file flipped",
    async ({ own }) => flipByte(await largest(own, ".log"), 0.99),
  ],
  [
    "the .log file cut in half",
    async ({ own }) => {
      const path = await largest(own, ".log");
      await truncate(path, Math.floor((await stat(path)).size / 2));
    },
  ],
  ["the .log file emptied", async ({ own }) => truncate(await largest(own, ".log"), 0)],
  ["the .log file deleted", async ({ own }) => rm(await largest(own, ".log"))],
  ["one byte of an .ldb file flipped", async ({ own }) => flipByte(await largest(own, ".ldb"), 0.4)],
  ["one byte of one superblock slot flipped", async ({ own }) => flipSlots(own, [0], 1)],
  ["one byte of both superblock slots flipped", async ({ own }) => flipSlots(own, [0, 1], 1)],
  ["the first superblock slot destroyed", async ({ own }) => flipSlots(own, [0], 2)],
  ["the second superblock slot destroyed", async ({ own }) => flipSlots(own, [1], 2)],
  ["both superblock slots destroyed", async ({ own }) => flipSlots(own, [0, 1], 2)],
  ["the superblock deleted", async ({ own }) => rm(join(own, "superblock"))],
  ["the directory wiped", async ({ own }) => rm(own, { recursive: true })],
  ["the directory restored from an older copy", async ({ own, older }) => replaceBy(older, own)],
  ["another node's directory in its place", async ({ own, others }) => replaceBy(others, own)],
];
