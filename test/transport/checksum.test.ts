import { once } from "node:events";
import { crc32 } from "node:zlib";
import { afterEach, describe, expect, it } from "vitest";
import { WebSocket } from "ws";
import { deadline, until } from "./harness.ts";
import { closeAll, listen } from "./tcp.ts";

afterEach(closeAll);

function withChecksum(frame: Uint8Array): Buffer {
  const bytes = Buffer.alloc(4 + frame.length);
  bytes.writeUInt32BE(crc32(frame), 0);
  bytes.set(frame, 4);
  return bytes;
}

describe("a corrupt frame", () => {
  it("closes its connection after earlier frames are delivered, for a flipped bit in any byte", async () => {
    const whole = withChecksum(Uint8Array.of(1, 2, 3, 4, 5));
    for (let position = 0; position < whole.length; position += 1) {
      const { port, accepted } = await listen();
      const webSocket = new WebSocket(`ws://127.0.0.1:${port}`);
      await once(webSocket, "open");
      const damaged = Buffer.from(whole);
      damaged[position] = (damaged[position] as number) ^ 0x08;
      webSocket.send(whole);
      webSocket.send(damaged);
      const [code] = await deadline(once(webSocket, "close"));
      expect(code).toBe(1002);
      await until(() => accepted[0]?.ends.length === 1, "the end of the connection");
      expect(accepted[0]?.frames).toEqual([Uint8Array.of(1, 2, 3, 4, 5)]);
    }
  });

  it("closes its connection if it is shorter than a checksum", async () => {
    const { port, accepted } = await listen();
    const webSocket = new WebSocket(`ws://127.0.0.1:${port}`);
    await once(webSocket, "open");
    webSocket.send(Buffer.of(1, 2, 3));
    const [code] = await deadline(once(webSocket, "close"));
    expect(code).toBe(1002);
    expect(accepted[0]?.frames).toEqual([]);
  });
});
