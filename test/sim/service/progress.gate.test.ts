import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, it } from "vitest";
import { root } from "../../tidy/repoFiles.ts";

/** The search ends when the line has been drawn, or would have been. */
const script = (isTty: boolean): string => `
  import { checkService } from "@quorate/sim/property";
  process.stderr.isTTY = ${isTty};
  await checkService({
    runs: 1e5,
    signal: AbortSignal.timeout(2_500),
    replica: ({ remote }) => void setInterval(() => remote({ ping() {} }).ping().catch(() => {}), 500),
  }).catch(({ code }) => console.log(code));`;

it.concurrent.each([
  ["a terminal", true, {}, /^(\^\[KcheckService: [^\r\n]+, [\d.]+ s\r)+\^\[K$/],
  ["a terminal in CI", true, { CI: "true" }, /^$/],
  ["a pipe", false, {}, /^$/],
])("shows progress only to a person: %s", async (_title, isTty, env, expected) => {
  const given = ["--input-type=module", "--eval", script(isTty)];
  const { stderr, stdout } = await promisify(execFile)(process.execPath, given, { cwd: root, env });
  expect(stdout).toBe("ABORTED\n");
  expect(stderr.replaceAll("\x1b", "^")).toMatch(expected);
});
