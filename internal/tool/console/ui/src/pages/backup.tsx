import { get, post, useApi, usePoll } from "../api";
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
  useSearch,
} from "../components";
import { formatBytes, formatCount, formatDuration, formatTime } from "../format";
import { ChangeButton, ChangeForm, type ChangeProps } from "../forms";
import { useMayChange } from "../permissions";
import { href } from "../route";
import type {
  BackupContents,
  BackupView,
  CheckpointView,
  DeletedTopic,
  Int64,
  PendingTopic,
  RestoreStatus,
} from "../types";
import { CompleteTime, Restores, State } from "./backup/parts";
import { Restore } from "./backup/restore";

function formatMillis(ms: Int64): string {
  return formatDuration(Number(ms) / 1000);
}

/** A cluster without a backup of its own can still restore from another bucket. */
function hasStatus(b: BackupView): boolean {
  return b.state !== "off" || b.restores.length > 0;
}

/** Shows the online backup and the restores in progress, or nothing if there are none or the user may not see them. */
export function BackupSummary() {
  const { data, error } = useApi("backup", 5000);
  if (!data || !hasStatus(data)) return null;
  return <Status status={data} isStale={!!error} isSummary />;
}

export function Backup() {
  const status = useApi("backup", 3000);
  // This is requested again only after a restore, because a denial adds to the audit log.
  const unlimited = usePoll(
    JSON.stringify([status.data?.supported, status.data?.restores.map((r) => r.id)]),
    0,
    async (signal) => (status.data?.supported ? get("backup/unlimited", undefined, signal) : []),
  );
  return (
    <Page title="Backup">
      <Load resource={status} needs="The backup needs DESCRIBE on the cluster.">
        {(b) => (
          <>
            {hasStatus(b) && <Status status={b} isStale={!!status.error} />}
            <UnlimitedTopics topics={unlimited.data ?? []} />
            {b.state !== "off" ? (
              <Contents changed={unlimited.reload} />
            ) : (
              <Card>
                {b.supported ? (
                  <Empty title="The backup is off">To turn the backup on, set remote.storage.url on every node.</Empty>
                ) : (
                  <Empty title="This cluster has no online backup">
                    The cluster is Apache Kafka, or has nodes of an older Jocko version.
                  </Empty>
                )}
              </Card>
            )}
          </>
        )}
      </Load>
    </Page>
  );
}

function Status({ status: b, isStale, isSummary }: { status: BackupView; isStale: boolean; isSummary?: boolean }) {
  const mayCancel = useMayChange("alter_cluster");
  const cancel = (r: RestoreStatus) => (
    <ChangeButton label="Cancel restore" subject={r.topic} class="small">
      {(close) => <CancelRestore restore={r} close={close} />}
    </ChangeButton>
  );
  return (
    <Card title={isSummary ? "Backup" : "Status"} actions={<State state={isStale ? "unknown" : b.state} />}>
      {b.url && (
        <p class="muted">
          To <Name text={b.url} /> every {formatMillis(b.interval_ms)}, kept for {formatMillis(b.retention_ms)}.{" "}
          {isSummary && <a href={href(["backup"])}>Show checkpoints and deleted topics</a>}
        </p>
      )}
      {b.problem && (
        <Notice tone="warning">
          <Message text={b.problem} />
        </Notice>
      )}
      {Number(b.grace_until_ms) > 0 && (
        <Notice tone="warning">
          <span>
            backup.retention.ms was lowered from {formatMillis(b.grace_retention_ms)}, and older checkpoints will be
            deleted at {formatTime(b.grace_until_ms)} UTC. To keep them, raise the config again. To delete them now, run{" "}
            <code>jocko backup expire</code>.
          </span>
        </Notice>
      )}
      {b.state !== "off" && Number(b.checkpoint) > 0 && (
        <Stats
          items={[
            ["Age", isStale ? "unknown" : formatMillis(b.age_ms)],
            ["Topics", formatCount(b.topic_count)],
            ["Topics with an overdue upload", formatCount(b.late_topic_count)],
            ["Size", formatBytes(b.size)],
            ["Requests per month", `about ${formatCount(b.requests_per_month)}`],
          ]}
        />
      )}
      <Pending topics={b.pending} />
      <Restores restores={b.restores} action={mayCancel ? cancel : undefined} />
      <Command name="backup status" />
    </Card>
  );
}

/** Shows the records that clients have deleted and that the backup still lacks, or nothing if there are none. */
function Pending({ topics }: { topics: PendingTopic[] }) {
  if (topics.length === 0) return null;
  return (
    <>
      <p>
        <strong>These deleted records wait for the backup.</strong> They stay on the disks until the backup has them,
        unless a disk needs the space, or the wait exceeds both a day and the backup's retention.
      </p>
      <Table
        label="Waiting for the backup"
        stacked
        pageRows={10}
        rows={topics}
        id={(t) => t.id}
        columns={[
          { title: "Topic", sort: (t) => t.topic, cell: (t) => <Name text={t.topic} /> },
          { title: "Reason", sort: (t) => t.reason, cell: (t) => t.reason },
          { title: "Since (UTC)", sort: (t) => Number(t.since_ms), cell: (t) => formatTime(t.since_ms) },
          // A deleted topic has no count until the first attempt to upload it has ended.
          { title: "Offsets left", kind: "number", cell: (t) => formatCount(Number(t.offsets) > 0 ? t.offsets : null) },
          topics.some((t) => t.problem) && {
            title: "Problem",
            wide: true,
            cell: (t) => (
              <span class="name">
                <Message text={t.problem ?? ""} />
              </span>
            ),
          },
        ]}
      />
    </>
  );
}

function CancelRestore({ restore, close }: { restore: RestoreStatus } & ChangeProps) {
  async function apply(): Promise<void> {
    await post("backup/cancel", { topics: [restore.topic] });
  }
  return (
    <ChangeForm
      title="Cancel the restore"
      close={close}
      destructive
      apply={apply}
      command={{ name: "backup restore", flags: { cancel: true, topic: restore.topic } }}
    >
      <p>
        This stops the restore of <Name text={restore.topic} />, and deletes the incomplete copy.{" "}
        {restore.replaced_id ? "The existing topic and the backup stay as they are." : "The backup stays as it is."}
      </p>
    </ChangeForm>
  );
}

/** Shows the restored topics that have no retention limit, or nothing if there are none. */
function UnlimitedTopics({ topics }: { topics: string[] }) {
  if (topics.length === 0) return null;
  return (
    <Card title="Restored topics with unlimited retention">
      <p class="muted">
        A restore lifts the retention limits, so these topics grow until you set a limit. To see a topic's original
        limits, choose Restore again beside the deleted topic or the checkpoint.
      </p>
      <Table
        label="Unlimited retention"
        pageRows={10}
        rows={topics}
        columns={[
          { title: "Topic", cell: (topic) => <TopicLink topic={topic} /> },
          {
            title: "Retention",
            cell: (topic) => <a href={href(["topics", topic, "configs"], { q: "retention" })}>no limit</a>,
          },
        ]}
      />
    </Card>
  );
}

/** changed is called after a dialog that may have restored a topic, and on Refresh. */
function Contents({ changed }: { changed(): void }) {
  const contents = useApi("backup/contents"); // This does not poll, because the controller reads the bucket for it.
  function reload(): void {
    contents.reload();
    changed();
  }
  if (!contents.data)
    return (
      <Card title="Deleted topics and checkpoints">
        <Load resource={contents}>{() => null}</Load>
      </Card>
    );
  return (
    <Load resource={contents}>
      {(data) => (
        <>
          <DeletedTopics contents={data} reload={reload} />
          <Checkpoints contents={data} reload={reload} />
        </>
      )}
    </Load>
  );
}

interface ContentsProps {
  contents: BackupContents;
  reload(): void;
}

function RefreshButton({ reload }: { reload(): void }) {
  return (
    <button class="small" onClick={reload}>
      Refresh
    </button>
  );
}

function DeletedTopics({ contents, reload }: ContentsProps) {
  const mayRestore = useMayChange("alter_cluster");
  const [search, matches, text] = useSearch("Search deleted topics");
  const restore = (t: DeletedTopic) => (
    <ChangeButton label="Restore" subject={t.topic} class="small" done={reload}>
      {(close) => <Restore deleted={t} close={close} />}
    </ChangeButton>
  );
  return (
    <Card title="Deleted topics" actions={<RefreshButton reload={reload} />}>
      {contents.deleted_topics.length > 0 && <div class="actions">{search}</div>}
      {contents.notes.map((note) => (
        <Notice>
          <Message text={note} />
        </Notice>
      ))}
      <Table
        label="Deleted topics"
        stacked
        pageRows={10}
        rows={contents.deleted_topics.filter((t) => matches(t.topic))}
        id={(t) => t.id}
        empty={
          text && contents.deleted_topics.length > 0 ? (
            <Empty title="No deleted topic matches" />
          ) : (
            <Empty title="No deleted topics">A deleted topic appears here for as long as the backup has it.</Empty>
          )
        }
        columns={[
          { title: "Topic", sort: (t) => t.topic, cell: (t) => <Name text={t.topic} /> },
          {
            title: "Records up to (UTC)",
            wide: true,
            sort: (t) => Number(t.complete_ms),
            cell: (t) => <CompleteTime topic={t} />,
          },
          { title: "Partitions", kind: "number", cell: (t) => formatCount(t.partitions) },
          { title: "Offsets", kind: "number", sort: (t) => Number(t.offsets), cell: (t) => formatCount(t.offsets) },
          { title: "Size", kind: "number", sort: (t) => Number(t.size), cell: (t) => formatBytes(t.size) },
          { title: "State", wide: true, cell: (t) => <DeletionState topic={t} /> },
          mayRestore && { title: "Actions", kind: "actions", cell: restore },
        ]}
      />
      <Command name="backup list" />
    </Card>
  );
}

function DeletionState({ topic }: { topic: DeletedTopic }) {
  return (
    <>
      {topic.replaced ? "replaced" : "deleted"}
      {topic.restored_as.map((name, i) => [i === 0 ? ", restored as " : ", ", <TopicLink topic={name} />])}
    </>
  );
}

function Checkpoints({ contents, reload }: ContentsProps) {
  const mayRestore = useMayChange("alter_cluster");
  const restore = (c: CheckpointView) => (
    <ChangeButton label="Restore" subject={`checkpoint ${c.number}`} class="small" done={reload}>
      {(close) => <Restore checkpoint={c} backupID={contents.backup_id} close={close} />}
    </ChangeButton>
  );
  return (
    <Card title="Checkpoints" actions={<RefreshButton reload={reload} />}>
      <p class="muted">
        An exact checkpoint has all topics and group offsets as they were at one moment. A checkpoint is inexact if a
        broker or an upload was late, and its plan names the affected topics. An untrimmed checkpoint still has the
        records that were trimmed shortly before it.
      </p>
      <Table
        label="Checkpoints"
        stacked
        pageRows={10}
        rows={contents.checkpoints}
        id={(c) => String(c.number)}
        empty={<Empty title="No checkpoints yet" />}
        columns={[
          { title: "Time (UTC)", sort: (c) => Number(c.time_ms), cell: (c) => formatTime(c.time_ms) },
          { title: "Number", cell: (c) => c.number },
          {
            title: "Consistency",
            sort: (c) => +c.exact,
            cell: (c) => (
              <>
                <Badge tone={c.exact ? "good" : "warning"}>{c.exact ? "exact" : "inexact"}</Badge>{" "}
                {c.untrimmed && <Badge tone="info">untrimmed</Badge>}
              </>
            ),
          },
          mayRestore && { title: "Actions", kind: "actions", cell: restore },
        ]}
      />
      <Command name="backup list" flags={{ checkpoints: true }} />
    </Card>
  );
}
