// What the browser remembers of a live tail. Each record that the tail has reached is either a row or part of a gap.
import type { Int64, RecordsGap, RecordsMarker, RecordView, TailStep } from "../../types";

/** The number of rows that a tail keeps. */
export const maxRows = 1000;
const maxWarnings = 5;

/** The server's reasons for a gap, and "dropped" for the rows that the browser has discarded. */
export type Gap = RecordsGap;

export interface TailState {
  /** The latest step, which has the cursor and the backlog. */
  step: TailStep;
  /** Newest first. */
  rows: RecordView[];
  /** At most one for each partition and reason. */
  gaps: Gap[];
  warnings: string[];
  undecoded: number;
  recreated: boolean;
}

// Offsets may exceed the integers that a number holds exactly.
const isBelow = (a: Int64, b: Int64) => BigInt(a) < BigInt(b);

/** Returns the state after a step. old is undefined for the first. */
export function applyStep(old: TailState | undefined, step: TailStep): TailState {
  const earlier = step.recreated ? undefined : old;
  const surviving = removeTruncated(earlier?.rows ?? [], step.gaps);
  const rows = [...step.records.toReversed(), ...resolveTransactions(surviving, step)];
  // Rows from before a skip would hide that they are not adjacent to the next ones.
  const kept = step.gaps.some((gap) => gap.reason === "skipped") ? 0 : maxRows;
  return {
    step,
    rows: rows.slice(0, kept),
    gaps: mergeGaps([...(earlier?.gaps ?? []), ...step.gaps, ...rows.slice(kept).map(toDroppedGap)]),
    warnings: [...new Set([...(earlier?.warnings ?? []), ...step.warnings])].slice(-maxWarnings),
    undecoded: (earlier?.undecoded ?? 0) + Number(step.undecoded),
    recreated: step.recreated || !!old?.recreated,
  };
}

/** Removes the rows that the log has lost, whose offsets now belong to other records. */
function removeTruncated(rows: RecordView[], gaps: Gap[]): RecordView[] {
  const truncatedAt = new Map(gaps.filter((gap) => gap.reason === "truncated").map((gap) => [gap.partition, gap.from]));
  return rows.filter((row) => {
    const end = truncatedAt.get(row.partition);
    return end === undefined || isBelow(row.offset, end);
  });
}

/** Gives the rows of undecided transactions the outcomes of a step's markers. */
function resolveTransactions(rows: RecordView[], step: TailStep): RecordView[] {
  const producerOf = (of: RecordView | RecordsMarker) => `${of.partition}:${of.producer_id}`;
  const markers = new Map(step.markers.map((marker) => [producerOf(marker), marker]));
  // A row's own marker may have been in a gap, and a later marker belongs to another transaction.
  const interrupted = new Set(step.gaps.filter((gap) => gap.reason !== "compacted").map((gap) => gap.partition));
  return rows.map((row) => {
    if (row.transaction !== "open" && row.transaction !== "unknown") return row;
    if (interrupted.has(row.partition)) return { ...row, transaction: "unknown", producer_id: -1 };
    const marker = markers.get(producerOf(row));
    return marker && isBelow(row.offset, marker.offset) ? { ...row, transaction: marker.outcome } : row;
  });
}

function toDroppedGap({ partition, offset }: RecordView): Gap {
  return { partition, reason: "dropped", from: offset, to: String(BigInt(offset) + 1n), count: 1 };
}

function mergeGaps(gaps: Gap[]): Gap[] {
  const merged = new Map<string, Gap>();
  for (const gap of gaps) {
    const key = `${gap.partition}:${gap.reason}`;
    const other = merged.get(key) ?? { ...gap, count: 0 };
    merged.set(key, {
      ...gap,
      from: isBelow(gap.from, other.from) ? gap.from : other.from,
      to: isBelow(gap.to, other.to) ? other.to : gap.to,
      count: Number(gap.count) + Number(other.count),
    });
  }
  return [...merged.values()].sort((a, b) => a.partition - b.partition);
}

/** Returns the offsets that rows span in each partition, for a download. */
export function rangesOf(rows: RecordView[]): { partition: number; first: string; last: string }[] {
  return [...Map.groupBy(rows, (row) => row.partition)].map(([partition, newestFirst]) => ({
    partition,
    first: String(newestFirst.at(-1)!.offset),
    last: String(newestFirst[0].offset),
  }));
}
