/**
 * Detects a state machine's use of real time, timers or randomness, which would make replicas and replays
 * diverge.
 *
 * The global functions are replaced with proxies during one synchronous call. The proxies cannot detect a call through
 * a reference that a module obtained earlier, such as `randomBytes` imported from `node:crypto`.
 */
interface Trapped {
  readonly name: string;
  readonly owner: object;
  readonly key: string;
}

const trapped: readonly Trapped[] = [
  { name: "Date.now", owner: Date, key: "now" },
  { name: "new Date", owner: globalThis, key: "Date" },
  { name: "Math.random", owner: Math, key: "random" },
  { name: "performance.now", owner: performance, key: "now" },
  { name: "crypto.randomUUID", owner: crypto, key: "randomUUID" },
  { name: "crypto.getRandomValues", owner: crypto, key: "getRandomValues" },
  { name: "setTimeout", owner: globalThis, key: "setTimeout" },
  { name: "setInterval", owner: globalThis, key: "setInterval" },
  { name: "setImmediate", owner: globalThis, key: "setImmediate" },
];

type Callable = new (...given: unknown[]) => object;

/** Calls `run` and reports each nondeterministic function that `run` uses. */
export function detectNondeterminism<T>(run: () => T, report: (name: string) => void): T {
  const real = trapped.map(({ owner, key }) => Object.getOwnPropertyDescriptor(owner, key));
  for (const { name, owner, key } of trapped) {
    const value = new Proxy(Reflect.get(owner, key) as Callable, {
      apply(target, self, given): unknown {
        report(name);
        return Reflect.apply(target as unknown as () => unknown, self, given);
      },
      construct(target, given, newTarget): object {
        // A Date constructed from arguments is deterministic.
        if (given.length === 0) report(name);
        return Reflect.construct(target, given, newTarget);
      },
    });
    Object.defineProperty(owner, key, { value, configurable: true, writable: true });
  }
  try {
    return run();
  } finally {
    for (const [at, { owner, key }] of trapped.entries()) {
      const descriptor = real[at];
      if (descriptor === undefined) Reflect.deleteProperty(owner, key);
      else Object.defineProperty(owner, key, descriptor);
    }
  }
}
