/** The commands, messages and encodings that clients and servers share. This layer is pure. */
export * from "./bytes.ts";
export * from "./commands/admin.ts";
export * from "./commands/kv.ts";
export * from "./commands/lease.ts";
export * from "./commands/results.ts";
export * from "./commands/session.ts";
export * from "./commands/table.ts";
export * from "./commands/txn.ts";
export * from "./limits.ts";
export * from "./recipeKeys.ts";
export * from "./rpc/lease.ts";
export * from "./rpc/messages.ts";
export * from "./rpc/requests.ts";
export * from "./rpc/responses.ts";
export * from "./rpc/results.ts";
export * from "./types.ts";
