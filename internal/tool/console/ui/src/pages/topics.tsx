import { useContext } from "preact/hooks";
import { post, useApi, type Resource } from "../api";
import type { ConfigView, Partition, Topic, TopicChange } from "../types";
import {
  Badge,
  Card,
  Command,
  Empty,
  Load,
  Page,
  SessionContext,
  Stats,
  Table,
  Tabs,
  TopicLink,
  useSearch,
} from "../components";
import { ConfigTable } from "../configs";
import { formatBytes, formatCount, formatIDs, splitLines } from "../format";
import { ChangeButton, ChangeForm, Checkbox, Field, useForm, type ChangeProps } from "../forms";
import { href, useParam } from "../route";
import { Produce, Records } from "./records";

/** Sends a topic change and returns the broker's warning, if any. */
async function changeTopic(action: "create" | "alter" | "delete", change: Partial<TopicChange>) {
  return (await post(`topics/${action}`, change)).warning;
}

function ReplicationStatus({ offline, underReplicated }: { offline: number; underReplicated: number }) {
  if (offline > 0) return <Badge tone="critical">{offline} offline</Badge>;
  return underReplicated > 0 ? (
    <Badge tone="warning">{underReplicated} under-replicated</Badge>
  ) : (
    <Badge tone="good">In sync</Badge>
  );
}

export function Topics() {
  const topics = useApi("topics", 5000);
  const [search, matches, text] = useSearch("Search topics");
  const [internal, setInternal] = useParam("internal");
  const create = (
    <ChangeButton label="Create topic" class="primary" done={topics.reload}>
      {(close) => <CreateTopic close={close} />}
    </ChangeButton>
  );
  return (
    <Page title="Topics" actions={create}>
      <Card>
        <div class="actions">
          {search}
          <Checkbox label="Show internal topics" value={!!internal} set={(on) => setInternal(on ? "1" : "")} />
        </div>
        <Load resource={topics}>
          {(all) => (
            <Table
              label="Topics"
              rows={all.filter((t) => matches(t.topic) && (internal || !t.internal))}
              id={(t) => t.topic}
              empty={
                text ? (
                  <Empty title="No topic matches" />
                ) : (
                  <Empty title="No topics yet">Topics that you may describe appear here.</Empty>
                )
              }
              columns={[
                { title: "Topic", kind: "fill", sort: (t) => t.topic, cell: (t) => <TopicLink topic={t.topic} /> },
                {
                  title: "Status",
                  sort: (t) => -t.offline * 1e6 - t.under_replicated,
                  cell: (t) => <ReplicationStatus offline={t.offline} underReplicated={t.under_replicated} />,
                },
                {
                  title: "Partitions",
                  kind: "number",
                  sort: (t) => t.partitions,
                  cell: (t) => formatCount(t.partitions),
                },
                { title: "Replicas", kind: "number", sort: (t) => t.replicas, cell: (t) => t.replicas },
                {
                  title: "Size on disk",
                  kind: "number",
                  sort: (t) => Number(t.bytes),
                  cell: (t) => (t.bytes_partial && t.bytes !== null ? "≥ " : "") + formatBytes(t.bytes),
                },
              ]}
            />
          )}
        </Load>
        <Command name="topic list" flags={{ internal: !!internal }} />
      </Card>
    </Page>
  );
}

function CreateTopic({ close }: ChangeProps) {
  const [{ topic, partitions, replicas, ...form }, bind] = useForm({
    topic: "",
    partitions: "",
    replicas: "",
    configs: "",
  });
  const configs = splitLines(form.configs);
  return (
    <ChangeForm
      title="Create topic"
      close={close}
      command={{ name: "topic create", args: [topic], flags: { partitions, replicas, config: configs } }}
      apply={() => changeTopic("create", { topic, partitions: +partitions, replicas: +replicas, configs })}
    >
      <Field label="Name" required {...bind("topic")} />
      <div class="fields">
        <Field label="Partitions" type="number" min={1} placeholder="Cluster default" {...bind("partitions")} />
        <Field label="Replication factor" type="number" min={1} placeholder="Cluster default" {...bind("replicas")} />
      </div>
      <Field
        label="Configs"
        type="textarea"
        placeholder="retention.ms=7d"
        hint="One key=value per line. Sizes and durations may have a unit."
        {...bind("configs")}
      />
    </ChangeForm>
  );
}

export function Topic({ topic, tab = "records" }: { topic: string; tab?: string }) {
  const detail = useApi("topics/partitions", 3000, { topic });
  const [produced, bind] = useForm({ count: 0 });
  const partitions = detail.data?.partitions.length ?? 0;
  const actions = detail.data && !detail.data.internal && (
    <>
      <ChangeButton
        label="Produce"
        class="primary"
        done={() => (bind("count").set(produced.count + 1), detail.reload())}
      >
        {(close) => <Produce topic={topic} close={close} />}
      </ChangeButton>
      <ChangeButton label="Add partitions" done={detail.reload}>
        {(close) => <AddPartitions topic={topic} count={partitions} close={close} />}
      </ChangeButton>
      <ChangeButton label="Delete">{(close) => <DeleteTopic topic={topic} close={close} />}</ChangeButton>
    </>
  );
  return (
    <Page title={topic} parent={["Topics", "topics"]} actions={actions}>
      <Card>
        <Load resource={detail}>{(d) => <TopicStats partitions={d.partitions} />}</Load>
      </Card>
      {detail.error?.status !== 404 && detail.error?.status !== 403 && (
        <>
          <Tabs
            base={["topics", topic]}
            current={tab}
            tabs={{ records: "Records", partitions: "Partitions", configs: "Configs" }}
          />
          {tab === "partitions" ? (
            <Partitions topic={topic} detail={detail} />
          ) : tab === "configs" ? (
            <Configs topic={topic} editable={detail.data?.internal === false} />
          ) : (
            <Records topic={topic} version={produced.count} />
          )}
        </>
      )}
    </Page>
  );
}

function countOffsets(p: Partition): bigint | null {
  return p.start === null || p.end === null ? null : BigInt(p.end) - BigInt(p.start);
}

function TopicStats({ partitions }: { partitions: Partition[] }) {
  const counts = partitions.map(countOffsets);
  const offline = partitions.filter((p) => p.leader < 0).length;
  return (
    <Stats
      items={[
        [
          "Status",
          <ReplicationStatus
            offline={offline}
            underReplicated={partitions.filter((p) => p.isr.length < p.replicas.length).length}
          />,
        ],
        ["Partitions", formatCount(partitions.length)],
        ["Replicas", partitions[0]?.replicas.length],
        [
          "Records (estimate)",
          formatCount(counts.includes(null) ? null : String(counts.reduce((sum, n) => sum! + n!, 0n))),
        ],
      ]}
    />
  );
}

function Partitions({ topic, detail }: { topic: string; detail: Resource<Topic> }) {
  const describeISR = (p: Partition) => {
    const behind = p.replicas.filter((id) => !p.isr.includes(id));
    return (
      <>
        {formatIDs(p.isr)} {behind.length > 0 && <Badge tone="warning">{formatIDs(behind)} out of sync</Badge>}
      </>
    );
  };
  return (
    <Card>
      <Table
        label="Partitions"
        rows={detail.data?.partitions ?? []}
        columns={[
          {
            title: "Partition",
            sort: (p) => p.partition,
            cell: (p) => (
              <a href={href(["topics", topic, "records"], { partition: p.partition })}>
                {topic}-{p.partition}
              </a>
            ),
          },
          {
            title: "Leader",
            sort: (p) => p.leader,
            cell: (p) => (p.leader < 0 ? <Badge tone="critical">Offline</Badge> : p.leader),
          },
          { title: "Replicas", cell: (p) => formatIDs(p.replicas) },
          { title: "ISR", sort: (p) => p.isr.length, cell: describeISR },
          { title: "Start offset", kind: "number", cell: (p) => formatCount(p.start) },
          { title: "End offset", kind: "number", sort: (p) => Number(p.end), cell: (p) => formatCount(p.end) },
        ]}
      />
      <Command name="topic describe" args={[topic]} />
    </Card>
  );
}

const isOverride = (c: ConfigView) => c.source === "DYNAMIC_TOPIC_CONFIG";

function Configs({ topic, editable }: { topic: string; editable: boolean }) {
  const configs = useApi("topics/configs", 5000, { topic });
  const readOnly = useContext(SessionContext).read_only;
  const edit = (c: ConfigView) => (
    <ChangeButton label="Edit" subject={c.key} class="small" done={configs.reload}>
      {(close) => <EditConfig topic={topic} config={c} close={close} />}
    </ChangeButton>
  );
  return (
    <Card>
      <ConfigTable configs={configs} actions={editable && !readOnly ? edit : undefined} />
      <Command name="config describe topic" args={[topic]} flags={{ all: true }} />
    </Card>
  );
}

function EditConfig({ topic, config, close }: { topic: string; config: ConfigView } & ChangeProps) {
  const [form, bind] = useForm({ value: config.value ?? "", reset: false });
  const [configs, unset] = form.reset ? [[], [config.key]] : [[`${config.key}=${form.value}`], []];
  const deletes = /retention|cleanup\.policy/.test(config.key);
  return (
    <ChangeForm
      title="Save config"
      close={close}
      destructive={deletes}
      command={{ name: "topic alter", args: [topic], flags: { config: configs, unset } }}
      apply={() => changeTopic("alter", { topic, configs, unset })}
    >
      <Field label={config.key} hint={config.doc?.replace(/<[^>]*>/g, "")} disabled={form.reset} {...bind("value")} />
      {isOverride(config) && <Checkbox label="Reset to the default" {...bind("reset")} />}
      {deletes && (
        <p>
          Records that the new value no longer retains are <strong>deleted permanently</strong>.
        </p>
      )}
    </ChangeForm>
  );
}

function AddPartitions({ topic, count, close }: { topic: string; count: number } & ChangeProps) {
  const [{ partitions }, bind] = useForm({ partitions: String(count + 1) });
  return (
    <ChangeForm
      title="Add partitions"
      close={close}
      command={{ name: "topic alter", args: [topic], flags: { partitions } }}
      apply={() => changeTopic("alter", { topic, partitions: +partitions })}
    >
      <Field label="New total" type="number" min={count + 1} required {...bind("partitions")} />
      <p>
        Partitions cannot be removed. Keys will map to different partitions, so new records may overtake older ones with
        the same key.
      </p>
    </ChangeForm>
  );
}

function DeleteTopic({ topic, close }: { topic: string } & ChangeProps) {
  return (
    <ChangeForm
      title="Delete topic"
      close={close}
      destructive
      confirm={topic}
      command={{ name: "topic delete", args: [topic] }}
      apply={() => changeTopic("delete", { topic }).then(() => location.assign(href(["topics"])))}
    >
      <p>This permanently deletes the topic and all of its records.</p>
    </ChangeForm>
  );
}
