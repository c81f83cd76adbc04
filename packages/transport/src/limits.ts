/**
 * The limits of the wire protocol. Input that exceeds a limit is rejected, never silently truncated. Each limit is well
 * above what normal traffic needs.
 */

/** The maximum size of a frame in either direction. A larger frame closes its connection with WebSocket code 1009. */
export const maxFrameBytes: number = 16 * 1024 * 1024;

/**
 * A sender starts a new frame when the current frame holds about this much entry data, because larger buffers are
 * slower to allocate and copy.
 */
export const frameTargetBytes: number = 256 * 1024;

/** The maximum size of the snapshot content in one message. */
export const maxChunkBytes: number = 1024 * 1024;

/** The maximum size of an encoded configuration in a message. */
export const maxConfigurationBytes: number = 64 * 1024;

/**
 * The maximum number of values in one frame. Each array also counts as a value. Without this limit, decoding a small
 * frame could allocate a lot of memory.
 */
export const maxFrameValues: number = 1024 * 1024;

/** The maximum nesting depth of arrays. */
export const maxFrameDepth = 16;

/** The maximum length of an address such as `wss://host:port`. */
export const maxAddressLength = 255;

/** The maximum length of a reason that is sent to the remote side. */
export const maxReasonLength = 500;

/** The maximum number of nodes that a message may list. */
export const maxListedNodes = 64;

/** The maximum number of fields in a hello. */
export const maxHelloFields = 24;

/** The maximum length of each value in a hello. The longest list of features must fit. */
export const maxHelloValueLength = 5_120;

/** The maximum number of peer secrets that are valid at the same time. */
export const maxSecrets = 4;

/** The maximum number of concurrent incoming connections from other members. */
export const maxIncomingPeers = 128;
