import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { expect, it, onTestFinished } from "vitest";

const processes = 4;
const blocks = 50;
const size = 10;

/** Prints its ports without listening on them, and runs until its standard input ends. */
const program = `
  import { freePortBlock } from "quorate/internal/freePorts";
  const firsts = await Promise.all(Array.from({ length: ${blocks} }, () => freePortBlock(${size})));
  console.log(JSON.stringify(firsts));
  process.stdin.resume();`;

async function takePorts(): Promise<number[]> {
  const child = spawn(process.execPath, ["--input-type=module", "-e", program], {
    cwd: import.meta.dirname,
    stdio: ["pipe", "pipe", "inherit"],
  });
  const exited = once(child, "exit");
  onTestFinished(async () => {
    child.stdin.end();
    expect(await exited).toEqual([0, null]);
  });
  for await (const line of createInterface(child.stdout)) {
    return (JSON.parse(line) as number[]).flatMap((first) =>
      Array.from({ length: size }, (_, at) => first + at),
    );
  }
  return [];
}

it("gives concurrent processes distinct ports below the ephemeral range, and lets them exit", async () => {
  const ports = (await Promise.all(Array.from({ length: processes }, takePorts))).flat();
  expect(new Set(ports).size).toBe(processes * blocks * size);
  expect(Math.max(...ports)).toBeLessThan(32_768);
});
