// The live tail.
import { useEffect, useRef, useState } from "preact/hooks";
import { post, type ApiError } from "../../api";
import { Badge, Empty, Load, Notice, Table } from "../../components";
import { formatCount, plural } from "../../format";
import { hrefWith } from "../../route";
import { useDownload } from "./download";
import type { Query } from "./selection";
import { RecordTable, ScanWarnings, UnavailableNotice } from "./table";
import { applyStep, maxRows, rangesOf, type Gap, type TailState } from "./tail-state";

const retryMs = 1000;

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

async function untilVisible(signal: AbortSignal): Promise<void> {
  if (!document.hidden) return;
  await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true, signal }));
}

/**
 * Follows a topic unless paused. Its cursor advances only together with its rows, so neither a failed call nor a pause
 * loses a record. It stops at an error that a retry would not fix.
 */
function useTail(query: Query, paused: boolean) {
  const latest = useRef<TailState>(undefined);
  const wantsSkip = useRef(false);
  const [result, setResult] = useState<{ data?: TailState; error?: ApiError }>({});
  const [restarts, setRestarts] = useState(0);

  async function takeStep(signal: AbortSignal) {
    const started = performance.now();
    const skip = wantsSkip.current;
    const step = await post("records/tail", { ...query, cursor: latest.current?.step.cursor, skip }, signal);
    if (signal.aborted) return;
    if (skip) wantsSkip.current = false;
    latest.current = applyStep(latest.current, step);
    setResult({ data: latest.current });
    // A slow step is followed by a rest of the same length, so that one tail does not occupy a slot.
    const isStuck = step.unavailable.length > 0 && step.records.length === 0;
    const rest = Math.min(performance.now() - started, retryMs);
    await sleep(Math.max(step.interval_ms, isStuck ? retryMs : rest));
    if (Number(step.unread) > 0) return;
    await untilVisible(signal);
    // If the wait fails, the next step reports why, or else this loop has become a poll.
    await post("records/wait", { ...query, cursor: step.cursor }, signal).catch(() => sleep(retryMs));
  }

  async function follow(signal: AbortSignal) {
    while (!signal.aborted) {
      try {
        await untilVisible(signal);
        await takeStep(signal);
      } catch (thrown) {
        if (signal.aborted) return;
        const error = thrown as ApiError;
        setResult({ data: latest.current, error });
        if (isFinal(error)) return;
        await sleep(retryMs);
      }
    }
  }

  useEffect(() => {
    const abort = new AbortController();
    if (!paused) follow(abort.signal);
    return () => abort.abort();
  }, [paused, restarts]);

  const reload = () => setRestarts((n) => n + 1);
  const skip = () => {
    wantsSkip.current = true;
    reload();
  };
  return { ...result, reload, skip };
}

/** A missing topic is not final, because it may be created again. Each retry after a denial would add to the audit log. */
function isFinal(error: ApiError): boolean {
  return [400, 401, 403].includes(error.status);
}

export function Tail({ query }: { query: Query }) {
  const [paused, setPaused] = useState(false);
  const tail = useTail(query, paused);
  const download = useDownload({ ...query, from: "newest", ranges: rangesOf(tail.data?.rows ?? []) });
  const backlog = Number(tail.data?.step.unread ?? 0);

  function status() {
    if (paused) return <Badge>Paused</Badge>;
    if (tail.error && isFinal(tail.error)) return <Badge tone="critical">Stopped</Badge>;
    if (tail.error) return <Badge tone="warning">Reconnecting</Badge>;
    if (backlog > 0) return <Badge tone="warning">{plural(backlog, "record")} behind</Badge>;
    if (tail.data?.step.unavailable.length) return <Badge tone="warning">Partly live</Badge>;
    return <Badge tone="good">Live</Badge>;
  }

  return (
    <Load resource={tail}>
      {(t) => (
        <>
          <div class="actions">
            <button class="small" onClick={() => setPaused(!paused)}>
              {paused ? "Resume" : "Pause"}
            </button>
            {status()}
            {backlog > 0 && !paused && (
              <button class="small push" onClick={tail.skip}>
                Skip to newest
              </button>
            )}
          </div>
          <UnavailableNotice
            unavailable={t.step.unavailable}
            consequence="The tail catches up when a partition returns."
          />
          {t.recreated && (
            <Notice tone="warning">
              The topic was deleted and created again. The tail continues with the new topic.
            </Notice>
          )}
          <ScanWarnings warnings={t.warnings} undecoded={t.undecoded} />
          <Gaps gaps={t.gaps} />
          <RecordTable
            records={t.rows}
            empty={<Empty title={query.search || query.filter ? "Waiting for a match" : "Waiting for records"} />}
          />
          {download.notices}
          {t.rows.length > 0 && <div class="actions">{download.buttons}</div>}
        </>
      )}
    </Load>
  );
}

/** For each reason of a gap: how it reads after a count, and whether the log may still have the records. */
const gapReasons: Record<string, { text: string; readable: boolean }> = {
  dropped: { text: "dropped from this list", readable: true },
  skipped: { text: "skipped at your request", readable: true },
  unavailable: { text: "written before the partition became available", readable: true },
  deleted: { text: "deleted before being read", readable: false },
  compacted: { text: "compacted before being read", readable: false },
  unreadable: { text: "in unreadable batches", readable: false },
  truncated: { text: "lost when the log was truncated", readable: false },
};

/** Says how many records the tail does not show, and where they are. */
function Gaps({ gaps }: { gaps: Gap[] }) {
  if (gaps.length === 0) return null;
  const totals = [...Map.groupBy(gaps, (gap) => gap.reason)].map(([reason, some]) => {
    const count = some.reduce((sum, gap) => sum + Number(gap.count), 0);
    return `${plural(count, "record")} ${gapReasons[reason].text}`;
  });
  const isLoss = gaps.some((gap) => !gapReasons[gap.reason].readable);
  const offsets = (gap: Gap) => {
    const text = `${gap.from}–${BigInt(gap.to) - 1n}`;
    const link = hrefWith({ from: "offset", at: gap.from, partition: gap.partition });
    return gapReasons[gap.reason].readable ? <a href={link}>{text}</a> : text;
  };
  return (
    <details class="gaps">
      <summary class={isLoss ? "warning" : "info"}>Not shown: {totals.join("; ")}</summary>
      <Table
        label="Records not shown"
        rows={gaps}
        pageRows={10}
        columns={[
          { title: "Partition", kind: "number", cell: (gap) => gap.partition },
          { title: "Offsets", cell: offsets },
          { title: "Records", kind: "fill", cell: (gap) => `${formatCount(gap.count)} ${gapReasons[gap.reason].text}` },
        ]}
      />
      <small>
        The list keeps the newest {formatCount(maxRows)} rows. Counts of unread offsets include transaction markers.
      </small>
    </details>
  );
}
