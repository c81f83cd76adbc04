/** The systems that can be tested, by the name that `--database` takes. */
import type { Database } from "../database.ts";
import { etcd } from "./etcd.ts";
import { quorate } from "./quorate.ts";

export const databases: Readonly<Record<string, Database>> = {
  quorate,
  etcd: etcd("linearizable"),
  "etcd-serializable": etcd("serializable"),
};
