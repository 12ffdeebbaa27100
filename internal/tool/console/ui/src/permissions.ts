// What the user may change on the current page. This only selects the controls: the brokers authorize each change.
import { createContext } from "preact";
import { useContext } from "preact/hooks";
import { useApi, type Resource } from "./api";
import { SessionContext } from "./components";
import type { Permissions } from "./types";

export const PermissionsContext = createContext<Resource<Permissions>>(null!);

/** Requests the permissions for the page at a path. It does not poll, because a denial can add to the audit log. */
export function usePagePermissions([section, name]: string[]): Resource<Permissions> {
  let subject: Record<string, string> = {};
  if (section === "topics" && name) subject = { topic: name };
  if (section === "schemas" && name) subject = { topic: name.replace(/-(key|value)$/, "") };
  if (section === "groups" && name !== undefined) subject = { group: name };
  return useApi("permissions", 0, subject);
}

/**
 * Reports whether to offer a change that needs a permission, or one that brokers cannot predict. If the permissions are
 * unavailable, it offers the change, so that an outage hides no control.
 */
export function useMayChange(needs?: keyof Permissions): boolean {
  const readOnly = useContext(SessionContext).read_only;
  const { data, error } = useContext(PermissionsContext);
  return !readOnly && (needs === undefined || error !== undefined || data?.[needs] === true);
}
