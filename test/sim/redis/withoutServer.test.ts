import { redis } from "@quorate/sim";
import { expect, it, onTestFinished, vi } from "vitest";
import { withRedis } from "./harness.ts";

it("says how to install a server if the PATH has none", async () => {
  vi.stubEnv("PATH", "/nowhere");
  onTestFinished(() => void vi.unstubAllEnvs());
  await expect(withRedis((cache) => cache.call("PING"))).rejects.toThrow(
    /cannot start redis-server or valkey-server from the PATH.*apt-get install redis-server/,
  );
});

it("rejects a URL, a call outside a run, and a command in one string", async () => {
  expect(() => Reflect.apply(redis, undefined, ["redis://localhost"])).toThrow("takes no argument");
  await expect(redis().call("PING")).rejects.toThrow(expect.objectContaining({ code: "INVALID_ARGUMENT" }));
  await expect(withRedis((cache) => cache.call("GET a"))).rejects.toThrow("Pass each word as an argument");
});
