// The token of `jocko console`. It is kept in local storage which, unlike a cookie, no other port of this host can read.
import type { SessionState } from "./types";

const storageKey = "token";

function toHeaders(token: string | null): Record<string, string> {
  return token ? { Authorization: "Bearer " + token } : {};
}

/** Returns the headers that every call needs. */
export function tokenHeaders(): Record<string, string> {
  return toHeaders(localStorage.getItem(storageKey));
}

/** Returns the token in the page's URL, if there is one. */
export function findToken(): string | undefined {
  return /^#token=(\w*)/.exec(location.hash)?.[1];
}

/**
 * Moves the token from the URL into storage, and shows the view with the given fragment instead. It keeps only a token that
 * the server accepts, so that an outdated link does not lock out the other tabs.
 */
export async function adoptToken(view = "") {
  const token = findToken();
  if (token === undefined) return;
  const session: SessionState | undefined = await fetch("api/session", { headers: toHeaders(token) })
    .then((response) => response.json())
    .catch(() => undefined);
  if (!session) return; // the token stays in the URL, for a reload
  if (session.needs_token && session.active) localStorage.setItem(storageKey, token);
  location.replace(view || "#/");
}
