/** A server on a fake Raft node, with one user for each level of access. */

import { type Caller, silentLogger } from "@quorate/base";
import { createMachineHost } from "@quorate/kv";
import {
  asPrincipal,
  type Command,
  encodeProposal,
  formatToken,
  type Origin,
  type RequestBody,
  type ResponseBody,
} from "@quorate/protocol";
import { hashSecret } from "@quorate/transport/links";
import { virtualClock } from "../../harness/virtualClock.ts";
import { settle } from "../../transport/harness.ts";
import { connect, serverOf, WatchWire } from "../harness/clientWire.ts";
import { FakeRaftNode } from "../harness/fakeRaftNode.ts";

export const secret = "5".repeat(64);

export function execute(command: Command, origin: Origin = { kind: "anonymous" }) {
  return { kind: "execute", proposal: encodeProposal({ origin, command }) } as const;
}

export function put(key: string): Command & { kind: "put" } {
  return { kind: "put", key, value: Uint8Array.of(1), format: "bytes", condition: { kind: "none" } };
}

export function inSession(session: number, sequence = 1): Origin {
  return { kind: "session", session, sequence, ackedBelow: sequence };
}

export class Fixture {
  readonly clock = virtualClock();
  readonly host = createMachineHost();
  readonly node = new FakeRaftNode(this.host.machine);
  readonly audit: object[] = [];
  /** The messages of all other records. */
  readonly messages: string[] = [];
  readonly #log = (fields: object, message: string): void => {
    if ("audit" in fields) this.audit.push({ ...fields, message });
    else this.messages.push(message);
  };
  readonly server = serverOf(
    this.node,
    this.host,
    this.clock,
    {},
    { ...silentLogger, info: this.#log, warn: this.#log },
  );
  readonly ids = new Map<string, number>();
  /** A session of the writer. */
  readonly session: number;

  constructor() {
    this.addRoleAndUser("reader", "read", "app/");
    this.addRoleAndUser("writer", "write", "app/");
    this.addRoleAndUser("wrongPrefix", "write", "app2/");
    this.addUser("monitor");
    this.addUser("backup");
    this.addUser("admin");
    this.session = this.commitAsWriter({ kind: "openSession", ttlMs: 60_000 }).index;
  }

  commitAsWriter(command: Command) {
    const principal = { user: "writer", via: "token", id: this.ids.get("writer") ?? 0 } as const;
    return this.node.commit(asPrincipal(execute(command).proposal, principal));
  }

  commit(command: Command, origin?: Origin) {
    return this.node.commit(execute(command, origin).proposal);
  }

  addUser(name: string): void {
    this.ids.set(
      name,
      this.commit({ kind: "addUser", name, roles: [name], hashes: [hashSecret(secret)] }).index,
    );
  }

  addRoleAndUser(name: string, access: "read" | "write", prefix: string): void {
    this.commit({ kind: "addRole", name, permissions: [{ prefix, access }] });
    this.addUser(name);
  }

  caller(name: string): Caller {
    if (name === "peer" || name === "anonymous") return { kind: name };
    return { kind: "token", token: formatToken(name, this.ids.get(name) ?? 0, secret) };
  }

  connect(name: string): WatchWire {
    return connect(this.server, new WatchWire(), this.caller(name));
  }

  async send(name: string, body: RequestBody): Promise<ResponseBody[]> {
    const wire = this.connect(name);
    const id = wire.request(body);
    await settle();
    wire.hangUp();
    return wire.of(id);
  }

  async isDenied(name: string, body: RequestBody): Promise<boolean> {
    const [response] = await this.send(name, body);
    return response?.kind === "failed" && response.failure.code === "PERMISSION_DENIED";
  }
}
