// The building blocks of every page.
import { createContext, type ComponentChildren } from "preact";
import { useContext, useEffect, useState } from "preact/hooks";
import { ApiError, type Resource } from "./api";
import { escapeText, formatCount, shellQuote } from "./format";
import { href, useParam } from "./route";
import type { SessionState } from "./types";

export const SessionContext = createContext<SessionState>(null!);

export type Children = { children?: ComponentChildren };

/** Shows a name that a client chose. One that is empty, or has a space at either end, is quoted. */
export function Name({ text }: { text: string }) {
  if (text === "" || text !== text.trim()) return <code class="name spaced">"{escapeText(text)}"</code>;
  return <bdi class="name">{escapeText(text)}</bdi>;
}

/** Shows a sentence from the cluster, in which backticks enclose commands. */
export function Message({ text, multiline }: { text: string; multiline?: boolean }) {
  const parts = escapeText(text, multiline).split("`");
  return <span>{parts.map((part, i) => (i % 2 ? <code>{part}</code> : part))}</span>;
}

export function TopicLink({ topic }: { topic: string }) {
  return (
    <a href={href(["topics", topic])}>
      <Name text={topic} />
    </a>
  );
}

export function PartitionLink({ topic, partition }: { topic: string; partition: number }) {
  return (
    <a href={href(["topics", topic, "partitions"], { partition })}>
      <Name text={`${topic}-${partition}`} />
    </a>
  );
}

/** Links to a broker's page, or to one of its tabs. Without children, it shows the ID. */
export function BrokerLink({ id, tab, children }: { id: number; tab?: string } & Children) {
  const path = ["brokers", String(id)];
  return <a href={href(tab ? [...path, tab] : path)}>{children ?? id}</a>;
}

export function BrokerList({ ids }: { ids: number[] }) {
  return (
    <span class="ids">{ids.length === 0 ? "–" : ids.map((id, i) => [i > 0 && ", ", <BrokerLink id={id} />])}</span>
  );
}

export function GroupLink({ group }: { group: string }) {
  return (
    <a href={href(["groups", group])}>
      <Name text={group} />
    </a>
  );
}

export type Tone = "good" | "warning" | "critical" | "info";

export function Badge({ tone, children }: { tone?: Tone } & Children) {
  return <span class={"badge " + (tone ?? "")}>{children}</span>;
}

export function Notice({ tone = "info", children }: { tone?: Tone } & Children) {
  return (
    <div class={"notice " + tone} role={tone === "critical" ? "alert" : "status"}>
      {children}
    </div>
  );
}

export function Page(
  props: { title: string; parent?: [name: string, path: string]; actions?: ComponentChildren } & Children,
) {
  useEffect(() => {
    document.title = escapeText(props.title) + " · Jocko";
  }, [props.title]);
  return (
    <>
      <div class="page-header">
        <div>
          {props.parent && (
            <a class="parent" href={href([props.parent[1]])}>
              ← {props.parent[0]}
            </a>
          )}
          <h1>
            <Name text={props.title} />
          </h1>
        </div>
        <div class="actions">{props.actions}</div>
      </div>
      {props.children}
    </>
  );
}

export function Card({ title, actions, children }: { title?: string; actions?: ComponentChildren } & Children) {
  return (
    <section class="card">
      {(title || actions) && (
        <div class="card-header">
          {title && <h2>{title}</h2>}
          <div class="actions">{actions}</div>
        </div>
      )}
      {children}
    </section>
  );
}

/** Shows labeled figures in a row. */
export function Stats({ items }: { items: [label: string, value: ComponentChildren][] }) {
  return (
    <dl class="stats">
      {items.map(([label, value]) => (
        <div>
          <dt>{label}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

export function Tabs({ tabs, current, base }: { tabs: Record<string, string>; current: string; base: string[] }) {
  return (
    <nav class="tabs" aria-label="Sections">
      {Object.entries(tabs).map(([id, title]) => (
        <a href={href([...base, id])} aria-current={id === current ? "page" : undefined}>
          {title}
        </a>
      ))}
    </nav>
  );
}

export function Empty({ title, children }: { title: string } & Children) {
  return (
    <div class="empty">
      <strong>{title}</strong>
      {children && <p>{children}</p>}
    </div>
  );
}

export function describeError(error: Error): ComponentChildren {
  if (error instanceof ApiError && error.needs) return `You need the permission ${error.needs}.`;
  const text = error.message
    .replace(/^topic (\S+): UNKNOWN_TOPIC.*/, "The topic $1 does not exist.")
    .replace(/^(cannot|the|you|your) /, (word) => word[0].toUpperCase() + word.slice(1));
  return <Message text={text} multiline />;
}

function Failure({ error, retry, needs }: { error: ApiError; retry(): void; needs?: string }) {
  if (error.code === "SECURITY_DISABLED") {
    return <Empty title="Authorization is not enabled">Set authorizer.class.name on the brokers to use ACLs.</Empty>;
  }
  if (error.code === "NO_SCHEMA_REGISTRY") {
    return (
      <Empty title="The schema registry is not enabled">
        Start the brokers with --schema-registry, or configure the console with an external registry.
      </Empty>
    );
  }
  if (error.status === 403)
    return <Empty title="You do not have access to this">{needs ?? describeError(error)}</Empty>;
  if (error.status === 404) return <Empty title="Not found">{describeError(error)}</Empty>;
  return (
    <Notice tone="critical">
      <span>{describeError(error)}</span>
      <button type="button" onClick={retry}>
        Retry
      </button>
    </Notice>
  );
}

/** Whether the data of the enclosing Load lacks a part. */
const IncompleteContext = createContext(false);

/**
 * Shows a resource, or that it is loading or has failed. After a failed refresh, it shows the last data and a warning.
 * needs replaces the broker's message if the user is not authorized.
 */
export function Load<T>({
  resource,
  needs,
  children,
}: {
  resource: Resource<T>;
  needs?: string;
  children(data: T): ComponentChildren;
}) {
  const { data, error, incomplete, reload } = resource;
  if (data === undefined) {
    return error ? (
      <Failure error={error} retry={reload} needs={needs} />
    ) : (
      <div class="loading" role="status">
        Loading…
      </div>
    );
  }
  return (
    <>
      {error && <Notice tone="warning">Showing earlier data. {describeError(error)}</Notice>}
      {incomplete && (
        <Notice tone="warning">
          <div>
            This is incomplete. It lacks:
            <ul>
              {incomplete.missing.map((part) => (
                <li>
                  <Message text={part.text} />
                </li>
              ))}
            </ul>
          </div>
        </Notice>
      )}
      <IncompleteContext.Provider value={!!incomplete}>{children(data)}</IncompleteContext.Provider>
    </>
  );
}

/** Returns a search field, whose text is kept in the URL, and a filter for it. */
export function useSearch(
  label: string,
): [field: ComponentChildren, matches: (...texts: string[]) => boolean, text: string] {
  const [param, setParam] = useParam("q");
  const [text, setText] = useState(param);
  useEffect(() => setText(param), [param]);
  useEffect(() => {
    const timer = setTimeout(() => text !== param && setParam(text), 250); // browsers limit the rate of URL changes
    return () => clearTimeout(timer);
  }, [text]);
  const field = (
    <input
      type="search"
      class="search"
      placeholder={label}
      aria-label={label}
      value={text}
      onInput={(e) => setText(e.currentTarget.value)}
    />
  );
  return [field, (...texts) => texts.some((t) => t.toLowerCase().includes(text.trim().toLowerCase())), param];
}

export interface Column<T> {
  title: string;
  cell(row: T): ComponentChildren;
  /** Makes the column sortable by the returned value. */
  sort?(row: T): number | string;
  /** number aligns right, actions also hides the title, and fill takes the remaining width. */
  kind?: "number" | "actions" | "fill";
  /** Hides the column on a phone, so that the essential ones fit. */
  secondary?: boolean;
  /** Gives the value a whole line of a stacked row, as the first column has. */
  wide?: boolean;
}

function classOf<T>(column: Column<T>): string {
  return [column.kind && "is-" + column.kind, column.secondary && "secondary", column.wide && "wide"]
    .filter(Boolean)
    .join(" ");
}

interface TableProps<T> {
  label: string;
  rows: T[];
  columns: (Column<T> | false)[];
  /** Shown instead of a table without rows, unless the rows may be in the missing part of an incomplete result. */
  empty?: ComponentChildren;
  /** Identifies a row across updates, so that its open dialog stays with it. */
  id?(row: T): string;
  /** Receives the IDs of the rows on the current page. It needs id. */
  onShow?(ids: string[]): void;
  pageRows?: number;
  /** On a phone, shows each row as a block of labeled values. It is for tables whose essential columns do not fit. */
  stacked?: boolean;
}

/** A sortable table that renders one page of rows at a time. */
export function Table<T>({ pageRows = 50, ...props }: TableProps<T>) {
  const [order, setOrder] = useState({ title: "", sign: 1 });
  const [wanted, setPage] = useState(0);
  const isIncomplete = useContext(IncompleteContext);
  const columns = props.columns.filter((c) => c !== false);
  const key = columns.find((c) => c.title === order.title)?.sort;
  const rows = key
    ? props.rows.toSorted((a, b) => order.sign * (key(a) < key(b) ? -1 : key(a) > key(b) ? 1 : 0))
    : props.rows;
  const last = Math.ceil(rows.length / pageRows) - 1;
  const page = Math.min(wanted, last);
  const shown = rows.slice(page * pageRows, (page + 1) * pageRows);
  const ids = props.onShow && shown.map(props.id!).sort();
  useEffect(() => {
    const timer = ids && setTimeout(() => props.onShow!(ids), 150); // not for each keystroke of a search
    return () => clearTimeout(timer);
  }, [JSON.stringify(ids)]);
  if (props.rows.length === 0) {
    return isIncomplete && props.empty ? <Empty title="None found, but some data is missing" /> : <>{props.empty}</>;
  }
  const sortBy = (c: Column<T>) => {
    setOrder({ title: c.title, sign: c.title === order.title ? -order.sign : c.kind === "number" ? -1 : 1 });
    setPage(0);
  };
  return (
    <>
      <div
        class={props.stacked ? "table stacked" : "table"}
        role="region"
        aria-label={props.label + " table"}
        tabIndex={0}
      >
        <table>
          <thead>
            <tr>
              {columns.map((c) => (
                <th
                  scope="col"
                  class={classOf(c)}
                  aria-sort={c.title === order.title ? (order.sign > 0 ? "ascending" : "descending") : undefined}
                >
                  {c.sort ? (
                    <button type="button" onClick={() => sortBy(c)}>
                      {c.title}
                    </button>
                  ) : (
                    <span class={c.kind === "actions" ? "hidden" : ""}>{c.title}</span>
                  )}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {shown.map((row) => (
              <tr key={props.id?.(row)}>
                {columns.map((c) => (
                  <td class={classOf(c)} data-title={c.title}>
                    {c.cell(row)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {last > 0 && (
        <div class="pager">
          <span>
            {formatCount(page * pageRows + 1)}–{formatCount(Math.min((page + 1) * pageRows, rows.length))} of{" "}
            {formatCount(rows.length)}
          </span>
          <button type="button" disabled={page === 0} onClick={() => setPage(page - 1)}>
            Previous
          </button>
          <button type="button" disabled={page === last} onClick={() => setPage(page + 1)}>
            Next
          </button>
        </div>
      )}
    </>
  );
}

/** A jocko command. A flag is omitted if its value is empty or false, and repeated if its value is an array. */
export interface CommandLine {
  name: string;
  args?: string[];
  flags?: Record<string, string | boolean | string[] | undefined>;
  /** A line to pipe into the command. */
  input?: string;
}

function formatCommand({ name, args = [], flags, input }: CommandLine, session: SessionState): string {
  const connection: CommandLine["flags"] = {
    bootstrap: session.bootstrap !== "127.0.0.1:9092" && session.bootstrap,
    "sasl-user": session.user,
  };
  const options = Object.entries({ ...flags, ...connection }).flatMap(([flag, value]) => {
    if (!value) return [];
    return value === true ? ["--" + flag] : [value].flat().map((v) => `--${flag} ${shellQuote(v)}`);
  });
  const words = args.map(shellQuote);
  const rest = args.some((arg) => arg.startsWith("-")) ? [...options, "--", ...words] : [...words, ...options];
  return (input === undefined ? "" : `printf '%s\\n' ${shellQuote(input)} | `) + ["jocko", name, ...rest].join(" ");
}

/** Shows the command that does the same as a view or an action. */
export function Command(line: CommandLine) {
  return <Snippet text={formatCommand(line, useContext(SessionContext))} />;
}

/** Shows a line of shell text that can be copied. */
export function Snippet({ text }: { text: string }) {
  return (
    <div class="command">
      {/* A line must not break at the hyphens of a flag. */}
      <code>
        {escapeText(text)
          .split(" ")
          .map((word, i) => [i > 0 && " ", <span>{word}</span>])}
      </code>
      <CopyButton text={escapeText(text)} />
    </div>
  );
}

export function CopyButton({ text }: { text: string }) {
  const [copied, setCopied] = useState("");
  if (!navigator.clipboard) return null; // it exists only in secure contexts
  return (
    <button type="button" class="small" onClick={() => navigator.clipboard.writeText(text).then(() => setCopied(text))}>
      {copied === text ? "Copied" : "Copy"}
    </button>
  );
}
