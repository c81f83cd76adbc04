/** Runs the runbook's blocks with stand-ins for the programs. `kubernetes.nightly.test.ts` uses the real ones. */
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { beforeEach, expect, it } from "vitest";
import { missingRequirement } from "../harness/real/requirements.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { blockOf, blocksByHeading, runbookPage } from "./runbook.ts";

/** Each call is recorded, and the one with the number `FAILING` fails. Nothing exists yet, and waits end at once. */
const standIns = `
call() { echo "\${*//$'\\n'/ }" >>calls; [[ $(wc -l <calls) -ne $FAILING ]] && echo output; }
for name in docker helm npx openssl quorate; do eval "$name() { call $name \\"\\$@\\"; }"; done
kubectl() {
  case $* in
    *"member list") printf 'voter\\nvoter\\nvoter\\n' ;;
    *"grep -qs"*) ;;
    *) call kubectl "$@" ;;
  esac
}
exists() { false; }
base64() { cat; }
sleep() { :; }
IMAGE=image POD=pod SURVIVOR=pod`;

const deliver = blockOf(runbookPage, "Rotate a Secret", 0);
const blocks = [...blocksByHeading(runbookPage)]
  .filter(([heading]) => heading !== "Names")
  .flatMap(([heading, texts]) => texts.map((text, at) => ({ heading, at, text })))
  .filter(({ text }) => text !== deliver);

async function runBlock(text: string, failing: number): Promise<{ status: number | null; calls: string[] }> {
  const cwd = await temporaryDirectory();
  writeFileSync(`${cwd}/backup.snapshot`, "");
  const script = [blockOf(runbookPage, "Names", 0), deliver, standIns, `FAILING=${failing}`, text].join("\n");
  const { status } = spawnSync("bash", ["--norc", "-c", script], { cwd });
  return { status, calls: readFileSync(`${cwd}/calls`, "utf8").trimEnd().split("\n") };
}

beforeEach(({ skip }) => {
  const missing = missingRequirement(["bash"], false);
  skip(missing !== undefined, missing);
});

it.each(blocks)("block $at of $heading stops at whichever step fails", async ({ text }) => {
  const { status, calls } = await runBlock(text, 0);
  expect(status).toBe(0);
  for (const call of calls.filter((one) => one.includes("--selector"))) {
    expect(call).toContain("--selector app.kubernetes.io/name=quorate,app.kubernetes.io/instance=quorate,");
  }
  for (let failing = 1; failing <= calls.length; failing += 1) {
    const failed = await runBlock(text, failing);
    expect(failed.calls).toHaveLength(failing);
    expect(failed.status, calls[failing - 1]).not.toBe(0);
  }
});
