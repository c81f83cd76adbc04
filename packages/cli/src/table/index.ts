/** The commands, for parsing, help, completion and running. */
import type { CommandSpec, Task } from "../commandSpec.ts";
import { coordination } from "./coordination.ts";
import { firstSteps } from "./firstSteps.ts";
import { keys } from "./keys.ts";
import { operation } from "./operation.ts";
import { repair } from "./repair.ts";
import { security } from "./security.ts";

const completion: CommandSpec = {
  usage: "completion <SHELL>",
  about: "Print a completion script for bash, zsh or fish",
  run: async ([shell]) => {
    const { completionScript } = await import("../commands/completion.ts");
    process.stdout.write(completionScript(commandTable, shell));
  },
  example: "bash",
  notes: 'Load it with "source <(quorate completion bash)". In fish, pipe it to "source".',
};

export const tasks: readonly Task[] = [
  firstSteps,
  keys,
  coordination,
  operation,
  security,
  repair,
  { heading: "Get help", commands: [completion] },
];

export const commandTable: readonly CommandSpec[] = tasks.flatMap(({ commands }) => commands);
