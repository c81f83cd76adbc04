/**
 * @quorate/transport/links: the package without the WebSocket network, for simulators and tests. Does not
 * load `ws`.
 */

export * from "./clientWire.ts";
export { addChecksum, verifyChecksum } from "./codec/checksum.ts";
export {
  decodeFrame,
  encodeFrame,
  type Frame,
  FrameDecoder,
  FrameEncoder,
} from "./codec/frame.ts";
export { isPositional, type Positional, pack, unpack, unpackBatches } from "./codec/msgpack.ts";
export * from "./limits.ts";
export { defaultLinkSettings, type LinkSettings } from "./links/context.ts";
export {
  formatVersions,
  type Negotiated,
  negotiate,
  parseVersions,
  peerRole,
  peerVersions,
  readPeerHello,
  type VersionRange,
  writePeerHello,
} from "./links/handshake.ts";
export { createTransport, type PeerTransport, type TransportOptions } from "./links/transport.ts";
export { type Address, formatAddress, isLoopback, parseAddress } from "./network/address.ts";
export { checkHello, validateHello } from "./network/helloFields.ts";
export { type MemoryNetworkOptions, memoryNetwork } from "./network/memoryNetwork.ts";
export { checkListenAddress, tlsOptions } from "./websocket/credentials.ts";
export { allowedHosts } from "./websocket/hostPolicy.ts";
