import { checkService, type ServiceReport } from "@quorate/sim/property";

/** Each file in `apps` has a coordination bug from a public report, and a correct twin. */
export const applications: readonly string[] = [
  "unfenced-write",
  "ack-before-effect",
  "list-then-watch",
  "retry-unknown-outcome",
  "lost-update",
];

export async function checkApplication(
  file: string,
  variant: "buggy" | "correct",
  options: { readonly seed?: number; readonly runs?: number; readonly embedded?: boolean } = {},
): Promise<ServiceReport> {
  const app = await import(`./apps/${file}.mjs`);
  return checkService<object>({
    state: app.createState,
    replica: ({ cluster, state, name }) => app[variant](cluster, state, name),
    endLoad: (state) => Object.assign(state, { isOpen: false }),
    [app.always ? "always" : "eventually"]: { [app.invariant]: app.always ?? app.eventually },
    sometimes: { "work is done": (state) => app.progress(state) > 3 },
    timeline: false,
    ...options,
  });
}
