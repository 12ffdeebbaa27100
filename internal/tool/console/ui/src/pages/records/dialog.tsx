// The dialog that shows one record.
import { useState } from "preact/hooks";
import { downloadRecord, useApi } from "../../api";
import { Command, Load, Message, Notice, Stats, Table } from "../../components";
import { escapeText, formatBytes, formatCount, formatHexDump, formatTime, indentJSON } from "../../format";
import { Dialog, useAction } from "../../forms";
import { useMayChange } from "../../permissions";
import { href, hrefWith } from "../../route";
import type { Payload, RecordView } from "../../types";
import { formatFlags, type Formats } from "./selection";
import { Preview, uncommittedStates } from "./table";

/** Identifies a record, in the parameters of the API. */
export type RecordAddress = Record<"topic" | "partition" | "offset", string>;

export function RecordDialog({ address, formats }: { address: RecordAddress; formats: Formats }) {
  const record = useApi("records/describe", 0, { ...address, ...formats });
  const { topic, partition, offset } = address;
  return (
    <Dialog title="Record" wide close={() => location.replace(hrefWith({ record: "" }))}>
      <div class="stack">
        <Load resource={record}>{(r) => <RecordDetails record={r} address={address} formats={formats} />}</Load>
        {/* With read_committed, the command would print a later record instead of an aborted one. */}
        <Command
          name="consume"
          args={[topic]}
          flags={{ partition, offset, count: "1", uncommitted: true, ...formatFlags(formats), json: true }}
        />
      </div>
    </Dialog>
  );
}

function RecordDetails({
  record: r,
  address,
  formats,
}: {
  record: RecordView;
  address: RecordAddress;
  formats: Formats;
}) {
  const download = (part: string) => downloadRecord({ ...address, ...formats, part });
  const saving = useAction(() => download("record"));
  const canProduce = useMayChange("produce");
  const uncommitted = uncommittedStates[r.transaction ?? ""];
  const stats: [string, string | number][] = [
    ["Partition", r.partition],
    ["Offset", r.offset],
    [r.append_time ? "Append time (UTC)" : "Create time (UTC)", formatTime(r.timestamp)],
  ];
  if (r.transaction) stats.push(["Transaction", r.transaction], ["Producer ID", r.producer_id]);
  return (
    <>
      {uncommitted && <Notice tone={uncommitted.tone}>{uncommitted.explanation}</Notice>}
      <Stats items={stats} />
      <PayloadView title="Key" subject={address.topic + "-key"} payload={r.key} download={() => download("key")} />
      <PayloadView
        title="Value"
        subject={address.topic + "-value"}
        payload={r.value}
        download={() => download("value")}
      />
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

        {canProduce && <button onClick={() => location.replace(hrefWith({ resend: "1" }))}>Send again</button>}
      </div>
    </>
  );
}

/** Returns the ways to show a payload of some format, the default first. */
function viewsOf(format: string): string[] {
  if (format === "binary") return ["Hex"];
  if (format === "text" || format.startsWith("int")) return ["Text", "Hex"];
  return ["JSON", "Text", "Hex"];
}

function PayloadView({
  title,
  subject,
  payload: p,
  download,
}: {
  title: string;
  subject: string;
  payload: Payload | null;
  download: () => Promise<unknown>;
}) {
  const views = viewsOf(p?.format ?? "");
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
          {p.schema_id !== undefined && (
            <>
              , <a href={href(["schema-ids", String(p.schema_id)], { subject })}>schema {p.schema_id}</a>
            </>
          )}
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
      {p.error && (
        <Notice tone="warning">
          Cannot decode it: <Message text={p.error} />
        </Notice>
      )}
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
