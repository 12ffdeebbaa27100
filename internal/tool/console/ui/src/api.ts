// Calls to the JSON API of package console. Paths are relative, so the console works behind a proxy's prefix.
import { useEffect, useState } from "preact/hooks";
import { tokenHeaders } from "./token";
import type { ErrorResponse, GetRoutes, Incomplete, PartialResponse, PostRoutes, RowNames } from "./types";

type Params = Record<string, string>;

/** The body of a POST request. The server gives omitted fields their zero values. */
export type Body<P extends keyof PostRoutes> = Partial<PostRoutes[P]["request"]>;

export class ApiError extends Error {
  constructor(
    message: string,
    /** The HTTP status, or 0 if there was no response. */
    readonly status: number,
    /** Kafka's name of the error, if a broker returned it. */
    readonly code?: string,
    /** The permission that the user lacks, if it is known. */
    readonly needs?: string,
  ) {
    super(message);
  }
}

/** The console's response did not arrive, so the console may or may not have executed the request. */
export class LostResponse extends ApiError {}

/** The statuses with which a proxy reports that it has no response from the console. */
const gatewayStatuses = [502, 503, 504];

let changeID: string | undefined;

export function newChangeID(): string {
  return crypto.getRandomValues(new Uint32Array(4)).join("-");
}

/** Runs change, and sends id with its requests. The server does not make the same change twice for one ID. */
export async function withChangeID<T>(id: string, change: () => Promise<T>): Promise<T> {
  changeID = id; // dialogs are modal, so only one change is in progress
  try {
    return await change();
  } finally {
    changeID = undefined;
  }
}

async function readJSON<T>(response: Response): Promise<T> {
  try {
    return await response.json();
  } catch {
    throw new LostResponse("the response of the console's server was interrupted", 0);
  }
}

/** Dispatches "expired" when the server no longer accepts the session. */
export const sessionEvents = new EventTarget();

/** Sends a GET request or, with a body, a POST request. */
async function request(path: string, body?: unknown, signal?: AbortSignal): Promise<Response> {
  const options: RequestInit =
    body === undefined
      ? { headers: tokenHeaders() }
      : {
          method: "POST",
          headers: {
            ...tokenHeaders(),
            ...(changeID && { "Idempotency-Key": changeID }),
            "Content-Type": "application/json",
          },
          body: JSON.stringify(body),
        };
  let response: Response;
  try {
    response = await fetch("api/" + path, { ...options, signal });
  } catch {
    throw new LostResponse("cannot reach the console's server", 0);
  }
  if (response.ok) return response;
  const isJSON = response.headers.get("Content-Type") === "application/json";
  const failure: ErrorResponse = isJSON
    ? await readJSON(response)
    : { error: (await response.text()).slice(0, 300) || response.statusText };
  if (response.status === 401 && isJSON && path !== "login" && path !== "sso-finish")
    sessionEvents.dispatchEvent(new Event("expired"));
  if (!isJSON && gatewayStatuses.includes(response.status)) throw new LostResponse(failure.error, response.status);
  throw new ApiError(failure.error, response.status, failure.code, failure.needs);
}

function withParams(path: string, params?: Params): string {
  return params ? path + "?" + new URLSearchParams(params) : path;
}

/** Sends a GET request. Like every call, it rejects with an ApiError. */
export async function get<P extends keyof GetRoutes>(
  path: P,
  params?: Params,
  signal?: AbortSignal,
): Promise<GetRoutes[P]> {
  return readJSON(await request(withParams(path, params), undefined, signal));
}

export async function post<P extends keyof PostRoutes>(
  path: P,
  body: Body<P>,
  signal?: AbortSignal,
): Promise<PostRoutes[P]["response"]> {
  return readJSON(await request(path, body, signal));
}

export async function downloadRecord(params: Params): Promise<boolean> {
  return save(await request(withParams("records/download" satisfies keyof GetRoutes, params)));
}

/** Returns a record with its original bytes, in the JSON format of jocko consume. */
export async function getOriginalRecord(params: Params, signal: AbortSignal): Promise<Blob> {
  const undecoded = { ...params, key_format: "none", value_format: "none" };
  return (await request(withParams("records/download" satisfies keyof GetRoutes, undecoded), undefined, signal)).blob();
}

export async function exportRecords(query: Body<"records/export">): Promise<boolean> {
  return save(await request("records/export", query));
}

/** Saves a response as a file, and reports whether it holds everything that was requested. */
async function save(response: Response): Promise<boolean> {
  const link = document.createElement("a");
  link.download = /filename="?([^"]+)/.exec(response.headers.get("Content-Disposition") ?? "")?.[1] ?? "download";
  link.href = URL.createObjectURL(await response.blob());
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
  return response.headers.get("Jocko-Incomplete") !== "true";
}

/** The latest result of a call. After a failed refresh, it has both the earlier data and the error. */
export interface Resource<T> {
  data?: T;
  error?: ApiError;
  /** What data lacks, because brokers are unavailable. */
  incomplete?: Incomplete | null;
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
        if (!abort.signal.aborted)
          setState((old) => ({ key, error, data: old.key === key && !isFinal ? old.data : undefined }));
      }
      if (intervalMs === 0 || denied || abort.signal.aborted) return;
      timer = setTimeout(
        pollWhenVisible,
        Math.max(intervalMs, Math.min(4 * (performance.now() - started), 3 * intervalMs)),
      );
    }
    function pollWhenVisible() {
      if (document.hidden)
        document.addEventListener("visibilitychange", pollWhenVisible, { once: true, signal: abort.signal });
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

/** Polls the details of the rows that a table shows, which load returns by name. */
export function useRowDetails<T>(
  names: string[],
  intervalMs: number,
  load: (body: RowNames, signal: AbortSignal) => Promise<Record<string, T>>,
): Resource<Map<string, T>> {
  return usePoll(
    JSON.stringify(names),
    intervalMs,
    async (signal) => new Map(names.length > 0 ? Object.entries(await load({ names }, signal)) : []),
  );
}

/** The data of a response, without the envelope of a partial one. */
type ResultOf<R> = R extends PartialResponse<infer T> ? T : R;

/** Polls a GET request, as usePoll does. It splits a partial response into the resource's data and what that lacks. */
export function useApi<P extends keyof GetRoutes>(
  path: P,
  intervalMs = 0,
  params?: Params,
): Resource<ResultOf<GetRoutes[P]>> {
  const resource = usePoll<object>(withParams(path, params), intervalMs, (signal) => get(path, params, signal));
  const body = resource.data;
  const isPartial = body !== undefined && "result" in body && "incomplete" in body;
  const split = isPartial ? { ...resource, data: body.result, incomplete: body.incomplete } : resource;
  return split as Resource<ResultOf<GetRoutes[P]>>;
}
