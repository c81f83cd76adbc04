/** The grant history of each lease, oldest first: name, term, session, holder, toRevision, end. */
import { grantEnds, maxHolderBytes, maxLeaseNameBytes, maxPastGrantsPerName } from "@quorate/client/protocol";
import type { StateSection } from "./sections.ts";

export const pastGrantsSection: StateSection = {
  tag: 12,
  name: "past grants",
  *write(view, out) {
    for (const { name, past } of view.leases.values()) {
      for (const { term, session, holder, toRevision, end } of past) {
        out.byteString(name);
        out.varint(term);
        out.varint(session);
        out.byteString(holder);
        out.varint(toRevision);
        out.byte(grantEnds.indexOf(end));
        yield;
      }
    }
  },
  restore(state) {
    return {
      item(input) {
        const name = input.byteString("name", maxLeaseNameBytes);
        const term = input.varint("term");
        const session = input.varint("session");
        const holder = input.byteString("holder", maxHolderBytes);
        const toRevision = input.varint("revision");
        const end = grantEnds[input.byte("end")];
        const lease = state.leases.get(name);
        if (lease === undefined || end === undefined || lease.past.length >= maxPastGrantsPerName) {
          input.fail("a past grant has an unknown lease or end reason, or exceeds the limit");
          return;
        }
        const past = [...lease.past, { term, session, holder, toRevision, end }];
        state.leases.set(name, { ...lease, past });
        state.pastGrants += 1;
      },
      end: () => {},
    };
  },
};
