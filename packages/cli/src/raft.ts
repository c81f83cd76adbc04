/** The Raft layer without the key-value store: the pure core, its runtime, the LevelDB log and the transport. */
export { systemClock, systemRandom } from "@quorate/base";
export * from "@quorate/raft";
export { type DirectoryOptions, inspectDirectory, openDirectory } from "@quorate/storage";
export {
  createTransport,
  type MemoryNetworkOptions,
  memoryNetwork,
  type TransportOptions,
  type WebSocketNetworkOptions,
  websocketNetwork,
} from "@quorate/transport";
