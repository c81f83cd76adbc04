import { testShard } from "./namedSuite.ts";

testShard(1, 4);
