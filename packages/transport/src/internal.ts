/** Internals for other Quorate packages. */
export * from "./links.ts";
export { listenError } from "./network/address.ts";
export { type AccountPolicy, accountPolicy } from "./websocket/accountPolicy.ts";
export { authenticate } from "./websocket/authentication.ts";
export * from "./websocket/certificates.ts";
export { CredentialStore } from "./websocket/credentials.ts";
export { limitHandshakes } from "./websocket/handshakeQueue.ts";
export { type HostPolicy, hostPolicy } from "./websocket/hostPolicy.ts";
export { type HttpRoutes, serveRequests } from "./websocket/http.ts";
export { issueTimeUri } from "./websocket/issueTime.ts";
export { descriptorLimit, readBufferOf, SocketBudget } from "./websocket/socketBudget.ts";
