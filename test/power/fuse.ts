/**
 * A FUSE server with only the requests that mkfs and a loop device need. The names, numbers and layouts are those of
 * protocol 7.31 in Linux's include/uapi/linux/fuse.h. See also fuse(4).
 */
import { constants as fileModes, writevSync } from "node:fs";
import type { FileHandle } from "node:fs/promises";
import { constants } from "node:os";
import { errorCode } from "@quorate/base";

/** A folder of files with fixed sizes. The name of a file is its inode number, from `firstInode` on. */
export interface Files {
  /** Returns undefined if the file does not exist. */
  contentOf(inode: number): Buffer | undefined;
  /** The server handles no other request until a write or a sync has resolved. */
  write(inode: number, offset: number, bytes: Buffer): Promise<void>;
  sync(inode: number): Promise<void>;
}

const rootInode = 1;
export const firstInode = rootInode + 1;

const opcodes = {
  lookup: 1,
  forget: 2,
  getattr: 3,
  open: 14,
  read: 15,
  write: 16,
  fsync: 20,
  init: 26,
  interrupt: 36,
  batchForget: 42,
} as const;
const withoutReply: readonly number[] = [opcodes.forget, opcodes.interrupt, opcodes.batchForget];

// The size of each structure, and the offsets of the fields that are used.
const inHeader = { bytes: 40, opcode: 4, unique: 8, nodeid: 16 };
const outHeader = { bytes: 16, len: 0, error: 4, unique: 8 };
const initOut = { bytes: 64, major: 0, minor: 4, flags: 12, maxWrite: 20 };
const attr = { bytes: 88, ino: 0, size: 8, mode: 60, nlink: 64 };
/** These two structures continue with an `attr`. */
const entryOut = { bytes: 40, nodeid: 0 };
const attrOut = { bytes: 16 };
const openOut = { bytes: 16, openFlags: 8 };
const readIn = { offset: 8, size: 16 };
const writeIn = { bytes: 40, offset: 8 };
const writeOut = { bytes: 8, size: 0 };

/** FUSE_BIG_WRITES: a write may be larger than a page. */
const bigWrites = 1 << 5;
/** FOPEN_DIRECT_IO: the page cache must not hold back writes. */
const directIo = 1 << 0;
const maxWriteBytes = 128 * 1_024;
const { ENOENT, ENOSYS } = constants.errno;

/** The parts of a reply, or an errno. */
type Reply = readonly Buffer[] | number;

/** Serves `files` on a mounted /dev/fuse, and resolves when it has been unmounted. */
export async function serveFiles(device: FileHandle, files: Files): Promise<void> {
  const buffer = Buffer.alloc(inHeader.bytes + writeIn.bytes + maxWriteBytes);
  try {
    for (;;) {
      const request = buffer.subarray(0, (await device.read(buffer)).bytesRead);
      const opcode = request.readUInt32LE(inHeader.opcode);
      if (withoutReply.includes(opcode)) continue;
      const inode = Number(request.readBigUInt64LE(inHeader.nodeid));
      const reply = await replyTo(files, opcode, inode, request.subarray(inHeader.bytes));
      writevSync(device.fd, withHeader(reply, request.readBigUInt64LE(inHeader.unique)));
    }
  } catch (error) {
    // After the unmount, a read fails with the first code, and a reply with the second.
    if (errorCode(error) !== "ENODEV" && errorCode(error) !== "ENOENT") throw error;
  }
}

async function replyTo(files: Files, opcode: number, inode: number, body: Buffer): Promise<Reply> {
  const content = files.contentOf(inode);
  if (inode >= firstInode && content === undefined) return ENOENT;
  switch (opcode) {
    case opcodes.init:
      return [encode(initOut, { major: 7, minor: 31, flags: bigWrites, maxWrite: maxWriteBytes })];
    case opcodes.lookup: {
      const nodeid = Number(body.toString("ascii", 0, body.indexOf(0)));
      const found = files.contentOf(nodeid);
      return found === undefined ? ENOENT : [encode(entryOut, { nodeid }), attributesOf(nodeid, found)];
    }
    case opcodes.getattr:
      return [encode(attrOut, {}), attributesOf(inode, content)];
    case opcodes.open:
      return [encode(openOut, { openFlags: directIo })];
    case opcodes.read: {
      const offset = Number(body.readBigUInt64LE(readIn.offset));
      return [content!.subarray(offset, offset + body.readUInt32LE(readIn.size))];
    }
    case opcodes.write: {
      const bytes = body.subarray(writeIn.bytes);
      await files.write(inode, Number(body.readBigUInt64LE(writeIn.offset)), bytes);
      return [encode(writeOut, { size: bytes.length })];
    }
    case opcodes.fsync:
      await files.sync(inode);
      return [];
    default:
      return ENOSYS;
  }
}

/** Only the root has no content. */
function attributesOf(ino: number, content: Buffer | undefined): Buffer {
  const type = content === undefined ? fileModes.S_IFDIR : fileModes.S_IFREG;
  return encode(attr, { ino, size: content?.length ?? 0, mode: type | fileModes.S_IRWXU, nlink: 1 });
}

function withHeader(reply: Reply, unique: bigint): Buffer[] {
  const [error, parts] = typeof reply === "number" ? [-reply, []] : [0, reply];
  const len = parts.reduce((sum, { length }) => sum + length, outHeader.bytes);
  const header = encode(outHeader, { len, error });
  header.writeBigUInt64LE(unique, outHeader.unique);
  return [header, ...parts];
}

/** Each value must fit in 32 bits, even if its field has 64. The other fields are 0. */
function encode<Field extends string>(
  layout: Readonly<Record<NoInfer<Field> | "bytes", number>>,
  values: Readonly<Record<Field, number>>,
): Buffer {
  const bytes = Buffer.alloc(layout.bytes);
  for (const field in values) bytes.writeInt32LE(values[field], layout[field]);
  return bytes;
}
