/** @quorate/transport: links between members, and the networks that carry them. */
export {
  checkListenAddress,
  createTransport,
  defaultLinkSettings,
  type LinkSettings,
  type MemoryNetworkOptions,
  memoryNetwork,
  type PeerTransport,
  peerRole,
  type TransportOptions,
} from "./links.ts";
export type { HttpRequest, HttpResponse, HttpRoutes } from "./websocket/http.ts";
export { websocketNetwork } from "./websocket/network.ts";
export type { TlsOptions, WebSocketNetworkOptions } from "./websocket/options.ts";
