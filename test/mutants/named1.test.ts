import { failTheirNamedCases } from "./namedSuite.ts";

failTheirNamedCases(1, 4);
