/** The frame of the dashboard: sign-in, navigation and alarms. */
import { type ComponentChildren, render } from "preact";
import { useContext, useEffect, useRef, useState } from "preact/hooks";
import { ActionScope, Notices } from "./actions.tsx";
import { findCurrentNode, storedToken, storeToken, usePolled } from "./api.ts";
import { useTraffic } from "./charts.tsx";
import { Groups, Keys, Sessions, Shards } from "./lists.tsx";
import type { JobAlarms, Status } from "./model.ts";
import { Overview } from "./overview.tsx";
import { Filter } from "./pagedList.tsx";
import { linkTo, number } from "./parts.tsx";
import { type Depths, Queues } from "./queues.tsx";
import { Schedules } from "./schedules.tsx";
import { Timeline } from "./timeline.tsx";

const tabs = ["overview", "leases", "keys", "sessions", "schedules", "queues", "workers"];
const alarmTabs = { schedule: "schedules", queue: "queues", lead: "leases", shards: "workers" };
const { style } = document.documentElement;

/** Discards everything that the previous user has loaded. */
function signIn(token: string): void {
  storeToken(token);
  render(null, root);
  render(<App />, root);
}

function App() {
  const { data, error } = usePolled<Status>("status");
  useEffect(() => {
    if (data?.isStale) findCurrentNode();
  }, [data]);
  if (error?.status === 401 || error?.status === 403) {
    return <SignIn reason={error.message.split("\n")[0]!} />;
  }
  return data ? (
    <ActionScope>
      <Dashboard status={data} outage={error?.message} />
    </ActionScope>
  ) : (
    <p class="empty">{error?.message ?? "Connecting…"}</p>
  );
}

function SignIn({ reason }: { reason: string }) {
  const input = useRef<HTMLInputElement>(null);
  const submit = (event: Event): void => {
    event.preventDefault();
    signIn(input.current!.value.trim());
  };
  return (
    <form class="card sign-in" onSubmit={submit}>
      <h1>Quorate</h1>
      {!storedToken() && <p class="muted">{reason}</p>}
      <label for="token">Token</label>
      <input id="token" ref={input} type="password" required pattern="[ -~]+" autocomplete="off" />
      {storedToken() && (
        <p class="badge bad" role="alert">
          The token is invalid or was revoked.
        </p>
      )}
      <button type="submit" class="primary">
        Sign in
      </button>
      <p class="muted">
        <code>quorate user add</code> creates a token. Only this tab stores it.
      </p>
    </form>
  );
}

/** `name` selects one item of the tab. */
function useRoute(): { tab: string; name: string | undefined } {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const changed = () => setHash(location.hash);
    addEventListener("hashchange", changed);
    return () => removeEventListener("hashchange", changed);
  }, []);
  const [path, query] = hash.split("?");
  return {
    tab: tabs.find((tab) => `#${tab}` === path) ?? "overview",
    name: new URLSearchParams(query).get("name") ?? undefined,
  };
}

function Dashboard({ status, outage }: { status: Status; outage: string | undefined }) {
  const { tab, name } = useRoute();
  const jobs = usePolled<JobAlarms>("alarms").data;
  const [depths] = useState<Depths>(new Map());
  const traffic = useTraffic(status.isMonitor);
  const { isAdmin, isMonitor, prefixes: allowed } = status;
  const [typed, setTyped] = useState<string>();
  const prefix = typed ?? (isAdmin || allowed.includes("") ? "" : (allowed[0] ?? ""));
  const select = (chosen: string): void => {
    setTyped(chosen);
    if (name !== undefined) location.hash = tab;
  };
  const alarms = [...(outage ? [outage] : []), ...status.alarms];
  const count = alarms.length + (jobs?.total ?? 0);
  const isLive = outage === undefined && !status.isStale;
  return (
    <Filter.Provider value={{ prefix, allowed, select }}>
      <Header tab={tab} user={status.user}>
        <span class={isLive ? "badge good" : "badge warn"}>
          {isLive ? "Live" : "Stale data"} from node {status.node}
        </span>
        <span class={count > 0 ? "badge bad" : "badge"}>
          Alarms: {number(count)}
          {!jobs?.isComplete && " so far"}
        </span>
      </Header>
      {/* A list that was denied has stopped polling. The key starts it again if the permissions change. */}
      <main key={JSON.stringify([isAdmin, isMonitor, allowed])}>
        {tab === "overview" && <Overview status={status} traffic={traffic} />}
        {(tab === "overview" || tab === "leases") && <Timeline name={name} isAdmin={isAdmin} />}
        {tab === "keys" && <Keys name={name} />}
        {tab === "sessions" && <Sessions />}
        {tab === "schedules" && <Schedules key={name} name={name} />}
        {tab === "queues" && <Queues key={name} name={name} depths={depths} />}
        {tab === "workers" && <Shards name={name} />}
        {tab === "workers" && <Groups />}
      </main>
      <footer>
        <Notices />
        <Alarms cluster={alarms} jobs={jobs} />
      </footer>
    </Filter.Provider>
  );
}

function Header(props: { tab: string; user: string | undefined; children: ComponentChildren }) {
  const { prefix, allowed, select } = useContext(Filter);
  return (
    <header class="top">
      <h1>Quorate</h1>
      <nav>
        {tabs.map((each, at) => (
          <a
            key={each}
            href={`#${each}`}
            title={`Shortcut: ${at + 1}`}
            aria-current={each === props.tab ? "page" : undefined}
          >
            {each}
          </a>
        ))}
      </nav>
      <div class="state">{props.children}</div>
      <input
        id="prefix"
        type="search"
        list="prefixes"
        aria-label="Filter by prefix"
        placeholder="Filter by prefix ( / )"
        maxLength={1_024}
        value={prefix}
        onInput={(event) => select(event.currentTarget.value)}
      />
      <datalist id="prefixes">
        {allowed.map((each) => (
          <option key={each} value={each} />
        ))}
      </datalist>
      {props.user}
      <button type="button" onClick={toggleTheme}>
        Theme
      </button>
      {storedToken() && (
        <button type="button" onClick={() => signIn("")}>
          Sign out
        </button>
      )}
    </header>
  );
}

function Alarms({ cluster, jobs }: { cluster: readonly string[]; jobs: JobAlarms | undefined }) {
  const omitted = jobs ? jobs.total - jobs.alarms.length : 0;
  return (
    <div class="alarms" role="alert">
      {cluster.map((alarm) => (
        <p key={alarm}>{alarm}</p>
      ))}
      {jobs?.alarms.map(({ kind, name, message, error, isReadable }) => (
        <p key={message} class="job">
          {isReadable ? <a href={linkTo(alarmTabs[kind], name)}>{message}</a> : message}{" "}
          <code title={error}>{error}</code>
        </p>
      ))}
      {omitted > 0 && <p>And {number(omitted)} more.</p>}
    </div>
  );
}

function toggleTheme(): void {
  const isDark = style.colorScheme
    ? style.colorScheme === "dark"
    : matchMedia("(prefers-color-scheme: dark)").matches;
  style.colorScheme = isDark ? "light" : "dark";
  localStorage.setItem("theme", style.colorScheme);
}

addEventListener("keydown", (event) => {
  const { key, target, ctrlKey, metaKey, altKey } = event;
  if (ctrlKey || metaKey || altKey || (target as Element).closest("input, select, dialog[open]")) return;
  const tab = tabs[Number(key) - 1];
  if (tab !== undefined) location.hash = tab;
  else if (key === "t") toggleTheme();
  else if (key === "/") document.getElementById("prefix")?.focus();
  else return;
  event.preventDefault();
});

style.colorScheme = localStorage.getItem("theme") ?? "";
const root = document.body.appendChild(document.createElement("div"));
render(<App />, root);
