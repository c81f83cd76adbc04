/** Reads the owner of a connection from imitated socket tables. */
import { endianness } from "node:os";
import { deferred } from "@quorate/base";
import { describe, expect, it, vi } from "vitest";
import { type Connection, SocketOwners } from "../../packages/transport/src/websocket/socketOwners.ts";

const header =
  "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n";
const caller = "0100007F:9C40";
const node = "0100007F:1BBD";
const mapped = "0000000000000000FFFF0000";
const loopback6 = "00000000000000000000000001000000";
const connection: Connection = {
  localAddress: "127.0.0.1",
  localPort: 7_101,
  remoteAddress: "127.0.0.1",
  remotePort: 40_000,
};

function row(from: string, to: string, uid: number, { state = "01", inode = 71_530 } = {}): string {
  return `   1: ${from} ${to} ${state} 00000000:00000000 02:00000017 00000000 ${String(uid).padStart(5)}        0 ${inode} 2 00000000f7907270 20 4 30 13 -1\n`;
}

/** The rows of the node's own sockets. */
const ownRows = header + row(node, "00000000:0000", 500, { state: "0A" }) + row(node, caller, 500);
const account = (uid: number) => ({ kind: "account", uid });
const unknown = { kind: "unknown" };

function ownersWith(tcp: () => string | Promise<string>, files: Record<string, string> = {}): SocketOwners {
  return new SocketOwners(async (path) => (path === "self/net/tcp" ? tcp() : (files[path] ?? "")));
}

describe.skipIf(endianness() !== "LE")("the owner of a connection", () => {
  it("is in the row that has both addresses and both ports of the caller", async () => {
    const others = [
      row("0200007F:9C40", node, 0),
      row("0100007F:9C41", node, 0),
      row(caller, "0200007F:1BBD", 0),
      row(caller, "0100007F:1BBE", 0),
    ];
    const owners = ownersWith(() => ownRows + others.join("") + row(caller, node, 1_000));
    expect(await owners.of(connection)).toEqual(account(1_000));
  });

  it.each([
    ["127.0.0.1", mapped + caller, mapped + node],
    ["::ffff:127.0.0.1", mapped + caller, mapped + node],
    ["::1", `${loopback6}:9C40`, `${loopback6}:1BBD`],
  ])("is found for an IPv6 socket at %s", async (address, from, to) => {
    const owners = ownersWith(() => ownRows, { "self/net/tcp6": header + row(from, to, 4_000_000) });
    const found = await owners.of({ ...connection, localAddress: address, remoteAddress: address });
    expect(found).toEqual(account(4_000_000));
  });

  it.each(["04", "05"])("is known if the socket has only finished sending, in state %s", async (state) => {
    const owners = ownersWith(() => ownRows + row(caller, node, 7, { state }));
    expect(await owners.of(connection)).toEqual(account(7));
  });

  it.each([
    ["is not listed", ""],
    ["is in TIME_WAIT", row(caller, node, 0, { state: "06", inode: 0 })],
    ["has no process", row(caller, node, 0, { inode: 0 })],
    ["is a new one that still connects", row(caller, node, 0, { state: "02" })],
  ])("is unknown if the socket %s", async (_, text) => {
    expect(await ownersWith(() => ownRows + text).of(connection)).toEqual(unknown);
  });

  it("is found although some reads skip its row", async () => {
    let reads = 0;
    const owners = ownersWith(() => ownRows + (++reads > 3 ? row(caller, node, 500) : ""));
    expect(await owners.of(connection)).toEqual(account(500));
  });

  it("comes from one shared read that began after the question", async () => {
    const first = deferred<string>();
    const read = vi.fn(async () => ownRows + row(caller, node, 1_000)).mockReturnValueOnce(first.promise);
    const owners = ownersWith(read);
    const earlier = owners.of(connection);
    await vi.waitFor(() => expect(read).toHaveBeenCalled(), { interval: 1 });
    const later = Array.from({ length: 100 }, () => owners.of(connection));
    first.resolve(ownRows + row(caller, node, 0));
    expect(await earlier).toEqual(account(0));
    expect(await Promise.all(later)).toEqual(Array(100).fill(account(1_000)));
    expect(read).toHaveBeenCalledTimes(2);
  });

  it.each([
    ["         0          0 4294967295\n", account(65_534)],
    ["     65534       1000          1\n", unknown],
  ])("is the overflow uid only if the user namespace maps every account (%j)", async (map, owner) => {
    const files = { "self/uid_map": map, "sys/kernel/overflowuid": "65534\n" };
    expect(await ownersWith(() => ownRows + row(caller, node, 65_534), files).of(connection)).toEqual(owner);
  });

  it.each(["", header])("is unsupported if the system lists no socket (%j)", async (table) => {
    expect(await ownersWith(() => table).of(connection)).toEqual({ kind: "unsupported" });
  });

  it("is not guessed if a read fails", async () => {
    const read = vi
      .fn(async () => ownRows + row(caller, node, 500))
      .mockRejectedValueOnce(new Error("EMFILE"));
    const owners = ownersWith(read);
    await expect(owners.of(connection)).rejects.toThrow("EMFILE");
    expect(await owners.of(connection)).toEqual(account(500));
  });
});
