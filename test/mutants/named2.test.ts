import { failTheirNamedCases } from "./namedSuite.ts";

failTheirNamedCases(2, 4);
