/** Runs each billing scenario with real processes, then verifies the totals in the database. */
import { startLocalCluster } from "./localCluster.ts";
import { type Output, ScenarioRun } from "./scenarioRun.ts";
import { type Scenario, scenarios } from "./scenarios.ts";
import { BillingDatabase, billingService, paymentProvider } from "./services.ts";

/** A short TTL keeps the demo short. A real service should start with the default of 15 s. */
const leaseTtlMs = 2_000;
const customers = 12;
const invoiceMs = 150;

/**
 * Runs all scenarios, and resolves with any differences from their expected results. If `interrupted` rejects, the demo
 * stops its processes and services.
 */
export async function runBillingDemo(out: Output, interrupted: Promise<never>): Promise<string[]> {
  out.line("Starting a cluster of three nodes, a billing database (PGlite) and a payment provider …");
  const disposals: (() => Promise<void>)[] = [];
  let scenarioRun: ScenarioRun | undefined;
  try {
    // Start the services one after another, because PGlite blocks the event loop during its startup.
    const database = await openResource(disposals, BillingDatabase.open(), (it) => it.close());
    const provider = await openResource(disposals, paymentProvider(), (it) => it.close());
    const cluster = await openResource(disposals, startLocalCluster(), (it) => it.stop());
    const fenced = new Set(scenarios.flatMap(({ rules }) => (rules.fenced ? [rules.period] : [])));
    const service = await openResource(
      disposals,
      billingService(
        database,
        (period) => fenced.has(period),
        (result) => scenarioRun?.recordCharge(result),
      ),
      (it) => it.close(),
    );
    const addresses = { endpoints: cluster.endpoints, billingUrl: service.url, paymentUrl: provider.url };
    const environment = { ...addresses, customers, invoiceMs, leaseTtlMs };

    const found: string[] = [];
    for (const [number, scenario] of scenarios.entries()) {
      out.line("");
      out.line(`${number + 1}. ${scenario.title}`);
      const current = new ScenarioRun(scenario.rules, environment, out);
      scenarioRun = current;
      try {
        await Promise.race([scenario.run(current, customers), interrupted]);
      } finally {
        await current.stop();
      }
      if (scenario.showTimeline) current.draw();
      found.push(...(await verify(scenario, current, { database, provider, out })));
    }
    return found;
  } finally {
    for (const dispose of disposals.reverse()) await dispose();
  }
}

interface VerifyContext {
  readonly database: BillingDatabase;
  readonly provider: Awaited<ReturnType<typeof paymentProvider>>;
  readonly out: Output;
}

async function verify(
  scenario: Scenario,
  scenarioRun: ScenarioRun,
  { database, provider, out }: VerifyContext,
): Promise<string[]> {
  const { period } = scenario.rules;
  const totals = await database.totals(period);
  const outcome = { customers, totals, payments: provider.payments(period), events: scenarioRun.events };
  const { charges, charged, chargedTwice } = totals;
  out.line("");
  out.line(
    `   In the database: ${charges} charges, ${charged} of ${customers} customers charged, ${chargedTwice} of them more than once.`,
  );
  const mismatches = scenario.mismatches(outcome);
  out.line(
    mismatches.length === 0
      ? `   ${scenario.summary(outcome)}`
      : `   Unexpected result: ${mismatches.join("; ")}.`,
  );
  return mismatches.map((mismatch) => `${scenario.title}: ${mismatch}`);
}

async function openResource<T>(
  disposals: (() => Promise<void>)[],
  opening: Promise<T>,
  close: (it: T) => Promise<void>,
): Promise<T> {
  const it = await opening;
  disposals.push(() => close(it));
  return it;
}
