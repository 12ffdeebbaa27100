import { useEffect, useRef, useState } from "preact/hooks";
import { downloadRecord, exportRecords, post, useApi, usePoll } from "../api";
import type { Payload, RecordView } from "../types";
import { Badge, Card, Command, Empty, Load, Notice, Stats, Table, type CommandLine } from "../components";
import {
  escapeText,
  formatBytes,
  formatCount,
  formatHex,
  formatHexDump,
  formatTime,
  indentJSON,
  parseTime,
  plural,
  splitLines,
} from "../format";
import { ChangeForm, Checkbox, Dialog, Field, useAction, useForm, type ChangeProps } from "../forms";
import { href, hrefWith, useRoute } from "../route";

/** A key or a value. It is null if the record's is. */
/** The selection of records, as it appears in the URL. An empty from is the newest records. */
type Selection = Record<"from" | "at" | "partition" | "search" | "committed", string>;

function toQuery(topic: string, s: Selection) {
  return {
    topic,
    search: s.search,
    committed: !!s.committed,
    partition: s.partition === "" ? null : +s.partition,
    from: s.from === "" || s.from === "live" ? "newest" : s.from,
    at: s.from === "time" ? parseTime(s.at) : s.from === "offset" ? s.at : "0",
  };
}

function toCommand(topic: string, s: Selection): CommandLine {
  const offset = { "": "-50", live: "end", offset: s.at, time: s.at + "Z" }[s.from];
  return {
    name: "consume",
    args: [topic],
    flags: { offset, partition: s.partition, committed: !!s.committed, exit: s.from !== "live", json: true },
  };
}

/** version changes when the records should be read again. */
export function Records({ topic, version }: { topic: string; version: number }) {
  const { params } = useRoute();
  const get = (name: string) => params.get(name) ?? "";
  const selection: Selection = {
    from: get("from"),
    at: get("at"),
    partition: get("partition"),
    search: get("search"),
    committed: get("committed"),
  };
  const [submissions, setSubmissions] = useState(0);
  const key = JSON.stringify([selection, selection.from !== "live" && version, submissions]);
  const submit = (s: Selection) => {
    if (JSON.stringify(s) === JSON.stringify(selection)) setSubmissions(submissions + 1);
    else location.assign(href(["topics", topic, "records"], s));
  };
  const [partition, offset] = get("record").split(":");
  return (
    <Card>
      <SelectionForm selection={selection} submit={submit} />
      {selection.from === "live" ? (
        <Tail key={key} query={toQuery(topic, selection)} />
      ) : (
        <Pages key={key} query={toQuery(topic, selection)} />
      )}
      <Command {...toCommand(topic, selection)} />
      {offset && <RecordDialog key={get("record")} topic={topic} partition={partition} offset={offset} />}
    </Card>
  );
}

function SelectionForm({ selection, submit }: { selection: Selection; submit(s: Selection): void }) {
  const [form, setForm] = useState(selection);
  useEffect(() => setForm(selection), [JSON.stringify(selection)]);
  const bind = (name: keyof Selection) => ({
    value: form[name],
    set: (value: string) => setForm({ ...form, [name]: value }),
  });
  const setStart = (from: string) => {
    setForm({ ...form, from, at: "" });
    if (from !== "offset" && from !== "time") submit({ ...form, from, at: "" });
  };
  return (
    <form class="toolbar" onSubmit={(e) => (e.preventDefault(), submit(form))}>
      <Field
        label="Start"
        value={form.from}
        set={setStart}
        options={[
          ["", "Newest"],
          ["oldest", "Oldest"],
          ["offset", "At offset"],
          ["time", "At time"],
          ["live", "Live tail"],
        ]}
      />
      {form.from === "offset" && <Field label="Offset" pattern="\d{1,19}" required {...bind("at")} />}
      {form.from === "time" && <Field label="Time (UTC)" type="datetime-local" required {...bind("at")} />}
      <Field label="Partition" type="number" min={0} placeholder="All" {...bind("partition")} />
      <Field label="Search" placeholder="Text in key, value or headers" {...bind("search")} />
      <Checkbox label="Read committed" value={!!form.committed} set={(on) => bind("committed").set(on ? "1" : "")} />
      <button class="primary">Read</button>
    </form>
  );
}

type Query = ReturnType<typeof toQuery>;

function Pages({ query }: { query: Query }) {
  // The cursor of each page up to the current one, with the warnings of the first page, which affect them all.
  const [pages, setPages] = useState([{ next: "", warnings: [] as string[] }]);
  const { next, warnings } = pages.at(-1)!;
  const page = usePoll(pages.length + next, 0, (signal) => post("records/read", { ...query, next }, signal));
  const [complete, setComplete] = useState(true);
  const exporting = useAction(() => exportRecords({ ...query, next }).then(setComplete));
  return (
    <Load resource={page}>
      {(p) => (
        <>
          {[...new Set([...warnings, ...p.warnings])].map((text) => (
            <Notice tone="warning">{text}</Notice>
          ))}
          {p.limit_reached && (
            <Notice>
              The scan reached its limit after {plural(p.scanned, "record")}. Up to {plural(p.unread, "record")} remain
              for the next pages.
            </Notice>
          )}
          <RecordTable
            records={p.records}
            empty={
              query.search ? (
                <Empty title="No record matches">{plural(p.scanned, "record")} searched.</Empty>
              ) : (
                <Empty title="No records here" />
              )
            }
          />
          {exporting.error}
          {!complete && (
            <Notice>
              The file is incomplete: a download holds at most 10,000 records or about 32 MiB. To export a whole topic,
              use jocko consume with --exit --json.
            </Notice>
          )}
          {(p.records.length > 0 || p.next || pages.length > 1) && (
            <div class="pager">
              <button aria-busy={exporting.busy} onClick={exporting.start}>
                Download
              </button>
              <span>Page {pages.length}</span>
              <button disabled={pages.length === 1} onClick={() => setPages(pages.slice(0, -1))}>
                Previous
              </button>
              <button
                disabled={!p.next}
                onClick={() =>
                  setPages([...pages, { next: p.next, warnings: pages.length === 1 ? p.warnings : warnings }])
                }
              >
                Next
              </button>
            </div>
          )}
        </>
      )}
    </Load>
  );
}

function Tail({ query }: { query: Query }) {
  const [paused, setPaused] = useState(false);
  const state = useRef({ records: [] as RecordView[], end: "", skipped: 0, warnings: [] as string[] });
  const tail = usePoll("", paused ? 0 : 1000, async (signal) => {
    const old = state.current;
    if (paused) return old;
    const page = await post("records/read", { ...query, after: old.end }, signal);
    return (state.current = {
      records: [...page.records, ...old.records].slice(0, 50),
      end: page.end,
      warnings: page.warnings,
      skipped: old.end ? old.skipped + Number(page.unread) : 0,
    });
  });
  return (
    <Load resource={tail}>
      {(t) => (
        <>
          <div class="actions">
            {paused ? (
              <Badge>Paused</Badge>
            ) : tail.error ? (
              <Badge tone="warning">Reconnecting</Badge>
            ) : (
              <Badge tone="good">Live</Badge>
            )}
            <button class="small" onClick={() => setPaused(!paused)}>
              {paused ? "Resume" : "Pause"}
            </button>
            {t.skipped > 0 && <span class="muted">About {plural(t.skipped, "record")} skipped to keep up</span>}
          </div>
          {t.warnings.map((text) => (
            <Notice tone="warning">{text}</Notice>
          ))}
          <RecordTable records={t.records} empty={<Empty title="Waiting for records" />} />
        </>
      )}
    </Load>
  );
}

function Preview({ payload: p }: { payload: Payload | null }) {
  if (p === null) return <Badge>null</Badge>;
  if (p.size === 0) return <Badge>empty</Badge>;
  return (
    <span class="preview">
      {p.error ? (
        <Badge tone="warning">undecodable</Badge>
      ) : (
        p.format !== "text" && p.format !== "json" && <Badge tone="info">{p.format}</Badge>
      )}
      <code>
        {p.format === "binary" ? formatHex(p.raw) : escapeText(p.text)}
        {p.truncated && "…"}
      </code>
    </span>
  );
}

function RecordTable({ records, empty }: { records: RecordView[]; empty: preact.ComponentChildren }) {
  const id = (r: RecordView) => `${r.partition}:${r.offset}`;
  return (
    <div class="records">
      <Table
        label="Records"
        rows={records}
        id={id}
        empty={empty}
        columns={[
          { title: "Partition", kind: "number", cell: (r) => r.partition },
          {
            title: "Offset",
            kind: "number",
            cell: (r) => (
              <a href={hrefWith({ record: id(r) })} aria-label={`Open offset ${r.offset} of partition ${r.partition}`}>
                {r.offset}
              </a>
            ),
          },
          { title: "Time (UTC)", cell: (r) => formatTime(r.timestamp) },
          { title: "Key", cell: (r) => <Preview payload={r.key} /> },
          {
            title: "Value",
            kind: "fill",
            cell: (r) => (
              <span class="open" onClick={() => location.assign(hrefWith({ record: id(r) }))}>
                <Preview payload={r.value} />
              </span>
            ),
          },
          { title: "Size", kind: "number", cell: (r) => formatBytes((r.key?.size ?? 0) + (r.value?.size ?? 0)) },
        ]}
      />
    </div>
  );
}

function RecordDialog({ topic, partition, offset }: { topic: string; partition: string; offset: string }) {
  const record = useApi("records/describe", 0, { topic, partition, offset });
  const download = (part: string) => downloadRecord({ topic, partition, offset, part });
  const saving = useAction(() => download("record"));
  return (
    <Dialog title="Record" wide close={() => location.replace(hrefWith({ record: "" }))}>
      <div class="stack">
        <Load resource={record}>
          {(r) => (
            <>
              <Stats
                items={[
                  ["Partition", r.partition],
                  ["Offset", r.offset],
                  [r.append_time ? "Append time (UTC)" : "Create time (UTC)", formatTime(r.timestamp)],
                ]}
              />
              <PayloadView title="Key" payload={r.key} download={() => download("key")} />
              <PayloadView title="Value" payload={r.value} download={() => download("value")} />
              <h3>Headers</h3>
              <Table
                label="Headers"
                rows={r.headers ?? []}
                empty={<p class="muted">None</p>}
                columns={[
                  { title: "Key", cell: (h) => <Preview payload={h.key} /> },
                  { title: "Value", kind: "fill", cell: (h) => <Preview payload={h.value} /> },
                ]}
              />
              {r.header_count > (r.headers?.length ?? 0) && (
                <Notice>
                  Showing the first {r.headers?.length} of {formatCount(r.header_count)} headers.
                </Notice>
              )}
              {saving.error}
              <div class="actions">
                <button aria-busy={saving.busy} onClick={saving.start}>
                  Download record
                </button>
              </div>
            </>
          )}
        </Load>
        <Command name="consume" args={[topic]} flags={{ partition, offset, count: "1", json: true }} />
      </div>
    </Dialog>
  );
}

function PayloadView({
  title,
  payload: p,
  download,
}: {
  title: string;
  payload: Payload | null;
  download: () => Promise<unknown>;
}) {
  const views = p?.format === "binary" ? ["Hex"] : p?.format === "text" ? ["Text", "Hex"] : ["JSON", "Text", "Hex"];
  const [view, setView] = useState(views[0]);
  const saving = useAction(download);
  if (!p?.size)
    return (
      <div class="actions">
        <h3>{title}</h3>
        <Preview payload={p} />
      </div>
    );
  return (
    <section class="stack payload" aria-label={title}>
      <div class="actions">
        <h3>{title}</h3>
        <span class="muted">
          {formatBytes(p.size)}, {p.format}
          {p.schema_id !== undefined && `, schema ${p.schema_id}`}
        </span>
        <span class="segments">
          {views.map((v) => (
            <button class="small" aria-pressed={v === view} onClick={() => setView(v)}>
              {v}
            </button>
          ))}
        </span>
        <button class="small" aria-busy={saving.busy} onClick={saving.start}>
          Download {title.toLowerCase()}
        </button>
      </div>
      {saving.error}
      {p.error && <Notice tone="warning">Cannot decode it: {escapeText(p.error)}</Notice>}
      <pre tabIndex={0} class={view === "Hex" ? "hex" : ""}>
        {view === "Hex"
          ? formatHexDump(p.raw)
          : view === "Text"
            ? escapeText(p.text, true)
            : indentJSON(p.text).map((t) => (t.kind ? <span class={"json-" + t.kind}>{t.text}</span> : t.text))}
      </pre>
      {p.truncated && (
        <Notice>
          Only the start is shown. Download the {title.toLowerCase()} to get all {formatBytes(p.size)}.
        </Notice>
      )}
    </section>
  );
}

/** Returns a key or a value in the JSON format of jocko produce. */
function encodePayload(name: string, encoding: string, text: string) {
  return encoding === "base64" ? { [name + "_base64"]: text.trim() } : { [name]: encoding === "null" ? null : text };
}

export function Produce({ topic, close }: { topic: string } & ChangeProps) {
  const [form, bind] = useForm({ key: "", keyAs: "null", value: "", valueAs: "text", headers: "", partition: "" });
  const headers = splitLines(form.headers).map((line) => {
    const at = line.indexOf("=");
    return at < 0 ? { key: line, value: null } : { key: line.slice(0, at), value: line.slice(at + 1) };
  });
  const record = {
    ...encodePayload("key", form.keyAs, form.key),
    ...encodePayload("value", form.valueAs, form.value),
    ...(headers.length > 0 && { headers }),
  };
  const encodings: [string, string][] = [
    ["text", "Text"],
    ["base64", "Base64"],
    ["null", "Null"],
  ];
  const setKey = (key: string) => (bind("key").set(key), form.keyAs === "null" && bind("keyAs").set("text"));
  async function apply() {
    const sent = await post("records/produce", {
      topic,
      record,
      partition: form.partition === "" ? null : +form.partition,
    });
    return `Written to partition ${sent.partition} at offset ${sent.offset}.`;
  }
  return (
    <ChangeForm
      title="Produce record"
      close={close}
      apply={apply}
      command={{
        name: "produce",
        args: [topic],
        flags: { json: true, partition: form.partition },
        input: JSON.stringify(record),
      }}
    >
      <div class="fields">
        <Field label="Key" value={form.keyAs === "null" ? "" : form.key} set={setKey} />
        <Field label="Key encoding" options={encodings} {...bind("keyAs")} />
      </div>
      <Field label="Value" type="textarea" disabled={form.valueAs === "null"} {...bind("value")} />
      <div class="fields">
        <Field label="Value encoding" options={encodings} {...bind("valueAs")} />
        <Field label="Partition" type="number" min={0} placeholder="By key" {...bind("partition")} />
      </div>
      <Field label="Headers" type="textarea" hint="One key=value per line." {...bind("headers")} />
    </ChangeForm>
  );
}
