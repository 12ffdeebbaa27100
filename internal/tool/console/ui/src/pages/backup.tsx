import { useApi } from "../api";
import { Badge, Card, Command, Empty, Load, Message, Name, Notice, Page, Stats, Table, useSearch } from "../components";
import { formatBytes, formatCount, formatDuration, formatTime } from "../format";
import { ChangeButton } from "../forms";
import { useMayChange } from "../permissions";
import { href } from "../route";
import type { BackupContents, BackupView, CheckpointView, DeletedTopic, Int64 } from "../types";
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
  return (
    <Page title="Backup">
      <Load resource={status} needs="The backup needs DESCRIBE on the cluster.">
        {(b) => (
          <>
            {hasStatus(b) && <Status status={b} isStale={!!status.error} />}
            {b.state !== "off" ? (
              <Contents />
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
      <Restores restores={b.restores} />
      <Command name="backup status" />
    </Card>
  );
}

function Contents() {
  const contents = useApi("backup/contents"); // This does not poll, because the controller reads the bucket for it.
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
          <DeletedTopics contents={data} reload={contents.reload} />
          <Checkpoints contents={data} reload={contents.reload} />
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
          mayRestore && { title: "Actions", kind: "actions", cell: restore },
        ]}
      />
      <Command name="backup list" />
    </Card>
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
        broker or an upload was late, and its plan names the affected topics.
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
            cell: (c) => <Badge tone={c.exact ? "good" : "warning"}>{c.exact ? "exact" : "inexact"}</Badge>,
          },
          mayRestore && { title: "Actions", kind: "actions", cell: restore },
        ]}
      />
      <Command name="backup list" flags={{ checkpoints: true }} />
    </Card>
  );
}
