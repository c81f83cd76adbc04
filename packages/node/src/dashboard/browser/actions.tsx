/** Runs the actions of buttons: once, only on what the user has aimed at, and with a notice of the result. */
import { type ComponentChildren, createContext, type VNode } from "preact";
import { useContext, useLayoutEffect, useRef, useState } from "preact/hooks";
import { isMisdirected } from "./aim.ts";
import { act } from "./api.ts";

export interface Action {
  readonly path: string;
  readonly query: Record<string, string>;
  readonly title: string;
  /** If set, the user must confirm the action. */
  readonly warning?: string;
  /** Describes the result. */
  readonly report: (result: unknown) => string;
}

interface Notice {
  readonly subject: string;
  readonly text: string;
  readonly state: "running" | "done" | "failed";
}

const Actions = createContext({
  notices: [] as readonly Notice[],
  click(_action: Action, _event: MouseEvent): void {},
  dismiss(_notice: Notice): void {},
});

/** All actions on one schedule, message or member have the same subject. */
function subjectOf({ path, query: { name, id, run, node } }: Action): string {
  return JSON.stringify([path, name, id, run, node]);
}

export function ActionScope({ children }: { children: ComponentChildren }): VNode {
  const [pending, setPending] = useState<Action>();
  const [notices, setNotices] = useState<readonly Notice[]>([]);
  /** A new action clears the earlier results. A result replaces only the notice of its own request. */
  const show = (notice: Notice): void =>
    setNotices((all) => [...all.filter(({ state }) => state === "running"), notice]);
  const run = (action: Action): void => {
    const { path, query, title, report } = action;
    const running: Notice = { subject: subjectOf(action), text: `${title}…`, state: "running" };
    const finish = (state: Notice["state"], text: string): void => {
      const result = { ...running, state, text: `${title}: ${text}` };
      setNotices((all) => all.map((each) => (each === running ? result : each)));
    };
    show(running);
    act(path, query).then(
      (result) => finish("done", report(result)),
      (error: Error) => finish("failed", error.message),
    );
  };
  const click = (action: Action, event: MouseEvent): void => {
    if (isMisdirected(event)) {
      show({ subject: "", state: "failed", text: "Nothing was done, because the buttons had moved." });
    } else if (action.warning) setPending(action);
    else run(action);
  };
  const dismiss = (notice: Notice): void => setNotices((all) => all.filter((each) => each !== notice));
  return (
    <Actions.Provider value={{ notices, click, dismiss }}>
      {children}
      {pending && <Confirmation action={pending} run={run} close={() => setPending(undefined)} />}
    </Actions.Provider>
  );
}

function Confirmation({ action, run, close }: { action: Action; run(action: Action): void; close(): void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => dialog.current?.showModal(), []);
  const confirm = (): void => {
    dialog.current?.close();
    run(action);
  };
  return (
    <dialog ref={dialog} class="card" aria-label={action.title} onClose={close}>
      <h2>{action.title}?</h2>
      <p>{action.warning}</p>
      <div class="actions">
        <button type="button" onClick={() => dialog.current?.close()}>
          Back
        </button>
        <button type="button" class="primary" onClick={confirm}>
          Confirm
        </button>
      </div>
    </dialog>
  );
}

export function Notices(): VNode {
  const { notices, dismiss } = useContext(Actions);
  return (
    <div role="status">
      {notices.map((notice) => (
        <p key={notice.subject} class={notice.state === "failed" ? "card notice bad" : "card notice"}>
          {notice.text}{" "}
          {notice.state !== "running" && (
            <button type="button" onClick={() => dismiss(notice)}>
              Dismiss
            </button>
          )}
        </p>
      ))}
    </div>
  );
}

export function ActionButton(props: { label: string; action: Action; isPossible?: boolean }): VNode {
  const { label, action, isPossible = true } = props;
  const { notices, click } = useContext(Actions);
  const isRunning = notices.some(
    ({ subject, state }) => state === "running" && subject === subjectOf(action),
  );
  return (
    <button
      type="button"
      class={`action ${action.query.action ?? ""}`}
      aria-label={action.title}
      disabled={isRunning || !isPossible}
      onClick={(event) => click(action, event)}
    >
      {label}
    </button>
  );
}
