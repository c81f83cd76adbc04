/** `quorate queue` inspects queues and redrives dead letters. */
import type { MessageState } from "@quorate/client";
import { listQueues } from "@quorate/client/internal";
import { exitCodes } from "../errors.ts";
import { integerOption } from "../optionValues.ts";
import type { ParsedOptions } from "../program.ts";
import { textTable } from "../textTable.ts";
import { connectionOptions, withCluster } from "./connection.ts";

export async function runQueue(positionals: readonly string[], options: ParsedOptions): Promise<number> {
  const [action, name = "", state = "ready"] = positionals;
  const limit = integerOption(options, "limit", { from: 1, to: 10_000 }) ?? 1_000;
  const lines = await withCluster(connectionOptions(options), async (cluster) => {
    if (action === "redrive") {
      const redriven = await cluster.queue(name).redrive();
      return [JSON.stringify(options.json ? { redriven } : redriven)];
    }
    if (action === "peek") {
      const messages = (await cluster.queue(name).peek(state as MessageState, { limit })).map(
        ({ body, ...rest }) =>
          body instanceof Uint8Array
            ? { ...rest, body: Buffer.from(body).toString("base64"), format: "bytes" }
            : { ...rest, body },
      );
      if (options.json) return messages.map((message) => JSON.stringify(message));
      const rows = messages.map(({ id, attempts, body }) => [
        id,
        String(attempts),
        JSON.stringify(body).slice(0, 200),
      ]);
      return textTable(["ID", "ATTEMPTS", "BODY"], rows);
    }
    const queues: object[] = [];
    for (const each of action === "show" ? [name] : await listQueues(cluster, { prefix: name, limit }))
      queues.push({ name: each, ...(await cluster.queue(each).stats()) });
    if (options.json) return queues.map((queue) => JSON.stringify(queue));
    const rows = queues.map((queue) => Object.values(queue).map(String));
    return textTable(["NAME", "READY", "DELAYED", "IN FLIGHT", "DEAD", "WAITING", "PAUSED"], rows);
  });
  for (const line of lines) process.stdout.write(`${line}\n`);
  return exitCodes.done;
}
