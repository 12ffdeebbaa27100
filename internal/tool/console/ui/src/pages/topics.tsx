import { useContext, useState } from "preact/hooks";
import { post, useApi, useRowDetails, type Resource } from "../api";
import type { ConfigView, DeletionResult, Partition, Topic, TopicSizes, TopicView } from "../types";
import { HistoryCharts, useHistory } from "../chart";
import {
  Badge,
  BrokerLink,
  BrokerList,
  Card,
  Command,
  describeError,
  Empty,
  Load,
  Message,
  Notice,
  Page,
  Stats,
  Table,
  Tabs,
  TopicLink,
  useSearch,
} from "../components";
import { ConfigTable } from "../configs";
import { escapeText, formatBytes, formatCount, formatIDs, formatSize, plural, splitLines } from "../format";
import { ChangeButton, ChangeForm, Checkbox, Field, useForm, type ChangeProps } from "../forms";
import {
  ConditionBadge,
  conditions,
  HealthContext,
  isStale,
  useMetadataTitle,
  useUnhealthy,
  type UnhealthyPartition,
} from "../health";
import { Moves, useMoves } from "../operations";
import { useMayChange } from "../permissions";
import { href, hrefWith, useParam } from "../route";
import { ClientTable, TopicUse } from "./clients";
import { Connect } from "./connect";
import { Consumers } from "./groups";
import { MirroredNotice } from "./mirrors";
import { Produce, Records } from "./records";
import { TopicSubjects } from "./schemas";
import { AddPartitions, EditConfig } from "./topics/alter";
import { MovePartition } from "./topics/move";
import { TrimRecords } from "./topics/trim";
import { Undo } from "./topics/undo";

/** The number of a topic's partitions in each condition. */
type ConditionCounts = Record<string, number>;

/**
 * Counts the conditions in the health report, which also knows of faults that the metadata does not show, such as a
 * full disk. The counts from the metadata apply if the report names no partition, as when the user may not see it.
 */
function countConditions(
  reported: UnhealthyPartition[] = [],
  offline: number,
  underReplicated: number,
): ConditionCounts {
  if (reported.length === 0) return { offline, under_replicated: underReplicated };
  const counts: ConditionCounts = {};
  for (const { condition } of reported) counts[condition] = (counts[condition] ?? 0) + 1;
  return counts;
}

/** Returns the position of the most severe condition, which is beyond the last one for a healthy topic. */
function rankConditions(counts: ConditionCounts): number {
  const order = Object.keys(conditions);
  const rank = order.findIndex((condition) => counts[condition] > 0);
  return rank < 0 ? order.length : rank;
}

function TopicStatus({ topic, counts }: { topic: string; counts: ConditionCounts }) {
  const { data: health, error } = useContext(HealthContext);
  const worst = Object.keys(conditions)[rankConditions(counts)];
  if (worst) {
    return (
      <a href={href(["topics", topic, "partitions"])}>
        <Badge tone={conditions[worst].tone}>
          {plural(counts[worst], "partition")} {conditions[worst].text}
        </Badge>
      </a>
    );
  }
  // The metadata alone does not show whether a topic accepts writes.
  if (error?.status === 403) return <Badge>In sync</Badge>;
  const isUnknown = error || !health || isStale(health);
  return isUnknown ? <Badge>Unknown</Badge> : <Badge tone="good">In sync</Badge>;
}

/** Loads the configured retention of topics. It does not poll, because a denial adds to the audit log. */
function useRetention(topics: string[]) {
  return useRowDetails(topics, 0, (body, signal) => post("topics/retention", body, signal));
}

export function Topics() {
  const topics = useApi("topics", 5000);
  const [search, matches, text] = useSearch("Search topics");
  const [internal, setInternal] = useParam("internal");
  const unhealthy = useUnhealthy();
  const countsOf = (t: TopicView) => countConditions(unhealthy.get(t.topic), t.offline, t.under_replicated);
  const [shown, setShown] = useState<string[]>([]);
  const records = useRowDetails(shown, 10_000, (body, signal) => post("topics/counts", body, signal));
  // This does not poll, because a denial adds to the audit log.
  const policies = useRowDetails(shown, 0, (body, signal) => post("topics/policies", body, signal));
  const retention = useRetention(shown);
  const detailsError = !topics.error && (records.error ?? policies.error ?? retention.error);
  function formatRecords({ topic }: TopicView) {
    const count = records.error ? undefined : records.data?.get(topic);
    const mayBeCompacted = policies.data?.get(topic)?.includes("compact") ?? true;
    return (count && mayBeCompacted ? "≤ " : "") + formatCount(count);
  }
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
              onShow={setShown}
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
                  sort: (t) => rankConditions(countsOf(t)),
                  cell: (t) => <TopicStatus topic={t.topic} counts={countsOf(t)} />,
                },
                {
                  title: "Partitions",
                  secondary: true,
                  kind: "number",
                  sort: (t) => t.partitions,
                  cell: (t) => <a href={href(["topics", t.topic, "partitions"])}>{formatCount(t.partitions)}</a>,
                },
                {
                  title: "Replicas",
                  secondary: true,
                  kind: "number",
                  sort: (t) => t.replicas,
                  cell: (t) => t.replicas,
                },
                { title: "Cleanup", secondary: true, cell: (t) => policies.data?.get(t.topic) ?? "–" },
                { title: "Records (estimate)", secondary: true, kind: "number", cell: formatRecords },
                {
                  title: "Size on disk",
                  kind: "number",
                  sort: (t) => Number(t.bytes),
                  cell: (t) => formatSize(t.bytes, t.bytes_partial),
                },
                { title: "Retention", secondary: true, cell: (t) => retention.data?.get(t.topic) ?? "–" },
              ]}
            />
          )}
        </Load>
        {detailsError && (
          <Notice tone="warning">
            <span>Some columns are missing. {describeError(detailsError)}</span>
            <button onClick={() => [records, policies, retention].forEach((column) => column.reload())}>Retry</button>
          </Notice>
        )}
        <Command name="topic list" flags={{ internal: !!internal }} />
      </Card>
      <Connect isClusterEmpty={!!topics.data?.every((t) => t.internal)} />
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
      apply={async () =>
        (await post("topics/create", { topic, partitions: +partitions, replicas: +replicas, configs })).warning
      }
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
  const sizes = useApi("topics/sizes", 10_000, { topic });
  const retention = useRetention([topic]);
  const [recordsVersion, setRecordsVersion] = useState(0);
  const [unsaved, setUnsaved] = useState<DeletionResult>();
  const reloadRecords = () => {
    setRecordsVersion(recordsVersion + 1);
    detail.reload();
    sizes.reload();
  };
  const partitions = detail.data?.partitions.length ?? 0;
  const actions = detail.data && !detail.data.internal && (
    <>
      <ChangeButton label="Produce" needs="produce" class="primary" done={reloadRecords}>
        {(close) => <Produce topic={topic} close={close} />}
      </ChangeButton>
      <ChangeButton label="Add partitions" needs="add_partitions" done={detail.reload}>
        {(close) => <AddPartitions topic={topic} count={partitions} close={close} />}
      </ChangeButton>
      <ChangeButton label="Trim" needs="trim" done={reloadRecords}>
        {(close) => <TrimRecords topic={topic} partitions={partitions} close={close} />}
      </ChangeButton>
      <ChangeButton label="Delete" needs="delete_topic" done={detail.reload}>
        {(close) => <DeleteTopic topic={topic} warn={setUnsaved} close={close} />}
      </ChangeButton>
    </>
  );
  return (
    <Page title={topic} parent={["Topics", "topics"]} actions={actions}>
      {unsaved && (
        <Notice tone="warning">
          <Message text={["The topic was deleted.", unsaved.warning, unsaved.undo].join(" ")} />
        </Notice>
      )}
      <MirroredNotice topic={topic} />
      <Card>
        <Load resource={detail}>
          {(d) => (
            <TopicStats topic={topic} partitions={d.partitions} sizes={sizes} retention={retention.data?.get(topic)} />
          )}
        </Load>
      </Card>
      {detail.error?.status !== 404 && detail.error?.status !== 403 && (
        <>
          <Tabs
            base={["topics", topic]}
            current={tab}
            tabs={{
              records: "Records",
              partitions: "Partitions",
              consumers: "Consumers",
              clients: "Clients",
              traffic: "Traffic",
              schemas: "Schemas",
              configs: "Configs",
            }}
          />
          {tab === "records" && <Records topic={topic} version={recordsVersion} />}
          {tab === "partitions" && <Partitions topic={topic} detail={detail} sizes={sizes.data} />}
          {tab === "consumers" && <Consumers topic={topic} />}
          {tab === "clients" && <ClientTable topic={topic} />}
          {tab === "traffic" && <HistoryCharts topic={topic} fallback={<Empty title="No history is available" />} />}
          {tab === "schemas" && <TopicSubjects topic={topic} />}
          {tab === "configs" && (
            <Configs topic={topic} editable={detail.data?.internal === false} changed={retention.reload} />
          )}
        </>
      )}
    </Page>
  );
}

function countOffsets(p: Partition): bigint | null {
  return p.start === null || p.end === null ? null : BigInt(p.end) - BigInt(p.start);
}

function TopicStats({
  topic,
  partitions,
  sizes,
  retention,
}: {
  topic: string;
  partitions: Partition[];
  sizes: Resource<TopicSizes>;
  retention?: string;
}) {
  const counts = partitions.map(countOffsets);
  const tieredBytes = partitions.reduce((sum, p) => sum + Number(p.tier?.size ?? 0), 0);
  const tiered: [string, string][] = partitions.some((p) => p.tier)
    ? [["Size in bucket", formatBytes(tieredBytes)]]
    : [];
  const offline = partitions.filter((p) => p.leader < 0).length;
  const underReplicated = partitions.filter((p) => p.isr.length < p.replicas.length).length;
  const reported = useUnhealthy().get(topic);
  const history = useHistory({ topic });
  const produced = history.error ? undefined : history.data?.bytes_in;
  const rate = produced?.values.at(-1) ?? null;
  return (
    <Stats
      items={[
        ["Status", <TopicStatus topic={topic} counts={countConditions(reported, offline, underReplicated)} />],
        ["Partitions", formatCount(partitions.length)],
        ["Replicas", partitions[0]?.replicas.length],
        [
          "Records (estimate)",
          formatCount(counts.includes(null) ? null : String(counts.reduce((sum, n) => sum! + n!, 0n))),
        ],
        ["Size on disk", formatSize(sizes.data?.bytes ?? null, !!sizes.incomplete)],
        ...tiered,
        [
          "Retention",
          retention ? <a href={href(["topics", topic, "configs"], { q: "retention" })}>{retention}</a> : "–",
        ],
        [
          "Produce rate",
          rate === null ? (
            "–"
          ) : (
            <a href={href(["topics", topic, "traffic"])}>
              {produced?.partial.at(-1) && "≥ "}
              {formatBytes(rate)}/s
            </a>
          ),
        ],
      ]}
    />
  );
}

function Partitions({ topic, detail, sizes }: { topic: string; detail: Resource<Topic>; sizes?: TopicSizes }) {
  const moves = useMoves();
  const mayMove = useMayChange("alter_cluster");
  const titleOf = useMetadataTitle();
  const [selected] = useParam("partition");
  const isTiered = detail.data?.partitions.some((p) => p.tier) ?? false;
  const unhealthy = new Map(
    useUnhealthy()
      .get(topic)
      ?.map((p) => [p.partition, p]),
  );
  const describeProblem = (p: Partition) => {
    const problem = unhealthy.get(p.partition);
    return (
      problem && (
        <span class="name">
          <ConditionBadge condition={problem.condition} /> {escapeText(problem.cause.summary)}
        </span>
      )
    );
  };
  const describeISR = (p: Partition) => {
    const behind = p.replicas.filter((id) => !p.isr.includes(id));
    const noun = behind.length === 1 ? "broker" : "brokers";
    return (
      <>
        <BrokerList ids={p.isr} />{" "}
        {behind.length > 0 && (
          <Badge tone="warning">
            {noun} {formatIDs(behind)} out of sync
          </Badge>
        )}
      </>
    );
  };
  const move = (p: Partition) => (
    <ChangeButton label="Move" subject={`${topic}-${p.partition}`} class="small" done={moves.reload}>
      {(close) => <MovePartition topic={topic} partition={p} close={close} />}
    </ChangeButton>
  );
  return (
    <>
      <Card>
        {selected && (
          <p>
            Only partition {escapeText(selected)} is shown.{" "}
            <a href={hrefWith({ partition: "" })}>Show all partitions</a>
          </p>
        )}
        <Table
          label="Partitions"
          stacked
          id={(p) => String(p.partition)}
          rows={detail.data?.partitions.filter((p) => !selected || String(p.partition) === selected) ?? []}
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
            unhealthy.size > 0 && {
              title: "Problem",
              wide: true,
              sort: (p) => +!unhealthy.has(p.partition),
              cell: describeProblem,
            },
            {
              title: titleOf("Leader"),
              sort: (p) => p.leader,
              cell: (p) => (p.leader < 0 ? <Badge tone="critical">Offline</Badge> : <BrokerLink id={p.leader} />),
            },
            { title: "Replicas", cell: (p) => <BrokerList ids={p.replicas} /> },
            { title: titleOf("ISR"), sort: (p) => p.isr.length, cell: describeISR },
            { title: "Start offset", kind: "number", cell: (p) => formatCount(p.start) },
            isTiered && {
              title: "Local start",
              kind: "number",
              cell: (p) => formatCount(p.tier ? p.tier.local_start : p.start),
            },
            { title: "End offset", kind: "number", sort: (p) => Number(p.end), cell: (p) => formatCount(p.end) },
            sizes !== undefined && {
              title: "Size",
              kind: "number",
              sort: (p) => Number(sizes.partitions[p.partition] ?? 0),
              cell: (p) => formatBytes(sizes.partitions[p.partition] ?? null),
            },
            isTiered && {
              title: "In bucket",
              kind: "number",
              sort: (p) => Number(p.tier?.size ?? 0),
              cell: (p) => formatBytes(p.tier?.size ?? null),
            },
            mayMove && { title: "Actions", kind: "actions", cell: move },
          ]}
        />
        <Command name="topic describe" args={[topic]} />
      </Card>
      {moves.error?.status !== 403 && <Moves moves={moves} topic={topic} />}
    </>
  );
}

function Configs({ topic, editable, changed }: { topic: string; editable: boolean; changed(): void }) {
  const configs = useApi("topics/configs", 5000, { topic });
  const mayEdit = useMayChange("alter_topic_configs");
  const reload = () => {
    configs.reload();
    changed();
  };
  const edit = (c: ConfigView) => (
    <ChangeButton label="Edit" subject={c.key} class="small" done={reload}>
      {(close) => <EditConfig topic={topic} config={c} close={close} />}
    </ChangeButton>
  );
  return (
    <Card>
      <ConfigTable configs={configs} actions={editable && mayEdit ? edit : undefined} />
      <Command name="config describe topic" args={[topic]} flags={{ all: true }} />
    </Card>
  );
}

/** Deletes a topic and leaves its page. If the controller warns, it calls warn instead, because the dialog closes with the topic. */
function DeleteTopic({ topic, warn, close }: { topic: string; warn(result: DeletionResult): void } & ChangeProps) {
  async function apply() {
    const result = await post("topics/delete", { topic });
    if (result.warning) warn(result);
    else location.assign(href(["topics"]));
  }
  return (
    <ChangeForm
      title="Delete topic"
      close={close}
      destructive
      confirm={topic}
      command={{ name: "topic delete", args: [topic] }}
      apply={apply}
    >
      <p>This deletes the topic and all of its records.</p>
      <TopicUse topic={topic} />
      <Undo topic={topic} of="deletion" />
    </ChangeForm>
  );
}
