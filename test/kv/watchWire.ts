import type { ResponseBody, WatchRequest } from "@quorate/client/protocol";
import { ClientWire } from "./clientWire.ts";

export class WatchWire extends ClientWire {
  watch(request: Partial<WatchRequest> = {}): number {
    const all: WatchRequest = {
      kind: "watch",
      range: { from: "", to: "" },
      from: 1,
      filter: "all",
      previous: false,
    };
    return this.request({ ...all, ...request });
  }

  of(id: number): ResponseBody[] {
    return this.responses.filter((answer) => answer.id === id).map(({ body }) => body);
  }

  /** Returns the revisions that the watch received, followed by the kind of its final response, if any. */
  received(id: number): (number | string)[] {
    return this.of(id).flatMap((body) =>
      body.kind === "watching" ? [] : [body.kind === "changed" ? body.revision : body.kind],
    );
  }
}
