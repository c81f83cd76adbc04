/**
 * The limits of the wire protocol. Input that exceeds a limit is rejected, never silently truncated. Each limit is well
 * above what normal traffic needs.
 */

/** A larger frame, in either direction, closes its connection with WebSocket code 1009. */
export const maxFrameBytes: number = 16 * 1024 * 1024;

/** A sender starts a new frame after this much entry data. Larger buffers are slower to allocate and copy. */
export const frameTargetBytes: number = 256 * 1024;

/** Snapshot content in one message. */
export const maxChunkBytes: number = 1024 * 1024;

/** An encoded configuration in a message. */
export const maxConfigurationBytes: number = 64 * 1024;

/** Arrays and items in one frame. This prevents a small frame from allocating a lot of memory. */
export const maxFrameValues: number = 1024 * 1024;

/** The nesting depth of arrays. */
export const maxFrameDepth = 16;

/** Characters in an address such as `wss://host:port`. */
export const maxAddressLength = 255;

/** Characters in a reason that is sent to the remote side. */
export const maxReasonLength = 500;

/** Nodes that a message may list. */
export const maxListedNodes = 64;

/** Fields in a hello, and characters in each value. */
export const maxHelloFields = 24;
export const maxHelloValueLength = 512;

/** Peer secrets that are valid at the same time. */
export const maxSecrets = 4;

/** Concurrent incoming connections from other members. */
export const maxIncomingPeers = 128;
