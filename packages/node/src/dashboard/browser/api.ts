/** Calls the node that served the page, and switches to another member if that node fails. */
import { useEffect, useState } from "preact/hooks";
import type { Status } from "./model.ts";

type Query = Record<string, string>;

/** A proxy may serve the page under any path, so the address of this script gives that of the API. */
const ownApi = import.meta.url.replace(/[^/]*$/, "api/");
/** The addresses of the API on each member that the page may call. */
export const apis: readonly string[] = [
  ownApi,
  ...(document.documentElement.dataset.members?.match(/\S+/g) ?? []).map((origin) => `${origin}/ui/api/`),
];
const pollMs = 1_000;
const readTimeoutMs = 3_000;
const actionTimeoutMs = 20_000;
let current = ownApi;

export class ApiError extends Error {
  /** The HTTP status, or 0 if there was no response. */
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/**
 * The token is kept in `sessionStorage` instead of a cookie, so the browser never adds it to a request from another
 * site. It is stored under the address of the API, because one proxy may serve several clusters.
 */
export function storedToken(): string {
  return sessionStorage.getItem(ownApi) ?? "";
}

export function storeToken(token: string): void {
  sessionStorage.setItem(ownApi, token);
}

/** Rejects only with an `ApiError`. */
export async function call<Result>(
  api: string,
  path: string,
  query: Query = {},
  method = "GET",
): Promise<Result> {
  const token = storedToken();
  const isAction = method === "POST";
  const outcome = isAction ? "The action may have taken effect." : "Retrying.";
  try {
    const response = await fetch(`${api}${path}?${new URLSearchParams(query)}`, {
      method,
      headers: {
        ...(token && { authorization: `Bearer ${token}` }),
        ...(isAction && { "x-requested-with": "quorate" }),
      },
      credentials: "include", // For a client certificate.
      signal: AbortSignal.timeout(isAction ? actionTimeoutMs : readTimeoutMs),
    });
    if (response.ok) return await response.json();
    throw new ApiError(response.status, await reasonOf(response, outcome));
  } catch (error) {
    if (error instanceof ApiError) throw error;
    throw new ApiError(0, `${isAction ? "The node did not respond." : "No node responds."} ${outcome}`);
  }
}

async function reasonOf(response: Response, outcome: string): Promise<string> {
  const { status, headers } = response;
  // A node explains a failure in plain text. Any other response comes from a proxy.
  if (!headers.get("content-type")?.startsWith("text/plain") || status === 502 || status === 504) {
    return `The proxy answered with HTTP ${status}. ${outcome}`;
  }
  const reason = (await response.text()).trim();
  return reason.startsWith("Cross-origin")
    ? `${reason} A proxy must preserve the Host header, with its port.`
    : reason;
}

/** Switches to another node that is up to date, if there is one. */
export function findCurrentNode(): void {
  for (const api of apis.filter((each) => each !== current)) {
    call<Status>(api, "status").then(
      ({ isStale }) => {
        if (!isStale) current = api;
      },
      () => {},
    );
  }
}

async function read<Result>(path: string, query: Query = {}): Promise<{ data: Result; api: string }> {
  for (let attempt = 1; ; attempt += 1) {
    const api = current;
    try {
      return { data: await call<Result>(api, path, query), api };
    } catch (error) {
      if ([401, 403].includes((error as ApiError).status) || attempt === apis.length) throw error;
      if (api === current) current = apis[(apis.indexOf(api) + 1) % apis.length]!;
    }
  }
}

/** Actions are never retried, so this function first sends a status request to find a responsive node. */
export async function act(path: string, query: Query): Promise<unknown> {
  return call((await read("status")).api, path, query, "POST");
}

/** Repeats `task` while the tab is visible, one call at a time. Returns a function that stops the polling. */
export function poll(task: (isActive: () => boolean) => unknown): () => void {
  let isActive = true;
  const run = async (): Promise<void> => {
    if (!isActive) return;
    if (!document.hidden) await task(() => isActive);
    setTimeout(() => void run(), pollMs);
  };
  void run();
  return () => {
    isActive = false;
  };
}

export interface Polled<Result> {
  readonly data?: Result;
  /** The query that `data` answers. It lags behind a new query until the response arrives. */
  readonly query?: Query;
  readonly error?: ApiError;
}

/** Polls `path`. Keeps the most recent data during an outage, but discards the data if access is denied. */
export function usePolled<Result>(path: string, query: Query = {}): Polled<Result> {
  const [state, setState] = useState<Polled<Result>>({});
  const encoded = JSON.stringify(query);
  useEffect(() => {
    const sent: Query = JSON.parse(encoded);
    const stop = poll((isActive) =>
      read<Result>(path, sent).then(
        ({ data }) => isActive() && setState({ data, query: sent }),
        (error: ApiError) => {
          if (!isActive()) return;
          const isDenied = error.status === 401 || error.status === 403;
          // Stop polling, because each denial adds a record to the audit log.
          if (isDenied) stop();
          setState((before) => (isDenied || before.query !== sent ? { error } : { ...before, error }));
        },
      ),
    );
    return stop;
  }, [path, encoded]);
  return state;
}
