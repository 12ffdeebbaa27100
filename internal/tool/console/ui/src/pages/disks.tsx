import { useState } from "preact/hooks";
import { post, useApi } from "../api";
import type {
  DiskView,
  ExplainSimulation,
  ExplainTopic,
  Missing,
  RetentionTopicDeletions,
  RetentionView,
} from "../types";
import {
  Badge,
  BrokerLink,
  Card,
  Command,
  Empty,
  GroupLink,
  Load,
  Message,
  Notice,
  Page,
  Table,
  TopicLink,
  useSearch,
} from "../components";
import { escapeText, formatBytes, formatCount, formatDuration, formatSize, formatTime, splitLines } from "../format";
import { Field, useAction, useForm } from "../forms";

/** The number of color-N classes in the style sheet. */
const colorCount = 7;

const limits: Record<string, string> = {
  none: "–",
  time: "retention.ms",
  size: "retention.bytes",
  share: "disk share",
  disk: "disk space",
};

function formatRetention(t: ExplainTopic | null): string {
  return !t ? "–" : t.lasts_seconds === null ? "forever" : formatDuration(t.lasts_seconds);
}

export function Disks() {
  const forecast = useApi("disks", 10_000);
  const missing = forecast.incomplete?.missing ?? [];
  return (
    <Page title="Disks">
      <Load resource={forecast}>
        {({ disks, topics }) => {
          const largest = topics.toSorted((a, b) => Number(b.bytes) - Number(a.bytes));
          const colored = largest.slice(0, colorCount).map((t) => t.topic);
          return (
            <>
              <Card title="Usage">
                {disks.length === 0 && missing.length === 0 && (
                  <Empty title="No disks are visible">
                    Viewing disks needs the DESCRIBE permission on the cluster.
                  </Empty>
                )}
                {disks.map((d) => (
                  <DiskUsage disk={d} colored={colored} />
                ))}
                <Command name="explain disk" />
              </Card>
              <RetentionTable topics={largest} missing={missing} />
              <Deletions deletions={disks.flatMap((d) => d.early_deletions ?? [])} />
              <WhatIf />
            </>
          );
        }}
      </Load>
    </Page>
  );
}

/** Shows the disks of one broker by topic. */
export function BrokerDisks({ broker }: { broker: number }) {
  const forecast = useApi("disks", 10_000);
  if (!forecast.data && !forecast.error) return <Load resource={forecast}>{() => null}</Load>;
  const disks = forecast.data?.disks.filter((d) => d.broker === broker);
  if (!disks?.length) return null; // the list of log directories says why
  const colored = disks[0].topics.map((t) => t.topic);
  return (
    <Card title="Usage">
      {disks.map((d) => (
        <DiskUsage disk={d} colored={colored} />
      ))}
    </Card>
  );
}

/** colored lists the topics that have the same color on every disk. */
function DiskUsage({ disk: d, colored }: { disk: DiskView; colored: string[] }) {
  const total = Number(d.total);
  const logs = Math.max(Number(d.used) - Number(d.others), 0);
  const unused = Array.from({ length: colorCount }, (_, i) => i).filter(
    (i) => !d.topics.some((t) => t.topic === colored[i]),
  );
  const topics = d.topics.map((t) => ({
    label: <TopicLink topic={t.topic} />,
    bytes: Number(t.bytes),
    color: "color-" + (colored.includes(t.topic) ? colored.indexOf(t.topic) : unused.pop()),
  }));
  const rest = {
    label: "Other topics and indexes",
    bytes: logs - topics.reduce((sum, t) => sum + t.bytes, 0),
    color: "color-rest",
  };
  const logParts = [...topics, rest].filter((p) => p.bytes > 0);
  const parts = [...logParts, { label: "Other files", bytes: Number(d.others), color: "color-files" }];
  const percent = (bytes: number, of: number) => (100 * bytes) / Math.max(of, 1) + "%";
  const hasCeiling = Number(d.ceiling) < total - Number(d.reserve);
  return (
    <div class="disk">
      <div class="actions">
        <h3>
          <BrokerLink id={d.broker} tab="disks">
            Broker {d.broker}
          </BrokerLink>
        </h3>
        <code class="name muted">{d.dirs.join(", ")}</code>
        {d.rejecting ? (
          <Badge tone="critical">Rejecting writes</Badge>
        ) : d.throttle > 0 ? (
          <Badge tone="warning">Throttling</Badge>
        ) : (
          d.cause && <Badge tone="warning">Above ceiling</Badge>
        )}
        <span class="push">
          {formatBytes(d.used)} of {formatBytes(d.total)} ({d.used_percent}%)
        </span>
      </div>
      <div class="bars">
        <span>Disk</span>
        <div class="bar" role="img" aria-label={`The disk is ${d.used_percent}% full`}>
          {parts.map((p) => (
            <span class={p.color} style={{ width: percent(p.bytes, total) }} />
          ))}
          {hasCeiling && <i class="ceiling" style={{ left: percent(Number(d.ceiling), total) }} />}
          <i class="reserve" style={{ width: percent(Number(d.reserve), total) }} />
        </div>
        <span>Logs</span>
        <div class="bar thin" role="img" aria-label="Share of each topic in the logs">
          {logParts.map((p) => (
            <span class={p.color} style={{ width: percent(p.bytes, logs) }} />
          ))}
        </div>
      </div>
      <ul class="legend">
        {parts.map((p) => (
          <li>
            <span class={"swatch " + p.color} />
            {p.label} <span class="muted">{formatBytes(p.bytes)}</span>
          </li>
        ))}
        {hasCeiling && (
          <li>
            <span class="swatch ceiling" />
            Ceiling: early deletion <span class="muted">above {formatBytes(d.ceiling)}</span>
          </li>
        )}
        {Number(d.reserve) > 0 && (
          <li>
            <span class="swatch reserve" />
            Reserve: writes rejected <span class="muted">last {formatBytes(d.reserve)}</span>
          </li>
        )}
      </ul>
      <details>
        <summary>
          {d.full_in_seconds === null
            ? "Will not reach its ceiling"
            : d.full_in_seconds > 0
              ? `Reaches its ceiling in about ${formatDuration(d.full_in_seconds)}`
              : "At its ceiling"}
        </summary>
        <p class="lines">
          <Message text={d.text} multiline />
        </p>
      </details>
    </div>
  );
}

/** Shows what limits a topic's retention, and the rest of its explanation on request. */
function Explanation({ text }: { text: string }) {
  const [, limit, ...rest] = escapeText(text, true).split("\n"); // the first line repeats the other columns
  if (rest.length === 0) return <span class="lines">{limit}</span>;
  return (
    <details class="lines">
      <summary>{limit}</summary>
      {rest.join("\n")}
    </details>
  );
}

function RetentionTable({ topics, missing }: { topics: RetentionView[]; missing: Missing[] }) {
  const lacksLogs = missing.some((m) => m.broker >= 0 && !m.partitions);
  // A forecast takes a partition without offsets for an idle one.
  const unmeasured = new Set(missing.flatMap((m) => m.partitions ?? []).map((p) => p.topic));
  const isMeasured = (t: RetentionView) => !unmeasured.has(t.topic);
  const [search, matches] = useSearch("Search topics");
  const rows = topics.filter((t) => matches(t.topic));
  return (
    <Card title="Effective retention" actions={search}>
      <Table
        label="Retention"
        stacked
        pageRows={10}
        rows={rows}
        empty={<Empty title="No topics to show" />}
        columns={[
          { title: "Topic", sort: (t) => t.topic, cell: (t) => <TopicLink topic={t.topic} /> },
          {
            title: "Size, all replicas",
            kind: "number",
            sort: (t) => Number(t.bytes),
            cell: (t) => formatSize(t.bytes, lacksLogs),
          },
          {
            title: "Per day, one replica",
            kind: "number",
            sort: (t) => Number(t.bytes_per_day),
            cell: (t) => formatSize(t.bytes_per_day, !isMeasured(t)),
          },
          {
            title: "Retention",
            sort: (t) => (t.growing && t.lasts_seconds) || Infinity,
            cell: (t) => (t.growing && isMeasured(t) ? <strong>{formatRetention(t)}</strong> : "–"),
          },
          {
            title: "Why",
            wide: true,
            kind: "fill",
            cell: (t) =>
              isMeasured(t) ? (
                <Explanation text={t.text} />
              ) : (
                <span class="lines">There is no forecast while a partition is unavailable.</span>
              ),
          },
        ]}
      />
      {rows.length > 0 && <Command name="explain topic" args={[rows[0].topic]} />}
    </Card>
  );
}

function Deletions({ deletions }: { deletions: RetentionTopicDeletions[] }) {
  return (
    <Card title="Recent early deletions">
      <Table
        label="Early deletions"
        stacked
        pageRows={10}
        rows={deletions.toSorted((a, b) => Date.parse(b.last) - Date.parse(a.last))}
        empty={<Empty title="No records were deleted before their retention time" />}
        columns={[
          { title: "Last (UTC)", cell: (d) => formatTime(Date.parse(d.last)) },
          { title: "Topic", cell: (d) => <TopicLink topic={d.topic} /> },
          { title: "Broker", kind: "number", cell: (d) => <BrokerLink id={d.broker} tab="disks" /> },
          { title: "Deleted", kind: "number", cell: (d) => formatBytes(d.bytes) },
          { title: "Reason", cell: (d) => (d.reason === "share" ? "disk share" : "disk pressure") },
          {
            title: "Unread by",
            cell: (d) =>
              Object.entries(d.unread_by_group ?? {}).map(([group, n]) => (
                <div>
                  <GroupLink group={group} /> {formatCount(n)}
                </div>
              )),
          },
        ]}
      />
    </Card>
  );
}

function WhatIf() {
  const [form, bind] = useForm({ topic: "", partitions: "", replicas: "", rate: "", configs: "", add: "", remove: "" });
  const [result, setResult] = useState<ExplainSimulation>();
  const { topic, partitions, replicas, rate } = form;
  const configs = splitLines(form.configs.replace(/ +(?=[\w.]+=)/g, "\n")); // a value such as "2 days" has a space
  const remove = form.remove.match(/\d+/g) ?? [];
  const action = useAction(async () => {
    setResult(undefined);
    const scenario = {
      topic,
      rate,
      configs,
      partitions: +partitions,
      replicas: +replicas,
      add_brokers: +form.add,
      remove_brokers: remove.map(Number),
    };
    setResult(await post("disks/simulate", scenario));
  });
  return (
    <Card title="What if?">
      <form class="stack" onSubmit={action.start}>
        <p class="muted">Forecast retention after a change of a topic or of the brokers. Nothing is changed.</p>
        <div class="fields">
          <Field label="Topic" placeholder="New or existing" {...bind("topic")} />
          <Field label="Produce rate per second" placeholder="5MB" {...bind("rate")} />
          <Field label="Partitions" type="number" min={1} {...bind("partitions")} />
          <Field label="Replicas of a new topic" type="number" min={1} {...bind("replicas")} />
          <Field label="Configs" placeholder="retention.ms=30d" {...bind("configs")} />
          <Field label="Brokers to add" type="number" min={1} {...bind("add")} />
          <Field label="Broker IDs to remove" placeholder="2, 3" pattern="[\d, ]*" {...bind("remove")} />
        </div>
        <div class="actions">
          <button class="primary" disabled={!topic && !form.add && remove.length === 0} aria-busy={action.busy}>
            Simulate
          </button>
        </div>
        {action.error}
      </form>
      {result && (
        <>
          {result.warning && <Notice tone="warning">{result.warning}</Notice>}
          <Table
            label="Simulated retention"
            stacked
            rows={result.topics}
            columns={[
              { title: "Topic", sort: (t) => t.topic, cell: (t) => t.topic },
              { title: "Current retention", cell: (t) => formatRetention(t.now) },
              {
                title: "Simulated retention",
                sort: (t) => t.then?.lasts_seconds ?? Infinity,
                cell: (t) => <strong>{formatRetention(t.then)}</strong>,
              },
              { title: "Limited by", cell: (t) => t.then && limits[t.then.limited_by] },
              {
                title: "Deleted soon",
                kind: "number",
                sort: (t) => Number(t.deleted_soon),
                cell: (t) => formatBytes(t.deleted_soon),
              },
            ]}
          />
          <Table
            label="Simulated disks"
            stacked
            rows={result.disks}
            columns={[
              { title: "Broker", cell: (d) => `Broker ${d.broker}` },
              { title: "Used", kind: "number", cell: (d) => formatBytes(d.used) },
              { title: "Ceiling", kind: "number", cell: (d) => formatBytes(d.ceiling) },
              {
                title: "Reached in",
                cell: (d) => (d.full_in_seconds === null ? "never" : formatDuration(d.full_in_seconds)),
              },
              { title: "Shortfall", kind: "number", cell: (d) => formatBytes(d.missing) },
            ]}
          />
        </>
      )}
      <Command
        name="simulate"
        flags={{
          topic,
          rate,
          partitions,
          replicas,
          config: configs,
          "add-brokers": form.add,
          "remove-brokers": remove.join(","),
        }}
      />
    </Card>
  );
}
