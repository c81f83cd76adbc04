/** Generates the table that the site adds to docs/internals/mutants.md. */
import { mutants } from "./catalogue.ts";
import type { Mutant } from "./mutant.ts";

export const mutantTable: string = [
  "| Id | Bug | Source | Test file | Found by a random search |",
  "|---|---|---|---|---|",
  ...mutants.map(rowOf),
].join("\n");

function rowOf({ id, name, source, killedBy, search }: Mutant): string {
  const cells = [`\`${id}\``, name, source, `\`${killedBy}\``, foundBy(search)];
  return `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`;
}

function foundBy(search: Mutant["search"]): string {
  if (search.kind === "none") return `No: ${search.because}`;
  return search.kind === "seeds" ? `Yes (simulator, ${search.layer} layer)` : "Yes (read explorer)";
}
