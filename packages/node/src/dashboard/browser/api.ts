/** Calls the node that served the page, and switches to another member if that node fails. */
import { useEffect, useState } from "preact/hooks";
import type { Status } from "./model.ts";

type Query = Record<string, string>;

export const origins: readonly string[] = [
  location.origin,
  ...(document.documentElement.dataset.members?.match(/\S+/g) ?? []),
];
const pollMs = 1_000;
const readTimeoutMs = 3_000;
const actionTimeoutMs = 20_000;
let current = location.origin;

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
 * site.
 */
export function storedToken(): string {
  return sessionStorage.getItem("token") ?? "";
}

export function storeToken(token: string): void {
  sessionStorage.setItem("token", token);
}

/** Rejects only with an `ApiError`. */
export async function call<Result>(
  origin: string,
  path: string,
  query: Query = {},
  method = "GET",
): Promise<Result> {
  const token = storedToken();
  const isAction = method === "POST";
  try {
    const response = await fetch(`${origin}/ui/api/${path}?${new URLSearchParams(query)}`, {
      method,
      headers: {
        ...(token && { authorization: `Bearer ${token}` }),
        ...(isAction && { "x-requested-with": "quorate" }),
      },
      credentials: "include", // For a client certificate.
      signal: AbortSignal.timeout(isAction ? actionTimeoutMs : readTimeoutMs),
    });
    if (!response.ok) throw new ApiError(response.status, await response.text());
    return await response.json();
  } catch (error) {
    if (error instanceof ApiError) throw error;
    throw new ApiError(
      0,
      isAction
        ? "The node did not respond. The action may have taken effect."
        : "No node responds. Retrying.",
    );
  }
}

/** Switches to another node that is up to date, if there is one. */
export function findCurrentNode(): void {
  for (const origin of origins.filter((each) => each !== current)) {
    call<Status>(origin, "status").then(
      ({ isStale }) => {
        if (!isStale) current = origin;
      },
      () => {},
    );
  }
}

async function read<Result>(path: string, query: Query = {}): Promise<{ data: Result; origin: string }> {
  for (let attempt = 1; ; attempt += 1) {
    const origin = current;
    try {
      return { data: await call<Result>(origin, path, query), origin };
    } catch (error) {
      if ([401, 403].includes((error as ApiError).status) || attempt === origins.length) throw error;
      if (origin === current) current = origins[(origins.indexOf(origin) + 1) % origins.length]!;
    }
  }
}

/** Actions are never retried, so this function first sends a status request to find a responsive node. */
export async function act(path: string, query: Query): Promise<unknown> {
  return call((await read("status")).origin, path, query, "POST");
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
  readonly error?: ApiError;
}

/** Polls `path`. Keeps the most recent data during an outage, but discards the data if access is denied. */
export function usePolled<Result>(path: string, query: Query = {}): Polled<Result> {
  const [state, setState] = useState<Polled<Result>>({});
  const encoded = JSON.stringify(query);
  useEffect(() => {
    const stop = poll((isActive) =>
      read<Result>(path, JSON.parse(encoded)).then(
        ({ data }) => isActive() && setState({ data }),
        (error: ApiError) => {
          if (!isActive()) return;
          const isDenied = error.status === 401 || error.status === 403;
          // Stop polling, because each denial adds a record to the audit log.
          if (isDenied) stop();
          setState((before) => (isDenied ? { error } : { ...before, error }));
        },
      ),
    );
    return stop;
  }, [path, encoded]);
  return state;
}
