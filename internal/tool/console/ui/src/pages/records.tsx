// The records tab of a topic. Its parts are in the directory records.
import { useContext, useState } from "preact/hooks";
import { post, usePoll } from "../api";
import { Card, Empty, Load, Notice, SessionContext } from "../components";
import { plural } from "../format";
import { href, hrefWith, useRoute } from "../route";
import type { UnavailablePartitions } from "../types";
import { RecordDialog } from "./records/dialog";
import { useDownload } from "./records/download";
import { SendAgain } from "./records/produce";
import {
  parseSelection,
  SelectionCommand,
  SelectionForm,
  toQuery,
  toStart,
  type Query,
  type Selection,
} from "./records/selection";
import { RecordTable, ScanWarnings, UnavailableNotice } from "./records/table";
import { Tail } from "./records/tail";

export { Produce } from "./records/produce";

/** version changes when the records should be read again. */
export function Records({ topic, version }: { topic: string; version: number }) {
  const { params } = useRoute();
  const selection = parseSelection(params, useContext(SessionContext).read_committed);
  const isLive = selection.from === "live";
  const [submissions, setSubmissions] = useState(0);
  const key = JSON.stringify([selection, !isLive && version, submissions]);
  const readAgain = () => setSubmissions(submissions + 1);
  const submit = (s: Selection) => {
    if (JSON.stringify(s) === JSON.stringify(selection)) readAgain();
    else location.assign(href(["topics", topic, "records"], s));
  };
  const closeSendAgain = () => {
    location.replace(hrefWith({ record: "", resend: "" }));
    if (selection.from === "") readAgain(); // the copy is among the newest records
  };
  const record = params.get("record") ?? "";
  const [partition, offset] = record.split(":");
  const address = { topic, partition, offset };
  const formats = { key_format: selection.key_format, value_format: selection.value_format };
  const query = toQuery(topic, selection);
  return (
    <Card>
      <SelectionForm selection={selection} submit={submit} />
      {isLive ? (
        <Tail key={key} query={query} />
      ) : (
        <Pages key={key} query={{ ...query, ...toStart(selection) }} restart={readAgain} />
      )}
      <SelectionCommand topic={topic} selection={selection} />
      {offset && params.has("resend") && <SendAgain key={"resend" + record} address={address} close={closeSendAgain} />}
      {offset && !params.has("resend") && <RecordDialog key={record} address={address} formats={formats} />}
    </Card>
  );
}

/** Returns the partitions of both lists, each once. */
function mergeUnavailable(first: UnavailablePartitions[], second: UnavailablePartitions[]): UnavailablePartitions[] {
  const named = new Set(first.flatMap((group) => group.partitions));
  const others = second.map((group) => ({ ...group, partitions: group.partitions.filter((id) => !named.has(id)) }));
  return [...first, ...others.filter((group) => group.partitions.length > 0)];
}

function Pages({ query, restart }: { query: Query & ReturnType<typeof toStart>; restart(): void }) {
  // The cursor of each page up to the current one.
  const [cursors, setCursors] = useState([""]);
  // No later page covers the partitions that were unavailable for the first.
  const [omitted, setOmitted] = useState<UnavailablePartitions[]>([]);
  const next = cursors.at(-1)!;
  const isFirst = cursors.length === 1;
  const page = usePoll(cursors.length + next, 0, (signal) => post("records/read", { ...query, next }, signal));
  const download = useDownload({ ...query, next });
  function showNext() {
    if (isFirst) setOmitted(page.data!.unavailable);
    setCursors([...cursors, page.data!.next]);
  }
  return (
    <Load resource={page}>
      {(p) => (
        <>
          <UnavailableNotice
            unavailable={mergeUnavailable(p.unavailable, isFirst ? [] : omitted)}
            consequence="The list is incomplete."
            retry={restart}
          />
          <ScanWarnings warnings={p.warnings} undecoded={p.undecoded} />
          {p.limit_reached && (
            <Notice>
              The scan reached its limit after {plural(p.scanned, "record")}. Up to {plural(p.unread, "record")} remain
              for the next pages.
            </Notice>
          )}
          <RecordTable
            records={p.records}
            empty={
              query.search || query.filter ? (
                <Empty title="No record matches">{plural(p.scanned, "record")} searched.</Empty>
              ) : (
                <Empty title={p.unavailable.length > 0 ? "No records could be read" : "No records here"}>
                  {query.committed &&
                    "Read committed hides aborted records, and all records from the start of an open transaction on."}
                </Empty>
              )
            }
          />
          {download.notices}
          {(p.records.length > 0 || p.next || !isFirst) && (
            <div class="actions">
              {download.buttons}
              <div class="pager push">
                <span>Page {cursors.length}</span>
                <button disabled={isFirst} onClick={() => setCursors(cursors.slice(0, -1))}>
                  Previous
                </button>
                <button disabled={!p.next} onClick={showNext}>
                  Next
                </button>
              </div>
            </div>
          )}
        </>
      )}
    </Load>
  );
}
