import { testShard } from "./namedSuite.ts";

testShard(4, 4);
