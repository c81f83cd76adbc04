/** The options of a run. Each field has the name and the unit of its command-line option. */
export interface RunOptions {
  readonly database: string;
  readonly workload: readonly string[];
  readonly nemesis: readonly string[];
  /** The minimum duration of the main phase, in seconds. */
  readonly time: number;
  readonly seed: number;
  readonly nodes: number;
  /** The maximum number of operations per second, over all workers. */
  readonly rate: number;
  readonly embedded: "none" | "some" | "all";
  /** Whether two faults may be active at the same time. */
  readonly overlap: boolean;
  /** In milliseconds. */
  readonly electionTimeout: number;
  /** In seconds. */
  readonly recoveryBound: number;
  readonly mutant?: string;
  /** The directory for the history, the report and the logs. */
  readonly out: string;
}
