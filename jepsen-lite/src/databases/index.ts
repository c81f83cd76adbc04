/** The systems that can be tested, by the name that `--database` takes. */
import type { Database } from "../database.ts";
import { etcd } from "./etcd.ts";
import { quorate, quorateEtcd } from "./quorate.ts";

export const databases: Readonly<Record<string, Database>> = {
  quorate,
  "quorate-etcd": quorateEtcd,
  etcd: etcd("linearizable"),
  "etcd-serializable": etcd("serializable"),
};
