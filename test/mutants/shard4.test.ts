import { testShard } from "./shard.ts";

testShard(4, 4);
