import { testShard } from "./namedSuite.ts";

testShard(3, 4);
