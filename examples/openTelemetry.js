/** Turns Quorate's tracing channels into OpenTelemetry spans, and prints the spans. */
import { AsyncLocalStorage } from "node:async_hooks";
import { tracingChannel } from "node:diagnostics_channel";
import { context, SpanKind, SpanStatusCode, trace } from "@opentelemetry/api";
import { ConsoleSpanExporter, NodeTracerProvider, SimpleSpanProcessor } from "@opentelemetry/sdk-trace-node";
import { join } from "quorate";

const provider = new NodeTracerProvider({
  spanProcessors: [new SimpleSpanProcessor(new ConsoleSpanExporter())],
});
provider.register();
const tracer = trace.getTracer("quorate");

// Holds the span of the running work, so that its requests become child spans.
const workContext = new AsyncLocalStorage();
const parentContext = () => workContext.getStore() ?? context.active();

function endSpan({ span, error }) {
  if (error !== undefined) span?.setStatus({ code: SpanStatusCode.ERROR, message: String(error) });
  span?.end();
}

const work = tracingChannel("quorate:work");
work.start.bindStore(workContext, (event) => {
  const attributes = { "quorate.lease": event.lease, "quorate.term": event.term };
  event.span = tracer.startSpan("quorate work", { attributes }, parentContext());
  return trace.setSpan(parentContext(), event.span);
});
work.subscribe({ asyncEnd: endSpan });

tracingChannel("quorate:request").subscribe({
  start(event) {
    if (event.kind === "renewal") return; // Renewals run in the background and belong to no trace.
    const attributes = { "db.system.name": "quorate", "db.operation.name": event.operation };
    event.span = tracer.startSpan(event.operation, { kind: SpanKind.CLIENT, attributes }, parentContext());
  },
  asyncEnd: endSpan,
});

const cluster = await join({ id: "example" });
await cluster.lock("report").run((lease) => cluster.kv.put("report", "done", { fence: lease }));
await cluster.close();
await provider.shutdown();
