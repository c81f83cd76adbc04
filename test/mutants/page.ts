/** Generates the table that the site adds to docs/reference/mutants.md. */
import { mutants } from "./catalogue.ts";
import type { Mutant } from "./mutant.ts";

export const mutantTable: string = [
  "| Id | Bug | Source | Test file | Found by the simulator |",
  "|---|---|---|---|---|",
  ...mutants.map(rowOf),
].join("\n");

function rowOf({ id, name, source, killedBy, search }: Mutant): string {
  const found = search.kind === "none" ? `No: ${search.because}` : `Yes (${search.layer} layer)`;
  const cells = [`\`${id}\``, name, source, `\`${killedBy}\``, found];
  return `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`;
}
