/** Charges each customer once a night. A retry keeps the run's id and checkpoint, so it charges nobody twice. */
export function scheduleBilling(cluster, { customers, provider, onError }) {
  async function bill(run) {
    // The day comes from the occurrence, because a retry may run on a later day.
    const day = new Date(run.scheduledMs).toISOString().slice(0, 10);
    const last = (await run.lastCheckpoint()) ?? 0;
    for (const customer of customers.filter((id) => id > last)) {
      run.check();
      await provider.charge({ customer, day, idempotencyKey: `${run.id}/${customer}` });
      await run.checkpoint(customer);
    }
  }
  return cluster.schedule("billing", "0 23 * * *", bill, { onError });
}
