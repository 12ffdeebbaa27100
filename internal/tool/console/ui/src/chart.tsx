import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { formatCompact } from "./format";

const windowSeconds = 300;
const height = 170;

/** A time in Unix seconds and a value, which is null if unknown. */
export type Point = [time: number, value: number | null];

/** Returns the values of the last five minutes. It adds value whenever sample is a new object. */
export function useHistory(sample: unknown, value: number | null): Point[] {
  const [points, setPoints] = useState<Point[]>([]);
  useEffect(() => {
    const now = Date.now() / 1000;
    if (sample) setPoints((old) => [...old.filter(([time]) => time > now - windowSeconds), [now, value]]);
  }, [sample]);
  return points;
}

/** A line chart of recent values. */
export function Chart({ label, points }: { label: string; points: Point[] }) {
  const ref = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  useLayoutEffect(() => {
    const element = ref.current!;
    // A canvas cannot use CSS variables. The style sheet maps them to these properties, and each redraw reads them.
    const color = (property: string) => () => getComputedStyle(element).getPropertyValue(property);
    const axis: uPlot.Axis = {
      stroke: color("color"),
      grid: { stroke: color("border-top-color"), width: 1 },
      ticks: { show: false },
    };
    const formatClock = (time: number) => new Date(time * 1000).toISOString().slice(11, 19);
    const chart = new uPlot(
      {
        width: element.clientWidth,
        height,
        cursor: { drag: { x: false }, y: false },
        scales: {
          x: {
            range: ({ data: [times] }) => {
              const last = times[times.length - 1] ?? Date.now() / 1000;
              return [Math.min(times[0] ?? last, last - 60), last];
            },
          },
          y: { range: (_, __, max) => [0, Math.max(max * 1.15, 4)] },
        },
        axes: [
          { ...axis, size: 28, space: 90, grid: { show: false }, values: (_, ticks) => ticks.map(formatClock) },
          { ...axis, size: 46, values: (_, ticks) => ticks.map(formatCompact) },
        ],
        series: [
          { label: "UTC", value: (_, time) => (time == null ? "–" : formatClock(time)) },
          {
            label,
            stroke: color("caret-color"),
            fill: color("outline-color"),
            width: 2,
            value: (_, value) => (value == null ? "–" : Math.round(value).toLocaleString("en-US")),
          },
        ],
      },
      [[], []],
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
  useEffect(() => plot.current!.setData([points.map((p) => p[0]), points.map((p) => p[1])]), [points]);
  return <div ref={ref} class="chart" role="img" aria-label={`Chart of ${label} since this page was opened`} />;
}
