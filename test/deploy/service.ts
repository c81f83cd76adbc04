/** The program that the deployment tests roll. */
import { readFileSync } from "node:fs";
import { root } from "../tidy/repoFiles.ts";

/**
 * The example service, and a job that prints the second of each run that it has finished. A run takes most of its
 * second, so that a stop usually finds one in flight.
 */
export const service = `${readFileSync(`${root}/examples/service/service.js`, "utf8")}
cluster.schedule("runs", "* * * * * *", async ({ scheduledMs }) => {
  await sleep(800);
  console.log("finished", scheduledMs / 1_000);
}, { missed: "all" });
`;

/** Returns the seconds of the finished runs in the output of {@link service}. */
export function finishedRuns(output: string): number[] {
  return [...output.matchAll(/^finished (\d+)$/gm)].map(([, second]) => Number(second));
}
