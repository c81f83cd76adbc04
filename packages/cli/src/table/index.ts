/** The commands, for parsing, help, completion and running. */
import type { Task, TopCommand } from "../commandSpec.ts";
import { coordination } from "./coordination.ts";
import { firstSteps } from "./firstSteps.ts";
import { keys } from "./keys.ts";
import { operation } from "./operation.ts";
import { repair } from "./repair.ts";
import { security } from "./security.ts";

const completion: TopCommand = {
  usage: "completion <SHELL>",
  about: "Print a completion script for bash, zsh or fish",
  load: async () => (await import("../commands/completion.ts")).completionOf(commandTable),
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

export const commandTable: readonly TopCommand[] = tasks.flatMap(({ commands }) => commands);
