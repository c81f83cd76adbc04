/**
 * The etcd v3 API of a node. Applications enable it with the `etcd` option of `join()`. Setting that option loads this
 * package.
 */
export type { Backend, BackendWatch, Guard, WatchSink } from "./backend.ts";
export { EtcdListener, type ListenerOptions } from "./server/listener.ts";
export { Services } from "./services/services.ts";
