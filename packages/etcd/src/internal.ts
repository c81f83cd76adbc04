/** Unstable API for other Quorate packages and tests. Does not load gRPC. */
export { EtcdError, toEtcdError } from "./errors.ts";
export { PacedSocket, Pacer } from "./server/pacing.ts";
export type { Call, Handler } from "./services/call.ts";
export { Services } from "./services/services.ts";
export { fieldsOf } from "./wire/fields.ts";
export { JsonSplitter, json } from "./wire/json.ts";
export { protobuf } from "./wire/protobuf.ts";
export {
  type Decoded,
  type Message,
  type MessageName,
  type Method,
  methods,
  type RequestOf,
  type ResponseOf,
} from "./wire/schema.ts";
