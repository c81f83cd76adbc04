/**
 * Sessions are written in id order: id, ttlMs, ackedBelow. Their stored responses have a separate section,
 * which keeps items small: session, sequence, result in wire format.
 */
import { resultFromWire, resultToWire, ttlFromWire, ttlToWire } from "@quorate/client/protocol";
import { storeResponse } from "../exactlyOnce.ts";
import { createSession } from "../storeState.ts";
import { readValue } from "./readValue.ts";
import type { StateSection } from "./sections.ts";

export const sessionsSection: StateSection = {
  tag: 3,
  name: "sessions",
  *write(view, out) {
    for (const [id, { ttlMs, ackedBelow }] of view.sessions.entries()) {
      out.varint(id);
      out.varint(ttlToWire(ttlMs));
      out.varint(ackedBelow);
      yield;
    }
  },
  restore(state) {
    return {
      item(input) {
        const id = input.varint("session");
        const ttlMs = ttlFromWire(input.varint("ttlMs"));
        const ackedBelow = input.varint("ackedBelow");
        const isNew = state.sessions.set(id, { ...createSession(ttlMs, state.generation), ackedBelow });
        if (!isNew) input.fail(`session ${id} appears twice`);
      },
      end: () => {},
    };
  },
};

export const responsesSection: StateSection = {
  tag: 4,
  name: "responses",
  *write(view, out) {
    for (const [id, { responses }] of view.sessions.entries()) {
      for (const [sequence, response] of responses) {
        out.varint(id);
        out.varint(sequence);
        out.value(resultToWire(response));
        yield;
      }
    }
  },
  restore(state) {
    return {
      item(input) {
        const session = state.sessions.get(input.varint("session"));
        const sequence = input.varint("sequence");
        const response = resultFromWire(readValue(input));
        if (session === undefined || response === undefined)
          input.fail("a stored response is invalid or refers to an unknown session");
        else storeResponse(state, session, sequence, response);
      },
      end: () => {},
    };
  },
};
