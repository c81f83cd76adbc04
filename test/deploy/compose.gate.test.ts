/** Runs the command of the Compose file with a stand-in for the node. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { beforeEach, expect, it, onTestFinished } from "vitest";
import { missingRequirement } from "../harness/real/requirements.ts";
import { root } from "../tidy/repoFiles.ts";

const script = /- \|\n((?: {6}.*\n)+)/.exec(readFileSync(`${root}/deploy/compose.yaml`, "utf8"))![1]!;

function startContainer(node: string) {
  const standIns = `quorate() { ${node}; }; sleep() { exec sh -c 'echo waiting; exec sleep 60'; }`;
  const shell = spawn("sh", ["-c", `${standIns}\n${script.replaceAll("$$", "$")}`]);
  const exited = once(shell, "exit");
  onTestFinished(() => void shell.kill());
  return { shell, exited };
}

beforeEach(({ skip }) => {
  const missing = missingRequirement(["sh"], false);
  skip(missing !== undefined, missing);
});

it.each([1, 3])("the container exits, so that it restarts, after the exit code %i", async (code) => {
  expect(await startContainer(`exit ${code}`).exited).toEqual([code, null]);
});

it.each([2, 6, 70])("the container waits for an operator after the exit code %i", async (code) => {
  const { shell, exited } = startContainer(`exit ${code}`);
  expect(String(await once(shell.stderr, "data"))).toContain(`exited with code ${code}.`);
  await once(shell.stdout, "data");
  shell.kill();
  expect(await exited).toEqual([143, null]);
});

it("the container passes SIGTERM to the node, and has its exit code", async () => {
  const { shell, exited } = startContainer(
    "trap 'exit 3' TERM; echo started; while :; do command sleep 0.01; done",
  );
  await once(shell.stdout, "data");
  shell.kill();
  expect(await exited).toEqual([3, null]);
});
