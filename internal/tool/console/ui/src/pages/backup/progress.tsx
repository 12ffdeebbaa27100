// The progress and the outcome of a restore that the user has just begun.
import { useEffect, useRef, useState } from "preact/hooks";
import { post, usePoll, type Resource } from "../../api";
import { Command, Load, Name, Notice, TopicLink } from "../../components";
import { formatCount, plural } from "../../format";
import { useAction } from "../../forms";
import type { RestoredTopic, RestorePlan, RestoreStatus } from "../../types";
import { isChanged, Lines, listInexact, Restores } from "./parts";

/** A broker may not know of a new restore yet, so a topic counts as canceled only after the status has lacked it for this long. */
const settleMs = 10_000;
const maxCommands = 5;

/** Polls the state of each topic until all topics are restored. A failed restore continues if its objects return. */
function useRestores(topics: RestoredTopic[], canceled: string[]): Resource<RestoreStatus[]> {
  const [isDone, setDone] = useState(false);
  const lastSeen = useRef(new Map<string, number>()).current;
  const polled = usePoll("progress", isDone ? 0 : 1000, async (signal) => {
    const found = await post("backup/progress", { topics: topics.map((t) => t.topic) }, signal);
    const byTopic = new Map(found.map((r) => [r.topic, r]));
    const now = performance.now();
    const restores = topics.map(({ topic, offsets, size, replaced_id }): RestoreStatus => {
      // The topic that is being replaced may itself be the result of an earlier restore.
      const status = byTopic.get(topic)?.id === replaced_id ? undefined : byTopic.get(topic);
      if (status || !lastSeen.has(topic)) lastSeen.set(topic, now);
      if (!status) {
        const state = now - lastSeen.get(topic)! < settleMs ? "restoring" : "canceled";
        return { topic, id: "", state, offsets, restored_offsets: 0, size, lost_offsets: 0 };
      }
      if (status.state !== "restored") return status;
      // The status of a finished restore has no sizes.
      return { ...status, offsets, size, restored_offsets: String(BigInt(offsets) - BigInt(status.lost_offsets)) };
    });
    setDone(restores.every((r) => r.state === "restored"));
    return restores;
  });
  const data = polled.data?.map((r) => (canceled.includes(r.topic) ? { ...r, state: "canceled", problems: [] } : r));
  return { ...polled, data };
}

function namesIn(restores: RestoreStatus[], ...states: string[]): string[] {
  return restores.filter((r) => states.includes(r.state)).map((r) => r.topic);
}

export function Progress({ plan }: { plan: RestorePlan }) {
  const topics = plan.topics.filter(isChanged);
  const [canceled, setCanceled] = useState<string[]>([]);
  const restores = useRestores(topics, canceled);
  const unfinished = namesIn(restores.data ?? [], "restoring", "failed");
  const restored = new Set(namesIn(restores.data ?? [], "restored"));
  const replaced = topics.find((t) => t.replaced_id && !restored.has(t.topic));
  const ref = useRef<HTMLDivElement>(null);
  const cancel = useAction(async () => setCanceled((await post("backup/cancel", { topics: unfinished })).topics));
  useEffect(() => ref.current!.focus(), [canceled]); // The button that had the focus is gone.
  return (
    <div class="stack outcome" ref={ref} tabIndex={-1}>
      <Load resource={restores}>
        {(rows) =>
          rows.some((r) => r.state === "restoring") ? (
            <>
              <Notice>
                The restore is running, and continues if you close this dialog. Clients do not see the restored records
                of a topic until that topic is complete.
              </Notice>
              <Restores restores={rows} />
            </>
          ) : (
            <Outcome plan={plan} restores={rows} />
          )
        }
      </Load>
      {replaced && (unfinished.length > 0 || canceled.includes(replaced.topic)) && (
        <p>
          The existing topic <Name text={replaced.topic} />{" "}
          {unfinished.length > 0
            ? "keeps its records and stays in use, unless the restore completes."
            : "was not replaced."}
        </p>
      )}
      {unfinished.length + restored.size > 0 && (
        <Lines
          title="Delete the local state (state.dir) of these Kafka Streams applications before you start them"
          tone="warning"
          lines={plan.streams_applications}
        />
      )}
      <Retention topics={topics.filter((t) => restored.has(t.topic))} />
      {unfinished.length > 0 && (
        <>
          {cancel.error}
          <div class="actions end">
            <button type="button" aria-busy={cancel.busy} onClick={cancel.start}>
              Cancel the restore
            </button>
          </div>
        </>
      )}
    </div>
  );
}

function Outcome({ plan, restores }: { plan: RestorePlan; restores: RestoreStatus[] }) {
  const restored = namesIn(restores, "restored");
  const failed = namesIn(restores, "failed");
  const canceled = namesIn(restores, "canceled");
  const shortcomings = [
    ...restores
      .filter((r) => Number(r.lost_offsets) > 0)
      .map((r) => `${r.topic} lacks ${formatCount(r.lost_offsets)} of ${plural(r.offsets, "offset")}`),
    ...listInexact(plan.topics.filter((t) => restored.includes(t.topic))),
  ];
  return (
    <>
      {failed.length + canceled.length + shortcomings.length === 0 && (
        <Notice tone="good">The restore is complete.</Notice>
      )}
      <Lines title="The restore has failed for these topics" tone="critical" lines={failed} />
      <Lines title="These topics were canceled or deleted during the restore" tone="critical" lines={canceled} />
      <Lines title="The restore is incomplete or inexact" tone="warning" lines={shortcomings} />
      <Restores restores={restores} />
      {failed.length > 0 && (
        <>
          <p>
            A failed topic stays hidden from clients. If you put its objects back into the bucket, the restore
            continues. To do without the lost records, run the restore on the command line with{" "}
            <code>--accept-loss</code>. To try an earlier checkpoint, first cancel this restore, with the button or with
            this command:
          </p>
          <Command name="backup restore" flags={{ cancel: true, topic: failed }} />
        </>
      )}
      {restored.length > 0 && (
        <p>
          {restored.length === 1 ? <TopicLink topic={restored[0]} /> : plural(restored.length, "topic")} can be used
          now. Clients must discard any offsets or local state that they kept from before the restore.
        </p>
      )}
    </>
  );
}

/** Shows how to set the retention limits that the restore has lifted, or nothing if it has lifted none. */
export function Retention({ topics }: { topics: RestoredTopic[] }) {
  const lifted = topics.filter((t) => t.original_retention?.length);
  if (lifted.length === 0) return null;
  const commands = lifted.map((t) => <Command name="config set topic" args={[t.topic, ...t.original_retention!]} />);
  return (
    <>
      <p>
        <strong>Retention is now unlimited</strong>, so that the restored records do not expire at once. To set the
        original limits, which delete older records:
      </p>
      {commands.length <= maxCommands ? (
        commands
      ) : (
        <details>
          <summary>{plural(commands.length, "command")}</summary>
          <div class="stack">{commands}</div>
        </details>
      )}
    </>
  );
}
