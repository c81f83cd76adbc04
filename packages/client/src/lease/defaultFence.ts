/** Chooses the fence of a write that has no `fence` option. */

import type { Fence, FencedOptions } from "@quorate/client-base";
import { StaleTermError, type Write } from "@quorate/client-base/internal";
import { type EnclosingWork, enclosingWorks, notHeld } from "../enclosingWork.ts";
import { checkOptions } from "../options.ts";

const advice =
  "This write has no fence option, so the lease of the work that started it is its fence. Stop the work. " +
  "If the write must succeed even then, pass fence: false.";

/** The default fence is the lease of the enclosing work of `client`, or else `inherited`. */
export function writeFenced(client?: object, inherited?: Fence): Write {
  return (call, given, send) => {
    try {
      const options = checkOptions(call, given as NonNullable<typeof given>);
      if (options.fence !== undefined) return send(options);
      const work = fencingWork(client);
      if (work !== undefined) return sendFor(work, send(withFence(options, work.lease)));
      return send(inherited === undefined ? options : withFence(options, inherited));
    } catch (error) {
      return Promise.reject(error);
    }
  };
}

function withFence<Options extends FencedOptions>(options: Options, fence: Fence): Options {
  return Object.assign({ fence }, options);
}

/** Returns the innermost work. A command has room for one fence, so only the client can check the outer leases. */
function fencingWork(client: object | undefined): EnclosingWork | undefined {
  const works = enclosingWorks().filter((work) => work.client === client && work.isFenced);
  for (const { lease, refusal } of works) {
    if (refusal !== undefined) throw new StaleTermError(lease.name, lease.term, undefined, refusal, advice);
  }
  return works[0];
}

function sendFor<Result>(work: EnclosingWork, sending: Promise<Result>): Promise<Result> {
  const { name, term } = work.lease;
  work.writeStarted();
  return sending.then(
    (result) => {
      work.writeEnded();
      return result;
    },
    (error: unknown) => {
      work.writeEnded();
      if (!(error instanceof StaleTermError && error.resource === name && error.term === term)) throw error;
      throw new StaleTermError(name, term, error.highest, notHeld, advice);
    },
  );
}
