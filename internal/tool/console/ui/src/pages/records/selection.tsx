// The form that selects records, and its translations into a request and a command.
import { useEffect, useState } from "preact/hooks";
import { Command, type CommandLine } from "../../components";
import { offsetPattern, parseCount, toUTC } from "../../format";
import { Checkbox, Field } from "../../forms";

const parameters = ["from", "at", "partition", "search", "filter", "key_format", "value_format", "committed"] as const;

/**
 * The selection of records, as it appears in the URL. An empty from is the newest records, and an empty format is auto.
 * committed is 1 or 0.
 */
export type Selection = Record<(typeof parameters)[number], string>;

export type Formats = Pick<Selection, "key_format" | "value_format">;

/** readCommitted is the console's isolation level, which applies unless the URL selects one. */
export function parseSelection(params: URLSearchParams, readCommitted: boolean): Selection {
  const selection = Object.fromEntries(parameters.map((name) => [name, params.get(name) ?? ""])) as Selection;
  return { ...selection, committed: selection.committed || (readCommitted ? "1" : "0") };
}

function isCommitted(s: Selection): boolean {
  return s.committed !== "0";
}

/** Returns the part of a request that pages, downloads and the live tail share. */
export function toQuery(topic: string, s: Selection) {
  return {
    topic,
    partition: s.partition === "" ? null : +s.partition,
    search: s.search,
    filter: s.filter,
    key_format: s.key_format,
    value_format: s.value_format,
    committed: isCommitted(s),
  };
}

export type Query = ReturnType<typeof toQuery>;

/** Returns where the first page starts. */
export function toStart(s: Selection) {
  return {
    from: s.from || "newest",
    at: s.from === "time" ? toUTC(s.at) : s.from === "offset" ? parseCount(s.at) || s.at : "0",
  };
}

/** Returns the flags of jocko consume for the formats that the user chose. */
export function formatFlags(formats: Formats): CommandLine["flags"] {
  return { "key-format": formats.key_format, "value-format": formats.value_format };
}

/** Shows the command that reads the same records. */
export function SelectionCommand({ topic, selection }: { topic: string; selection: Selection }) {
  const isMatching = selection.search !== "" || selection.filter !== "";
  return (
    <>
      {selection.from === "" && selection.partition === "" && !isMatching && (
        <p class="muted">This command prints the newest 50 offsets of each partition:</p>
      )}
      <Command {...toCommand(topic, selection, isMatching)} />
    </>
  );
}

function toCommand(topic: string, s: Selection, isMatching: boolean): CommandLine {
  const { at } = toStart(s);
  const offset = { "": isMatching ? undefined : "-50", live: "end", offset: at, time: at }[s.from];
  const exit = s.from !== "live";
  return {
    name: "consume",
    args: [topic],
    flags: {
      offset,
      partition: s.partition,
      search: s.search,
      filter: s.filter,
      committed: isCommitted(s),
      uncommitted: !isCommitted(s),
      exit,
      ...formatFlags(s),
      json: true,
    },
  };
}

const startOptions: [string, string][] = [
  ["", "Newest"],
  ["oldest", "Oldest"],
  ["offset", "At offset"],
  ["time", "At time"],
  ["live", "Live tail"],
];

const formatOptions: [string, string][] = [
  ["", "Automatic"],
  ["none", "Text or hex"],
  ["integer", "Integer"],
  ["msgpack", "MessagePack"],
  ["cbor", "CBOR"],
];

const filterExamples = [
  ["key = customer-7", "The whole key, value or header"],
  ['header.source != "mobile app"', "Text with spaces needs double quotes"],
  ["value.total >= 9.5", "A field of JSON or of a decoded format; also <, <= and >"],
  ["value.items[*].name ~ cable", "Any element contains it, in any case; !~ is the opposite"],
  ["value.coupon", "The field exists"],
  ["value = null or key = 7 and header.retry", 'Up to eight conditions; "and" binds more tightly than "or"'],
];

export function SelectionForm({ selection, submit }: { selection: Selection; submit(s: Selection): void }) {
  const [form, setForm] = useState(selection);
  useEffect(() => setForm(selection), [JSON.stringify(selection)]);
  const bind = (name: keyof Selection) => ({
    value: form[name],
    set: (value: string) => setForm({ ...form, [name]: value }),
  });
  // A choice that needs no further input takes effect at once.
  const choose = (change: Partial<Selection>) => {
    const next = { ...form, ...change };
    setForm(next);
    const needsPosition = (next.from === "offset" || next.from === "time") && next.at === "";
    if (!needsPosition) submit(next);
  };
  const onSubmit = (e: Event) => {
    e.preventDefault();
    submit(form);
  };
  return (
    <form class="stack selection" onSubmit={onSubmit}>
      <div class="toolbar">
        <Field label="Start" options={startOptions} value={form.from} set={(from) => choose({ from, at: "" })} />
        {form.from === "offset" && <Field label="Offset" pattern={offsetPattern} required {...bind("at")} />}
        {form.from === "time" && <Field label="Time (UTC)" type="datetime-local" required {...bind("at")} />}
        <Field label="Partition" type="number" min={0} placeholder="All" {...bind("partition")} />
        <Field
          label="Key format"
          options={formatOptions}
          value={form.key_format}
          set={(key_format) => choose({ key_format })}
        />
        <Field
          label="Value format"
          options={formatOptions}
          value={form.value_format}
          set={(value_format) => choose({ value_format })}
        />
        <Checkbox
          label="Read committed"
          value={isCommitted(form)}
          set={(on) => choose({ committed: on ? "1" : "0" })}
        />
      </div>
      <div class="toolbar matching">
        <Field label="Search" placeholder="Text in key, value or headers" {...bind("search")} />
        <Field label="Filter" placeholder="key = 42 and value.status != paid" {...bind("filter")} />
        <button class="primary">Read</button>
      </div>
      <details>
        <summary class="muted">Filter syntax</summary>
        <dl class="examples">
          {filterExamples.map(([example, meaning]) => (
            <div>
              <dt>
                <code>{example}</code>
              </dt>
              <dd class="muted">{meaning}</dd>
            </div>
          ))}
        </dl>
      </details>
    </form>
  );
}
