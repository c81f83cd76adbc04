import { testShard } from "./namedSuite.ts";

testShard(2, 4);
