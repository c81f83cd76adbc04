/** Runs one mutant for each guarantee in docs/guarantees.md. `pnpm mutants` runs all mutants. */
import { describe } from "vitest";
import { mutantByGuarantee, mutants } from "./catalogue.ts";
import { itKills } from "./itKills.ts";

const ids = Object.values(mutantByGuarantee);

describe("the guarantees", () => itKills(mutants.filter(({ id }) => ids.includes(id))));
