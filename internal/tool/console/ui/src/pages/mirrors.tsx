import { createContext } from "preact";
import { useContext } from "preact/hooks";
import { useApi } from "../api";
import type { Int64, Mirror, MirrorTopic } from "../types";
import {
  Badge,
  Card,
  Command,
  Empty,
  Load,
  Message,
  Name,
  Notice,
  Page,
  Stats,
  Table,
  TopicLink,
  type Tone,
} from "../components";
import { escapeText, formatBytes, formatCount, formatDuration } from "../format";
import { href } from "../route";

/** The mirrors that the frame last received. It is empty if the user may not describe them. */
export const MirrorsContext = createContext<Mirror[]>([]);

const tones: Record<string, Tone> = { mirroring: "good", promoted: "info", failed: "critical" };

function State({ state }: { state: string }) {
  return <Badge tone={tones[state] ?? "warning"}>{state}</Badge>;
}

/** Formats a figure, which is negative if it is unknown, and has no meaning after the promotion. */
function formatFigure(of: Mirror | MirrorTopic, n: Int64, format: (n: Int64) => string): string {
  return of.state === "promoted" || Number(n) < 0 ? "–" : format(n);
}

function formatMillis(ms: Int64): string {
  return formatDuration(Number(ms) / 1000);
}

export function Mirrors() {
  const list = useApi("mirrors", 3000);
  return (
    <Page title="Mirrors">
      <Load resource={list}>
        {(mirrors) =>
          mirrors.length > 0 ? (
            mirrors.map((m) => <MirrorCard key={m.name} mirror={m} />)
          ) : (
            <Card>
              <Empty title="No mirrors">A mirror copies another cluster with identical offsets.</Empty>
            </Card>
          )
        }
      </Load>
    </Page>
  );
}

function MirrorCard({ mirror: m }: { mirror: Mirror }) {
  return (
    <Card title={escapeText(m.name)} actions={<State state={m.state} />}>
      <p class="muted">
        From <Name text={m.bootstrap.join(", ") || m.source_config} />
      </p>
      {m.problems.map((problem) => (
        <Notice tone="warning">
          <Message text={problem} />
        </Notice>
      ))}
      <Stats
        items={[
          ["Copied", formatFigure(m, m.percent, (n) => `${n}%`)],
          ["Rate", formatFigure(m, m.bytes_per_second, (n) => `${formatBytes(n)}/s`)],
          ["ETA", formatFigure(m, m.eta_ms, formatMillis)],
          ["Lag in records", formatFigure(m, m.lag_records, formatCount)],
          ["Time lag", formatFigure(m, m.lag_ms, formatMillis)],
        ]}
      />
      <Table
        label={`Topics of ${escapeText(m.name)}`}
        stacked
        rows={m.topics}
        id={(t) => t.name}
        empty={<Empty title="No topics yet" />}
        columns={[
          { title: "Topic", sort: (t) => t.name, cell: (t) => <TopicLink topic={t.name} /> },
          { title: "State", sort: (t) => t.state, cell: (t) => <State state={t.state} /> },
          { title: "Partitions", kind: "number", cell: (t) => formatCount(t.partition_count) },
          {
            title: "Lag",
            kind: "number",
            sort: (t) => Number(t.lag_records),
            cell: (t) => formatFigure(t, t.lag_records, formatCount),
          },
          {
            title: "Time lag",
            kind: "number",
            sort: (t) => Number(t.lag_ms),
            cell: (t) => formatFigure(t, t.lag_ms, formatMillis),
          },
          m.topics.some((t) => t.problems.length > 0) && {
            title: "Problems",
            wide: true,
            cell: (t) =>
              t.problems.map((problem) => (
                <div>
                  <Name text={problem} />
                </div>
              )),
          },
        ]}
      />
      <Command name="mirror status" args={[m.name]} />
    </Card>
  );
}

/** Explains why a mirrored topic rejects writes. It shows nothing for another topic. */
export function MirroredNotice({ topic }: { topic: string }) {
  const mirror = useContext(MirrorsContext).find((m) =>
    m.topics.some((t) => t.name === topic && t.state !== "promoted"),
  );
  if (!mirror) return null;
  return (
    <Notice>
      This topic belongs to the mirror{" "}
      <a href={href(["mirrors"])}>
        <Name text={mirror.name} />
      </a>
      , and is read-only until it is promoted.
    </Notice>
  );
}
