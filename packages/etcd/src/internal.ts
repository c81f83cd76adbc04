/** Unstable API for other Quorate packages. Does not load gRPC. */
export { protobuf } from "./wire/protobuf.ts";
export { type Decoded, type Message, methods } from "./wire/schema.ts";
