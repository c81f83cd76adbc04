/** Reads backups. They get the same checks as any snapshot, but their store never serves a request. */
import { defaultThresholds } from "../mvcc/thresholds.ts";
import { sectionsOf } from "./earlierFormats.ts";
import { unreadHistory } from "./historySection.ts";
import type { Section } from "./section.ts";
import { pairsSection } from "./sections.ts";
import { type ContentRestoration, restoreContent } from "./snapshot.ts";

/** A packed record is loaded and written by copying its bytes. */
const packed = { ...defaultThresholds, maxUnpackedKeys: 0 };

/** Like `restoreContent`, for a backup in the disk format `format`. Discard the history with `bumpRevision`. */
export function restoreBackup(format: number): ContentRestoration {
  return readBackup(format, pairsSection());
}

/**
 * Like `restoreBackup`, but drops the values of the keys. The counts and the digest still include them, and later
 * sections check only whether a key exists.
 */
export function verifyBackup(format: number): ContentRestoration {
  return readBackup(
    format,
    pairsSection(({ key }) => ({
      key,
      value: "",
      format: "bytes",
      createRevision: 0,
      modRevision: 0,
      version: 0,
      hash: 0,
    })),
  );
}

function readBackup(format: number, pairs: Section<unknown>): ContentRestoration {
  return restoreContent(undefined, packed, { ...sectionsOf(format, pairs), history: unreadHistory });
}
