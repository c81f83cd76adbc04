/** Gives fast-check the seed of the run, so that a commit always gets the same test results. */
import fc from "fast-check";
import { firstSeed } from "./settings.ts";

fc.configureGlobal({ seed: firstSeed });
