/**
 * An application that embeds a node with `join()`. It uses the exit codes of `quorate node`. It has no handler for
 * uncaught errors and never forces an exit, so a crash or a leaked handle in the library fails the run.
 */
import { type JoinOptions, join, QuorateError } from "quorate";

const exitCodes: Readonly<Record<string, number>> = { REMOVED: 6, STORAGE_FAILED: 70, DATA_LOST: 70 };

const log = (level: string) => (fields: object, msg: string) =>
  console.error("%j", { level, time: new Date(), ...fields, msg });

/** A node loads a machine from the default export of a module. A deployment sets `MACHINE_VERSION`. */
const machineModule = `import { countersMachine } from "${new URL("../workloads/machine.js", import.meta.url)}";
  export default countersMachine(${Number(process.env.MACHINE_VERSION ?? 1)});`;

try {
  const options = JSON.parse(process.argv[2] as string) as JoinOptions;
  const logger = { debug: () => {}, info: log("info"), warn: log("warn"), error: log("error") };
  const machines = [`data:text/javascript,${encodeURIComponent(machineModule)}`];
  const cluster = await join({ ...options, logger, machines });
  process.once("SIGTERM", () => void cluster.close());
  await cluster.node.closed;
} catch (error) {
  if (!(error instanceof QuorateError)) throw error;
  console.error(error);
  process.exitCode = exitCodes[error.code] ?? 1;
}
