import { crc32 } from "node:zlib";
import { type BootstrapRecord, decodeConfiguration, encodeConfiguration } from "@quorate/raft";
import { getUint32, putUint32 } from "./bytes.ts";

const clusterIdDigits = 32;
const clusterIdPattern = /^[0-9a-f]{32}$/;

export interface EncodedBootstrap {
  readonly bytes: Uint8Array;
  readonly genesis: number;
}

/**
 * Encodes the bootstrap record as a checksum, the cluster id and the configuration.
 *
 * The checksum is also the first chain value (`Membership.genesis`). So the state record verifies the
 * bootstrap record, and a log cannot be combined with the bootstrap record of another cluster.
 */
export function encodeBootstrap(bootstrap: BootstrapRecord): EncodedBootstrap {
  if (!clusterIdPattern.test(bootstrap.clusterId)) {
    throw new RangeError(
      `A cluster id must have 32 hexadecimal digits. Received ${JSON.stringify(bootstrap.clusterId)}.`,
    );
  }
  const configuration = encodeConfiguration(bootstrap.configuration);
  const bytes = Buffer.allocUnsafe(4 + clusterIdDigits + configuration.length);
  bytes.write(bootstrap.clusterId, 4, "latin1");
  bytes.set(configuration, 4 + clusterIdDigits);
  const genesis = crc32(bytes.subarray(4));
  putUint32(bytes, 0, genesis);
  return { bytes, genesis };
}

/** Returns undefined if the record is corrupt or does not match `genesis`. */
export function decodeBootstrap(bytes: Uint8Array, genesis: number): BootstrapRecord | undefined {
  if (bytes.length < 4 + clusterIdDigits || getUint32(bytes, 0) !== genesis) return undefined;
  if (crc32(bytes.subarray(4)) !== genesis) return undefined;
  const clusterId = Buffer.from(bytes.subarray(4, 4 + clusterIdDigits)).toString("latin1");
  const configuration = decodeConfiguration(bytes.subarray(4 + clusterIdDigits));
  return configuration === undefined ? undefined : { clusterId, configuration };
}
