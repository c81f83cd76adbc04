/** Faults must outlast the timeouts that a service implements itself, which the search cannot see. */
import { setTimeout as sleep } from "node:timers/promises";
import { checkService, type ServiceOptions } from "@quorate/sim/property";
import { expect, it } from "vitest";

/** A table with one job, which becomes visible again `timeoutMs` after a claim. */
class Table {
  lockedUntilMs = 0;
  isDone = false;
  readonly mails: number[] = [];
  readonly timeoutMs: number;

  constructor(timeoutMs: number) {
    this.timeoutMs = timeoutMs;
  }

  claim(): boolean {
    if (this.isDone || Date.now() < this.lockedUntilMs) return false;
    this.lockedUntilMs = Date.now() + this.timeoutMs;
    return true;
  }

  send(): void {
    this.mails.push(Date.now());
  }

  finish(): void {
    this.isDone = true;
  }
}

function mailer(timeoutMs: number): ServiceOptions<Table> {
  return {
    timeline: false,
    state: () => new Table(timeoutMs),
    async replica({ remote, state }) {
      for (const table = remote(state, { name: "jobs" }); ; await sleep(5_000)) {
        if (!(await table.claim())) continue;
        await table.send();
        await table.finish();
      }
    },
    always: { "one mail is sent": ({ mails }) => mails.length <= 1 },
  };
}

it.for(["pause", "crash"] as const)("a %s outlasts a visibility timeout of a minute", (kind) =>
  expect(checkService({ ...mailer(60_000), faults: [kind] })).rejects.toThrow(
    /"one mail is sent" fails with 1 fault/,
  ),
);

it("client.sessionTtlMs makes the faults outlast a longer timeout", async () => {
  const options = { ...mailer(600_000), faults: ["pause"], maxFaults: 1, runs: 20 } as const;
  await checkService(options);
  await expect(checkService({ ...options, client: { sessionTtlMs: 600_000 } })).rejects.toThrow("PAUSED");
});

it("a story names what is down", async () => {
  const check = (call: (object: { ping(): Promise<void> }) => Promise<unknown>) =>
    checkService({
      timeline: false,
      faults: ["outage"],
      failOnUncaughtError: true,
      hosts: { "mail.example": () => new Response() },
      replica: ({ remote }) => call(remote({ ping() {} }, { name: "ledger" })),
    });
  await expect(check(() => fetch("http://mail.example"))).rejects.toThrow(/OUTAGE of mail\.example for \d/);
  await expect(check((ledger) => ledger.ping())).rejects.toThrow(/OUTAGE of ledger for \d/);
});
