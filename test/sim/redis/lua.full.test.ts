import { spawnSync } from "node:child_process";
import { expect, it } from "vitest";
import { missingRequirement } from "../../harness/real/requirements.ts";
import { root } from "../../tidy/repoFiles.ts";

it("has Lua scripts that pass luacheck", ({ skip }) => {
  const missing = missingRequirement(["luacheck"], false);
  if (missing !== undefined) skip(missing);
  // Redis and Valkey embed Lua 5.1.
  const options = ["--std", "lua51", "--read-globals", "redis", "--globals", "ARGV", "--no-color"];
  const { status, stdout } = spawnSync("luacheck", [`${root}/packages/sim/lua`, ...options], {
    encoding: "utf8",
  });
  expect(status, stdout).toBe(0);
});
