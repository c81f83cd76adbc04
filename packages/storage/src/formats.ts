/**
 * The disk formats that this release reads. State records and snapshot trailers name their format.
 * See "Changing the disk format" in CONTRIBUTING.md.
 */
import { QuorateError } from "@quorate/base";

/** The first fields of every state record and snapshot trailer that this release writes. */
export const formatMark = { format: 21, magic: "quorate" } as const;

const oldestFormat = 19;

/** The store's commands had other encodings and effects before this format, so a replay could change their results. */
const oldestStoreLogFormat = 21;

/**
 * Returns the format of an intact record. Throws `WRONG_DIRECTORY` if it is too old, and `UNSUPPORTED_VERSION` if it is
 * too new.
 */
export function formatOf({ format, magic }: Readonly<Record<string, unknown>>): number {
  if (magic !== formatMark.magic || typeof format !== "number" || format < oldestFormat) {
    throw new QuorateError(
      "WRONG_DIRECTORY",
      "The data was written by an early build of Quorate, and no release can read or convert it. " +
        "Keep the data, and open it with the build that wrote it. Nothing was changed.",
    );
  }
  if (format > formatMark.format) throw newerFormat(format, formatMark.format);
  return format;
}

/** Throws `WRONG_DIRECTORY` if a data directory of this format can only be converted through a backup. */
export function assertDirectoryFormat(format: number, isApplication: boolean): void {
  if (isApplication || format >= oldestStoreLogFormat) return;
  throw new QuorateError(
    "WRONG_DIRECTORY",
    `A build before 0.1.0 wrote this data directory (format ${format}). Nothing was changed. To convert the data:\n` +
      "  1. Stop all nodes, not one at a time. Move their data out of the data directories, and keep the old build installed.\n" +
      "  2. With the old build, run `quorate doctor OLD_DIR` for each node, and compare the lines that start with " +
      '"log:". Choose the highest term, and among those the highest entry.\n' +
      "  3. With the old build, run `quorate snapshot save FILE --data-dir OLD_DIR` for that node.\n" +
      "  4. With this release, run `quorate snapshot restore FILE --data-dir DIR --id ID --listen ADDRESS` for one " +
      "node only, with its usual directory, id and address.\n" +
      '  5. Adapt your code to the "Upgrading" lists in the changelog, from 0.1.0 on. Some changes cause no error.\n' +
      "  6. Start that node, and then the others with empty directories. Give each `--no-bootstrap`, or " +
      "`bootstrap: false`, so that a wrong path cannot create an empty cluster.",
  );
}

/** Returns the error for data that a later version of Quorate wrote. */
export function newerFormat(format: number, known: number): QuorateError {
  return new QuorateError(
    "UNSUPPORTED_VERSION",
    `The data has format ${format}; this version reads up to format ${known}. ` +
      "Use the version that wrote the data. Nothing was changed.",
  );
}
