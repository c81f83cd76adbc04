/** An inventory in SQLite, as a state machine for quorate/raft. Needs Node.js 22.16 or later. */
import { createReadStream, createWriteStream, mkdirSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";

const { backup, DatabaseSync } = process.getBuiltinModule("node:sqlite") ?? {};
if (backup === undefined) {
  throw new Error(`This example needs Node.js 22.16 or later, not ${process.version}.`);
}

// Commits need no sync, because the node applies the commands again that a power failure takes back.
const schema = `
  PRAGMA journal_mode = WAL;
  PRAGMA synchronous = NORMAL;
  CREATE TABLE IF NOT EXISTS stock (item TEXT PRIMARY KEY, count INTEGER NOT NULL);
  CREATE TABLE IF NOT EXISTS raft (id INTEGER PRIMARY KEY, position TEXT NOT NULL);`;

export class Database {
  #path;
  #db;

  constructor(directory) {
    mkdirSync(directory, { recursive: true });
    this.#path = join(directory, "inventory.sqlite");
    this.#db = new DatabaseSync(this.#path);
    this.#db.exec(schema);
  }

  lastApplied() {
    return this.#db.prepare("SELECT position FROM raft").get()?.position;
  }

  /** The change and its position are one transaction, so a crash keeps both or neither. */
  apply({ data, position }) {
    const command = JSON.parse(data);
    // The node must stop, because the nodes of a later release apply this command.
    if (command.kind !== "change") {
      throw new Error(`The command ${command.kind} is unknown. Start a later release`);
    }
    this.#db.exec("BEGIN");
    const result = this.#change(command);
    this.#db.prepare("REPLACE INTO raft VALUES (1, ?)").run(position);
    this.#db.exec("COMMIT");
    return result;
  }

  /** Returns an error as a result, because an exception would stop every node. */
  #change({ item, by }) {
    if (typeof item !== "string" || !Number.isInteger(by)) return { error: "Expected { item, by }." };
    const count = (this.#db.prepare("SELECT count FROM stock WHERE item = ?").get(item)?.count ?? 0) + by;
    if (count < 0 || !Number.isSafeInteger(count)) return { error: `The count cannot be ${count}.` };
    this.#db.prepare("REPLACE INTO stock VALUES (?, ?)").run(item, count);
    return { item, count };
  }

  stock() {
    return this.#db.prepare("SELECT item, count FROM stock ORDER BY item").all();
  }

  async *snapshot({ resume }) {
    const copy = `${this.#path}.snapshot`;
    try {
      await backup(this.#db, copy); // The database's own file lacks the commits in the write-ahead log.
      resume(); // Later commands do not change the copy.
      yield* createReadStream(copy);
    } finally {
      await rm(copy, { force: true });
    }
  }

  async restore(source) {
    const copy = `${this.#path}.restore`;
    await pipeline(source, createWriteStream(copy));
    // This is one transaction. Renaming the file would combine it with the old write-ahead log.
    const received = new DatabaseSync(copy);
    await backup(received, this.#path).finally(() => received.close());
    await rm(copy);
  }

  close() {
    this.#db.close();
  }
}
