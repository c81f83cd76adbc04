/** A Vitest reporter for runs that have installed their programs. It fails the run if a test is skipped. */
import { appendFileSync } from "node:fs";

/** The reasons for a skip that no installation can remove. */
const acceptedSkip = /^(needs root|needs Linux|optional)\b/;

function lineOf(test) {
  const { state, note = "no reason given", errors } = test.result();
  const name = `${test.module.relativeModuleId}: ${test.fullName}`;
  if (state === "passed") return "passed";
  if (state === "failed") return `FAILED ${name}: ${errors[0]?.message?.slice(0, 700)}`;
  if (acceptedSkip.test(note) || process.platform !== "linux") return `skipped ${name}: ${note}`;
  const line = `FAILED ${name}: must not be skipped: ${note}`;
  console.error(line);
  process.exitCode = 1;
  return line;
}

export default class {
  #tagsFilter;

  onInit(vitest) {
    this.#tagsFilter = String(vitest.config.tagsFilter);
  }

  /** The files of the gate run in two stages, and each stage skips the tests of the other. */
  #belongsToStage = ({ tags }) => this.#tagsFilter !== (tags.includes("full") ? "not full" : "full");

  onTestRunEnd(modules) {
    const lines = modules.flatMap((module) => [
      ...module.errors().map(({ message }) => `FAILED ${module.relativeModuleId}: ${message?.slice(0, 700)}`),
      ...Array.from(module.children.allTests()).filter(this.#belongsToStage).map(lineOf),
    ]);
    const file = process.env.QUORATE_TEST_RESULTS;
    if (file) appendFileSync(file, lines.map((line) => `${line.replaceAll("\n", " ")}\n`).join(""));
  }
}
