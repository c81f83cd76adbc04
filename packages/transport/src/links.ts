/**
 * @quorate/transport/links: the package without the WebSocket network, for simulators and tests. Does not
 * load `ws`.
 */

export * from "./clientWire.ts";
export { addChecksum, verifyChecksum } from "./codec/checksum.ts";
export { isClusterId } from "./codec/fields.ts";
export { peerRole } from "./codec/hello.ts";
export { pack } from "./codec/msgpack.ts";
export * from "./limits.ts";
export { defaultLinkSettings, type LinkSettings, linkSettingsFor } from "./links/context.ts";
export { createTransport, type PeerTransport, type TransportOptions } from "./links/transport.ts";
export * from "./network/address.ts";
export * from "./network/credentialOptions.ts";
export { type MemoryNetworkOptions, memoryNetwork } from "./network/memoryNetwork.ts";
