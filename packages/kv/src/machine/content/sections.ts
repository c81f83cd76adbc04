/**
 * A snapshot has one section for each kind of state. To add one, add a field to `StoreState`, implement a
 * `StateSection`, and list it in `sections`.
 *
 * A tag never changes its meaning. If the item format changes, use a new tag and keep reading the old one. A
 * section without items is omitted, so a snapshot that predates a section restores that state as empty.
 */
import type { ByteReader } from "@quorate/client/protocol";
import type { StoreState } from "../storeState.ts";
import type { ContentWriter } from "./contentWriter.ts";
import { graceSection } from "./graceSection.ts";
import { historySection, oldestRevisionSection } from "./historySection.ts";
import {
  acquisitionsSection,
  attachmentsSection,
  idleTimesSection,
  leasesSection,
  timersSection,
} from "./leaseSections.ts";
import { limitsSection } from "./limitsSection.ts";
import { pairsSection } from "./pairsSection.ts";
import { pastGrantsSection } from "./pastGrantsSection.ts";
import { revisionSection } from "./revisionSection.ts";
import { responsesSection, sessionsSection } from "./sessionsSection.ts";
import { versionSection } from "./versionSection.ts";

export interface StateSection {
  /** A unique number from 1 to 255. */
  readonly tag: number;
  /** A human-readable name. */
  readonly name: string;
  /**
   * Writes the items and yields after each one, at which point a frame may end. An item must not exceed a few
   * megabytes, so write an unbounded list as many items. May consume the view.
   */
  write(view: StoreState, out: ContentWriter): Iterable<void>;
  /** `state` is a new state that contains the earlier sections. */
  restore(state: StoreState): SectionRestoration;
}

export interface SectionRestoration {
  /** Reads one item into the state. Reports invalid data with `input.fail` or by throwing. */
  item(input: ByteReader): void;
  /** Called after the last item. */
  end(): void;
}

export const sections: readonly StateSection[] = [
  versionSection,
  revisionSection,
  pairsSection,
  sessionsSection,
  responsesSection,
  idleTimesSection,
  attachmentsSection,
  leasesSection,
  acquisitionsSection,
  limitsSection,
  oldestRevisionSection,
  historySection,
  pastGrantsSection,
  graceSection,
  timersSection,
];
