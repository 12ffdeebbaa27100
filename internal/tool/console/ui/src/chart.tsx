import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { useApi, type Resource } from "./api";
import { Card, Load } from "./components";
import { formatBytes, formatCompact, formatCount } from "./format";
import type { History, Series } from "./types";

const height = 170;

/** What a history describes. Without a field, it is the whole cluster. */
export interface Subject {
  broker?: number | string;
  topic?: string;
  group?: string;
}

/** How the values of a chart are written. */
interface Unit {
  /** The least extent of the axis, so that an idle chart has sensible labels. */
  minRange: number;
  formatTick(value: number): string;
  formatValue(value: number): string;
}

const formatRate = (n: number) => (n < 10 ? String(Number(n.toPrecision(2))) : formatCount(Math.round(n)));
const formatLatency = (s: number) => (s < 1 ? `${Number((s * 1000).toPrecision(2))} ms` : `${s.toFixed(1)} s`);

const units = {
  bytes: {
    minRange: 1000,
    formatTick: (n) => formatBytes(n).replace(".0", ""),
    formatValue: (n) => `${formatBytes(n)}/s`,
  },
  rate: { minRange: 4, formatTick: formatCompact, formatValue: (n) => `${formatRate(n)} records/s` },
  records: { minRange: 4, formatTick: formatCompact, formatValue: (n) => `${formatCount(Math.round(n))} records` },
  seconds: { minRange: 0.001, formatTick: formatLatency, formatValue: formatLatency },
} satisfies Record<string, Unit>;

type SeriesName = { [K in keyof History]: History[K] extends Series ? K : never }[keyof History];

const charts = {
  bytes: { title: "Bytes per second", unit: units.bytes, lines: { In: "bytes_in", Out: "bytes_out" } },
  records: { title: "Throughput", unit: units.rate, lines: { Produced: "records_in" } },
  produce: { title: "Produce latency", unit: units.seconds, lines: { p50: "produce_p50", p99: "produce_p99" } },
  fetch: { title: "Fetch latency", unit: units.seconds, lines: { p50: "fetch_p50", p99: "fetch_p99" } },
  lag: { title: "Consumer lag", unit: units.records, lines: { Lag: "lag" } },
} satisfies Record<string, { title: string; unit: Unit; lines: Record<string, SeriesName> }>;

type ChartKind = keyof typeof charts;

/** Polls the last hour of a subject. */
export function useHistory({ broker, topic, group }: Subject): Resource<History> {
  return useApi("history", 7500, { broker: String(broker ?? ""), topic: topic ?? "", group: group ?? "" });
}

/** Reports whether the brokers keep no history, as with Apache Kafka, or the user may not see it. */
export function lacksHistory(history: Resource<History>): boolean {
  return history.data ? !history.data.supported : history.error !== undefined;
}

/**
 * Shows a card for each chart of a subject: `<HistoryCharts topic={name} />`, or likewise with a broker or a group. If
 * there is no history, it shows fallback.
 */
export function HistoryCharts({ fallback, ...subject }: Subject & { fallback?: ComponentChildren }) {
  const history = useHistory(subject);
  if (lacksHistory(history)) return <>{fallback}</>;
  let kinds: ChartKind[] = ["records", "lag", "bytes", "produce", "fetch"];
  if (subject.topic) kinds = ["records", "bytes"];
  if (subject.group) kinds = ["lag"];
  return (
    <>
      <div class="columns">
        {kinds.map((kind) => (
          <HistoryCard key={kind} kind={kind} history={history} />
        ))}
      </div>
      <HistoryGaps history={history} />
    </>
  );
}

/** Shows one chart of a history, and children below it. */
export function HistoryCard({
  kind,
  history,
  children,
}: {
  kind: ChartKind;
  history: Resource<History>;
  children?: ComponentChildren;
}) {
  const { title, unit, lines } = charts[kind];
  return (
    <Card title={title}>
      <Load resource={history}>
        {(h) => (
          <>
            <Plot
              title={title}
              unit={unit}
              times={h.times.map((ms) => Number(ms) / 1000)}
              lines={Object.entries(lines).map(([label, name]) => ({ label, ...h[name as SeriesName] }))}
            />
            {children}
          </>
        )}
      </Load>
    </Card>
  );
}

/** Names the brokers that are missing from the charts. */
export function HistoryGaps({ history }: { history: Resource<History> }) {
  const h = history.data;
  if (!h) return null;
  const notes = h.gaps.map((gap) => {
    const since = Number(gap.until) > 0 ? ` (${formatClock(Number(gap.until) / 1000)} UTC)` : "";
    return `Broker ${gap.broker} ${gap.reason}${since}.`;
  });
  if (h.times.length === 0 && notes.length === 0)
    notes.push("There are no samples yet. Brokers take one every 15 seconds.");
  else if (h.times.length > 0 && (notes.length > 0 || h.lag.partial.includes(true)))
    notes.push("A dashed line lacks a broker or a partition, so the true value may be higher.");
  return notes.length > 0 ? <p class="muted">{notes.join(" ")}</p> : null;
}

const liveSeconds = 300;

/** Charts a value that the browser samples, for lack of a history. It adds value whenever sample is a new object. */
export function LiveChart({ kind, sample, value }: { kind: "records" | "lag"; sample: unknown; value: number | null }) {
  const [points, setPoints] = useState<{ time: number; value: number | null }[]>([]);
  useEffect(() => {
    const time = Date.now() / 1000;
    if (sample) setPoints((old) => [...old.filter((p) => p.time > time - liveSeconds), { time, value }]);
  }, [sample]);
  const { title, unit, lines } = charts[kind];
  const line = { label: Object.keys(lines)[0], values: points.map((p) => p.value), partial: [] };
  return (
    <Plot title={`${title} since this page was opened`} unit={unit} times={points.map((p) => p.time)} lines={[line]} />
  );
}

type Line = Series & { label: string };

function formatClock(time: number, withSeconds = true): string {
  return new Date(time * 1000).toISOString().slice(11, withSeconds ? 19 : 16);
}

/** Splits a line into its complete values and its lower bounds, which include their neighbors so that the two connect. */
function splitLine({ values, partial }: Line, length: number): (number | null)[][] {
  const select = (isSelected: (i: number) => boolean) =>
    Array.from({ length }, (_, i) => (isSelected(i) ? (values[i] ?? null) : null));
  return [select((i) => !partial[i]), select((i) => partial[i - 1] || partial[i] || partial[i + 1])];
}

/** A chart of one or two lines. Its legend shows the values under the pointer, and otherwise the newest ones. */
function Plot({ title, unit, times, lines }: { title: string; unit: Unit; times: number[]; lines: Line[] }) {
  const ref = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const [pointed, setPointed] = useState<number | null>(null);
  useLayoutEffect(() => {
    const element = ref.current!;
    // A canvas cannot use CSS variables. The style sheet maps them to these properties, and each redraw reads them.
    const color = (property: string) => () => getComputedStyle(element).getPropertyValue(property);
    const axis: uPlot.Axis = {
      stroke: color("color"),
      grid: { stroke: color("border-top-color"), width: 1 },
      ticks: { show: false },
    };
    const strokes = [color("caret-color"), color("text-decoration-color")];
    const chart = new uPlot(
      {
        width: element.clientWidth,
        height,
        padding: [8, 34, 0, 0], // for the last label of the time axis
        legend: { show: false },
        cursor: { drag: { x: false }, y: false, points: { show: false } },
        hooks: { setCursor: [({ cursor }) => setPointed(cursor.idx ?? null)] },
        scales: {
          x: {
            range: ({ data: [times] }) => {
              const last = times[times.length - 1] ?? Date.now() / 1000;
              return [Math.min(times[0] ?? last, last - 60), last];
            },
          },
          y: { range: (_, __, max) => [0, Math.max(max * 1.15, unit.minRange)] },
        },
        axes: [
          {
            ...axis,
            size: 30,
            gap: 10,
            space: 80,
            grid: { show: false },
            values: (_, ticks, __, ___, step) => ticks.map((time) => formatClock(time, step < 60)),
          },
          { ...axis, size: 58, values: (_, ticks) => ticks.map(unit.formatTick) },
        ],
        series: [
          {},
          ...lines.flatMap((_, i): uPlot.Series[] => [
            {
              stroke: strokes[i],
              fill: lines.length === 1 ? color("outline-color") : undefined,
              width: 2,
              points: isolatedPoints(strokes[i]),
            },
            { stroke: strokes[i], width: 1.5, dash: [5, 5], points: isolatedPoints(strokes[i]) },
          ]),
        ],
      },
      [[], ...lines.flatMap(() => [[], []])],
      element,
    );
    const resize = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height }));
    resize.observe(element);
    plot.current = chart;
    return () => {
      resize.disconnect();
      chart.destroy();
    };
  }, []);
  useEffect(
    () => plot.current!.setData([times, ...lines.flatMap((line) => splitLine(line, times.length))]),
    [times.at(-1), JSON.stringify(lines)],
  );
  const at = pointed !== null && pointed < times.length ? pointed : times.length - 1;
  return (
    <div>
      <div class="legend">
        {lines.map(({ label, values, partial }) => (
          <span class="line">
            {label}{" "}
            <strong>{values[at] == null ? "–" : (partial[at] ? "≥ " : "") + unit.formatValue(values[at])}</strong>
          </span>
        ))}
        {at >= 0 && <span class="muted time">{formatClock(times[at])} UTC</span>}
      </div>
      <div ref={ref} class="chart" role="img" aria-label={`Chart: ${title}`} />
    </div>
  );
}

/** Draws a point for each value between two gaps, which has no line. */
function isolatedPoints(fill: () => string): uPlot.Series.Points {
  return { show: false, size: 4, fill, filter: (chart, series) => findIsolated(chart.data[series]) };
}

/** Returns the indexes of the values whose neighbors are both missing. */
function findIsolated(values: ArrayLike<number | null | undefined>): number[] {
  return Array.from(values, (_, i) => i).filter(
    (i) => values[i] != null && values[i - 1] == null && values[i + 1] == null,
  );
}
