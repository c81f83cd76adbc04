/** Commands that maintain the store as a whole and change no key. */
import { type CommandResult, maxReportedMembers } from "@quorate/protocol";
import { compactThrough } from "./mvcc/history.ts";
import { bumpRevision, type Handlers, rejected, type StoreState } from "./state/store.ts";

export const maintenanceHandlers: Handlers<"startRevision" | "compact" | "raiseRevision" | "publishEtcdUrl"> =
  {
    startRevision({ state }, { revision, minRevision }) {
      const isNew = state.revision === 0;
      bumpRevision(state, minRevision);
      return raiseRevision(state, isNew ? revision : 0);
    },
    compact: ({ state }, { revision }) => compact(state, revision),
    raiseRevision: ({ state }, { revision }) => raiseRevision(state, revision),
    publishEtcdUrl({ state }, { node, url }) {
      const urls = [...state.etcdUrls].filter(([other]) => other !== node);
      if (url !== "") urls.push([node, url]);
      // The state machine does not know which nodes are still members, so it cannot remove the URLs of former members.
      // To bound the number of URLs, it drops the URLs that were published longest ago.
      state.etcdUrls = new Map(urls.slice(-maxReportedMembers));
      return raiseRevision(state, 1);
    },
  };

/**
 * Succeeds even if automatic compaction has already discarded the revision, because a client cannot predict when
 * automatic compaction runs.
 */
function compact(state: StoreState, revision: number): CommandResult {
  if (revision > state.revision) return rejected("futureRevision", state.revision);
  if (revision <= state.compactRevision) {
    return rejected("compacted", Math.max(state.compactRevision, state.history.oldestRevision));
  }
  state.compactRevision = revision;
  // Keep the changes of `revision` itself, because a watch that starts at that revision needs them.
  compactThrough(state.history, revision - 1);
  return { kind: "done", revision: state.revision };
}

function raiseRevision(state: StoreState, revision: number): CommandResult {
  state.revision = Math.max(state.revision, revision);
  return { kind: "done", revision: state.revision };
}
