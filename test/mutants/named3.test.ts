import { failTheirNamedCases } from "./namedSuite.ts";

failTheirNamedCases(3, 4);
