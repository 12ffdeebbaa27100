// Calls to the JSON API of package console. Paths are relative, so the console works behind a proxy's prefix.
import { useEffect, useState } from "preact/hooks";

/** A 64-bit integer. The API sends it as a string if a number might round it. */
export type Int64 = number | string;

export class ApiError extends Error {
  constructor(
    message: string,
    /** The HTTP status, or 0 if there was no response. */
    readonly status: number,
    /** Kafka's name of the error, if a broker returned it. */
    readonly code?: string,
  ) {
    super(message);
  }
}

export interface Session {
  mechanisms: string[];
  active: boolean;
  user: string;
  read_only: boolean;
  bootstrap: string;
  version: string;
}

/** Dispatches "expired" when the server no longer accepts the session. */
export const sessionEvents = new EventTarget();

/** Sends a GET request or, with a body, a POST request. */
async function request(path: string, body?: unknown, signal?: AbortSignal): Promise<Response> {
  const options: RequestInit =
    body === undefined ? {} : { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) };
  let response: Response;
  try {
    response = await fetch("api/" + path, { ...options, signal });
  } catch {
    throw new ApiError("cannot reach the console's server", 0);
  }
  if (response.ok) return response;
  const isJSON = response.headers.get("Content-Type") === "application/json";
  const failure = isJSON ? await response.json() : { error: (await response.text()).slice(0, 300) || response.statusText };
  if (response.status === 401 && isJSON && path !== "login") sessionEvents.dispatchEvent(new Event("expired"));
  throw new ApiError(failure.error, response.status, failure.code);
}

export async function call<T>(path: string, body?: unknown, signal?: AbortSignal): Promise<T> {
  return (await request(path, body, signal)).json();
}

/** Saves a response as a file, and reports whether it holds everything that was requested. */
export async function download(path: string, body?: unknown): Promise<boolean> {
  const response = await request(path, body);
  const link = document.createElement("a");
  link.download = /filename="?([^"]+)/.exec(response.headers.get("Content-Disposition") ?? "")?.[1] ?? "download";
  link.href = URL.createObjectURL(await response.blob());
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
  return response.headers.get("Jocko-Incomplete") !== "true";
}

export function withParams(path: string, params: Record<string, string>): string {
  return path + "?" + new URLSearchParams(params);
}

/** The latest result of a call. After a failed refresh, it has both the earlier data and the error. */
export interface Resource<T> {
  data?: T;
  error?: ApiError;
  reload(): void;
}

/**
 * Calls load now and whenever key changes and, if intervalMs is not 0, repeatedly while the page is visible. Slow calls
 * repeat less often, so that an open page costs a large cluster little.
 */
export function usePoll<T>(key: string, intervalMs: number, load: (signal: AbortSignal) => Promise<T>): Resource<T> {
  const [state, setState] = useState<{ key: string; data?: T; error?: ApiError }>({ key });
  const [reloads, setReloads] = useState(0);
  useEffect(() => {
    const abort = new AbortController();
    let timer: number;
    async function poll() {
      const started = performance.now();
      let denied = false;
      try {
        const data = await load(abort.signal);
        if (!abort.signal.aborted) setState({ key, data });
      } catch (thrown) {
        const error = thrown as ApiError;
        denied = error.status === 403; // each retry would add to the audit log
        const isFinal = denied || error.status === 404;
        if (!abort.signal.aborted) setState((old) => ({ key, error, data: old.key === key && !isFinal ? old.data : undefined }));
      }
      if (intervalMs === 0 || denied || abort.signal.aborted) return;
      timer = setTimeout(pollWhenVisible, Math.max(intervalMs, Math.min(4 * (performance.now() - started), 3 * intervalMs)));
    }
    function pollWhenVisible() {
      if (document.hidden) document.addEventListener("visibilitychange", pollWhenVisible, { once: true, signal: abort.signal });
      else poll();
    }
    poll();
    return () => {
      abort.abort();
      clearTimeout(timer);
    };
  }, [key, intervalMs, reloads]);
  return { ...(state.key === key ? state : {}), reload: () => setReloads((n) => n + 1) };
}

export function useApi<T>(path: string, intervalMs = 0): Resource<T> {
  return usePoll(path, intervalMs, (signal) => call<T>(path, undefined, signal));
}
