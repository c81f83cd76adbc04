/** @quorate/transport: links between members, and the networks that carry them. */
export * from "./links.ts";
export type { CredentialOptions, TlsOptions, TokenOptions } from "./network/credentialOptions.ts";
export type { CredentialStatus } from "./websocket/credentials.ts";
export type { HttpRequest, HttpResponse, HttpRoutes } from "./websocket/http.ts";
export { type WebSocketNetwork, websocketNetwork } from "./websocket/network.ts";
export type { WebSocketNetworkOptions } from "./websocket/options.ts";
