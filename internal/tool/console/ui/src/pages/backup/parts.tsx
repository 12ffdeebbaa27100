// The parts that the Backup page and the dialog of a restore share.
import type { ComponentChildren } from "preact";
import { Badge, Message, Name, Notice, Table, type Tone } from "../../components";
import { formatBytes, formatCount, formatTime } from "../../format";
import type { DeletedTopic, RestoredTopic, RestoreStatus } from "../../types";

const tones: Record<string, Tone> = {
  ok: "good",
  restored: "good",
  retrying: "warning",
  unknown: "warning",
  failing: "critical",
  failed: "critical",
  canceled: "critical",
};

/** Shows the state of the backup, or of one topic's restore. */
export function State({ state }: { state: string }) {
  return <Badge tone={tones[state] ?? "info"}>{state}</Badge>;
}

/** Shows the time before which the backup has all records of a topic. */
export function CompleteTime({ topic }: { topic: DeletedTopic | RestoredTopic }) {
  return (
    <>
      {Number(topic.complete_ms) > 0 ? formatTime(topic.complete_ms) : "Never complete"}{" "}
      {topic.inexact ? (
        <Badge tone="warning">inexact</Badge>
      ) : (
        topic.at_deletion && <Badge tone="good">its deletion</Badge>
      )}
    </>
  );
}

const maxProblems = 5;

/** Shows the progress of restores and their first problems, or nothing if there are no restores. */
export function Restores({
  restores,
  action,
}: {
  restores: RestoreStatus[];
  action?(r: RestoreStatus): ComponentChildren;
}) {
  const problems = restores.flatMap((r) => r.problems ?? []);
  return (
    <>
      {problems.slice(0, maxProblems).map((problem) => (
        <Notice tone="warning">
          <Message text={problem} />
        </Notice>
      ))}
      <Table
        label="Restores"
        stacked
        pageRows={10}
        rows={restores}
        id={(r) => r.topic}
        columns={[
          { title: "Topic", sort: (r) => r.topic, cell: (r) => <Name text={r.topic} /> },
          { title: "State", sort: (r) => r.state, cell: (r) => <State state={r.state} /> },
          {
            title: "Offsets",
            kind: "number",
            cell: (r) => `${formatCount(r.restored_offsets)} of ${formatCount(r.offsets)}`,
          },
          { title: "Size", kind: "number", cell: (r) => formatBytes(r.size) },
          action !== undefined && { title: "Actions", kind: "actions", cell: action },
        ]}
      />
    </>
  );
}

/** Shows a titled list of names or of the controller's sentences, or nothing if the list is empty. */
export function Lines({ title, lines = [], tone }: { title: string; lines?: string[]; tone?: Tone }) {
  if (lines.length === 0) return null;
  const list = (
    <div>
      <strong>{title}</strong>
      <ul>
        {lines.map((line) => (
          <li>
            <Message text={line} />
          </li>
        ))}
      </ul>
    </div>
  );
  return tone ? <Notice tone={tone}>{list}</Notice> : list;
}

/** Reports whether a request restores a topic. It does not if the topic exists, or an earlier request has restored it. */
export function isChanged(topic: RestoredTopic): boolean {
  return topic.result !== "skipped" && topic.result !== "unchanged";
}

/** Returns a line for each reason why topics of a restore are inexact, with the names of those topics. */
export function listInexact(topics: RestoredTopic[]): string[] {
  const namesByReason = new Map<string, string[]>();
  for (const { topic, inexact } of topics) {
    if (inexact) namesByReason.set(inexact, [...(namesByReason.get(inexact) ?? []), topic]);
  }
  return Array.from(namesByReason, ([reason, names]) => `${names.join(", ")}: ${reason}`);
}
