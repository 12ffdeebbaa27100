import { useApi } from "../api";
import { Badge, Card, Command, Name, Notice, Stats, Table, type Tone } from "../components";
import { escapeText, formatBytes, formatCount, formatDuration } from "../format";

const tones: Record<string, Tone> = { ok: "good", failing: "critical", failed: "critical" };

function State({ state }: { state: string }) {
  return <Badge tone={tones[state] ?? "info"}>{state}</Badge>;
}

/** Shows the online backup and the restores in progress, or nothing if there are none or the user may not see them. */
export function Backup() {
  const { data: b, error } = useApi("backup", 5000);
  if (!b || (b.state === "off" && b.restores.length === 0)) return null;
  const problems = [b.problem ?? "", ...b.restores.flatMap((r) => r.problems ?? [])].filter(Boolean);
  return (
    <Card title="Backup" actions={<State state={error ? "unknown" : b.state} />}>
      {b.url && (
        <p class="muted">
          To <Name text={b.url} />
        </p>
      )}
      {problems.slice(0, 5).map((problem) => (
        <Notice tone="warning">{escapeText(problem)}</Notice>
      ))}
      {b.state !== "off" && Number(b.checkpoint) > 0 && (
        <Stats
          items={[
            ["Age", error ? "unknown" : formatDuration(Number(b.age_ms) / 1000)],
            ["Topics", formatCount(b.topic_count)],
            ["Late topics", formatCount(b.late_topic_count)],
            ["Size", formatBytes(b.size)],
            ["Requests per month", `about ${formatCount(b.requests_per_month)}`],
          ]}
        />
      )}
      {b.restores.length > 0 && (
        <Table
          label="Restores"
          stacked
          rows={b.restores}
          id={(r) => r.topic}
          columns={[
            { title: "Topic", cell: (r) => <Name text={r.topic} /> },
            { title: "State", cell: (r) => <State state={r.state} /> },
            {
              title: "Offsets",
              kind: "number",
              cell: (r) => `${formatCount(r.restored_offsets)} of ${formatCount(r.offsets)}`,
            },
            { title: "Size", kind: "number", cell: (r) => formatBytes(r.size) },
          ]}
        />
      )}
      <Command name="backup status" />
    </Card>
  );
}
