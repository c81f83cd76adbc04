import { failTheirNamedCases } from "./namedSuite.ts";

failTheirNamedCases(4, 4);
