// The location is kept in the URL's fragment, such as #/topics/orders/records?from=oldest, so every view has a link.
import { useEffect, useState } from "preact/hooks";

export type Params = Record<string, string | number | undefined>;

export interface Route {
  path: string[];
  params: URLSearchParams;
}

function parseRoute(): Route {
  const [path, query] = location.hash.slice(2).split("?", 2);
  const decode = (segment: string) => {
    try {
      return decodeURIComponent(segment);
    } catch {
      return segment;
    }
  };
  return { path: path.split("/").map(decode), params: new URLSearchParams(query) };
}

export function useRoute(): Route {
  const [, setChanges] = useState(0);
  useEffect(() => {
    const update = () => setChanges((n) => n + 1);
    addEventListener("hashchange", update);
    return () => removeEventListener("hashchange", update);
  }, []);
  return parseRoute();
}

/** Returns the link to a view. Empty parameters are omitted. */
export function href(path: string[], params: Params = {}): string {
  const given = Object.entries(params).filter(([, value]) => value !== undefined && value !== "");
  const query = String(new URLSearchParams(given.map(([name, value]) => [name, String(value)])));
  return "#/" + path.map(encodeURIComponent).join("/") + (query && "?" + query);
}

/** Returns the link to the current view with some parameters changed. */
export function hrefWith(changes: Params): string {
  const { path, params } = parseRoute();
  return href(path, { ...Object.fromEntries(params), ...changes });
}

/** Returns a parameter and its setter, which adds no history entry. */
export function useParam(name: string): [string, (value: string) => void] {
  const value = useRoute().params.get(name) ?? "";
  return [value, (next) => location.replace(hrefWith({ [name]: next }))];
}

/** Handles a click on a link to a dialog. It adds no history entry, which would remain after the dialog is closed. */
export function followInPlace(e: MouseEvent) {
  if (e.ctrlKey || e.metaKey || e.shiftKey || e.altKey) return; // for another tab or window
  e.preventDefault();
  location.replace((e.currentTarget as HTMLAnchorElement).href);
}
