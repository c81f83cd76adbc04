/** Loads the scripts in the folder `lua`, and defines the constants that they share with the simulator. */
import { readFileSync } from "node:fs";
import { exactCommands, idleForms } from "./commands.ts";

/** The server stores each deadline as virtual time plus this. */
export const offsetMs = 1e13;
/** A shard channel, which no pattern of `PSUBSCRIBE` matches. A message is a refusal, or a deadline and its key. */
export const channel = "quorate";
/** Precedes the name of a refused command. */
export const refusalMark = "Quorate cannot simulate ";
/** A command that only the substitutes know. It has the arguments of an `XREADGROUP` that has just run. */
export const stampVerb = "QUORATE.STAMP";

export interface Scripts {
  /** Precedes each script of the service. */
  readonly prelude: string;
  readonly command: string;
  readonly expire: string;
}

let loaded: Scripts | undefined;

export function scripts(): Scripts {
  loaded ??= load();
  return loaded;
}

function load(): Scripts {
  const settings = [
    `offsetMs = ${offsetMs}`,
    `channel = '${channel}'`,
    `refusalMark = '${refusalMark}'`,
    `stampVerb = '${stampVerb}'`,
    `idleForms = { ${idleForms.map((form) => `'${form}'`)} }`,
    `exactCommands = ' ${[...exactCommands].join(" ")} '`,
  ];
  // These globals lead to the real clock.
  const hidden = "redis, server, os, _G, load, loadstring";
  const prelude = `local ${hidden} = (function(...) ${asLine("prelude")} end)(redis, { ${settings} });`;
  return { prelude, command: prelude + asLine("command"), expire: asLine("expire") };
}

/** Returns a file as one line without comments, so that the lines of the service's script keep their numbers. */
function asLine(name: string): string {
  const text = readFileSync(new URL(`../../lua/${name}.lua`, import.meta.url), "utf8");
  const lines = text.split("\n").map((line) => line.trim());
  return lines.filter((line) => line !== "" && !line.startsWith("--")).join(" ");
}
