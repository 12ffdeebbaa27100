// The list of records, and the notices that pages and the live tail share.
import type { ComponentChildren } from "preact";
import { Badge, Message, Notice, Table, type Tone } from "../../components";
import { escapeText, formatBytes, formatCount, formatHex, formatTime, plural } from "../../format";
import { followInPlace, hrefWith } from "../../route";
import type { Int64, Payload, RecordView, UnavailablePartitions } from "../../types";

export function Preview({ payload: p }: { payload: Payload | null }) {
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

/** The states of a transaction in which read_committed consumers do not receive its records. */
export const uncommittedStates: Record<string, { label: string; tone: Tone; explanation: string }> = {
  aborted: {
    label: "aborted",
    tone: "critical",
    explanation: "Its transaction was aborted. Consumers with read_committed never receive this record.",
  },
  open: {
    label: "open txn",
    tone: "warning",
    explanation: "Its transaction is open. Consumers with read_committed receive this record only if it commits.",
  },
  unknown: {
    label: "unknown txn",
    tone: "warning",
    explanation: "The end of its transaction was not found nearby. It may be open, committed or aborted.",
  },
};

function ValueCell({ record, link }: { record: RecordView; link: string }) {
  const state = uncommittedStates[record.transaction ?? ""];
  return (
    <span class={record.transaction === "aborted" ? "open aborted" : "open"} onClick={() => location.replace(link)}>
      {state && <Badge tone={state.tone}>{state.label}</Badge>}
      <Preview payload={record.value} />
    </span>
  );
}

export function RecordTable({ records, empty }: { records: RecordView[]; empty: ComponentChildren }) {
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
              <a
                href={hrefWith({ record: id(r) })}
                onClick={followInPlace}
                aria-label={`Open offset ${r.offset} of partition ${r.partition}`}
              >
                {r.offset}
              </a>
            ),
          },
          { title: "Time (UTC)", cell: (r) => formatTime(r.timestamp) },
          { title: "Key", cell: (r) => <Preview payload={r.key} /> },
          {
            title: "Value",
            kind: "fill",
            cell: (r) => <ValueCell record={r} link={hrefWith({ record: id(r) })} />,
          },
          { title: "Size", kind: "number", cell: (r) => formatBytes((r.key?.size ?? 0) + (r.value?.size ?? 0)) },
        ]}
      />
    </div>
  );
}

/** Formats ascending IDs with ranges, such as "0–3, 7". */
function formatRanges(ids: number[]): string {
  const ranges: [first: number, last: number][] = [];
  for (const id of ids) {
    const previous = ranges.at(-1);
    if (previous?.[1] === id - 1) previous[1] = id;
    else ranges.push([id, id]);
  }
  const texts = ranges.map(([first, last]) => (first === last ? String(first) : `${first}–${last}`));
  const shown = 20;
  return texts.slice(0, shown).join(", ") + (texts.length > shown ? `, … (${formatCount(ids.length)} in all)` : "");
}

/** Names the partitions that a list lacks. */
export function UnavailableNotice(props: {
  unavailable: UnavailablePartitions[];
  consequence: string;
  retry?(): void;
}) {
  if (props.unavailable.length === 0) return null;
  const describe = ({ partitions, reason }: UnavailablePartitions) => {
    const subject =
      partitions.length === 1 ? `Partition ${partitions[0]} is` : `Partitions ${formatRanges(partitions)} are`;
    return `${subject} unavailable (${escapeText(reason)}).`;
  };
  return (
    <Notice tone="warning">
      <span>{[...props.unavailable.map(describe), props.consequence].join(" ")}</span>
      {props.retry && <button onClick={props.retry}>Retry</button>}
    </Notice>
  );
}

/** Reports the records that a scan could not examine properly. */
export function ScanWarnings({ warnings, undecoded }: { warnings: string[]; undecoded: Int64 }) {
  return (
    <>
      {warnings.map((text) => (
        <Notice tone="warning">
          <Message text={text} />
        </Notice>
      ))}
      {Number(undecoded) > 0 && (
        <Notice tone="warning">
          {plural(undecoded, "record")} could not be decoded, so the search and the filter may have missed matches.
        </Notice>
      )}
    </>
  );
}
