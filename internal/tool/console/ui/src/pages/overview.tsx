import { useContext, useEffect, useRef } from "preact/hooks";
import { get, useApi, usePoll, type Resource } from "../api";
import { HistoryCard, HistoryGaps, LiveChart, lacksHistory, useHistory } from "../chart";
import {
  Badge,
  BrokerLink,
  Card,
  Command,
  GroupLink,
  Load,
  Message,
  Page,
  Snippet,
  Stats,
  Table,
  TopicLink,
  type Tone,
} from "../components";
import { formatBytes, formatCount } from "../format";
import { Cause, HealthContext, isStale, listUnhealthy, StatusBadge, SubjectLinks } from "../health";
import { Moves, useMoves } from "../operations";
import { href } from "../route";
import type {
  BalanceStatus,
  Broker,
  Controller,
  DoctorFinding,
  DoctorReport,
  DoctorSubject,
  Health,
  HealthCause,
  NodeView,
} from "../types";
import { BackupSummary } from "./backup";
import { BrokerState, stateOfLiveBroker } from "./brokers";
import { Connect } from "./connect";

export function Overview() {
  const health = useContext(HealthContext).data;
  const isEmpty = health?.partitions === 0;
  const moves = useMoves();
  const diagnosis = useApi("doctor", 30_000);
  const kinds = health?.causes.map((cause) => cause.kind).join();
  useEffect(() => {
    if (diagnosis.data) diagnosis.reload(); // a new cause needs its remedy now
  }, [kinds]);
  return (
    <Page title="Overview">
      <HealthSummary findings={diagnosis.data?.findings ?? []} />
      <Connect isClusterEmpty={isEmpty} />
      <Charts />
      <Findings diagnosis={diagnosis} causes={health?.causes ?? []} />
      <Brokers operations={moves.data} />
      <BackupSummary />
      <Moves moves={moves} />
    </Page>
  );
}

/** Reports whether a finding of the doctor is about a cause in the health report. */
function isAbout(finding: DoctorFinding, cause: HealthCause): boolean {
  return finding.id === cause.kind || finding.summary === cause.summary;
}

function HealthSummary({ findings }: { findings: DoctorFinding[] }) {
  const health = useContext(HealthContext);
  return (
    <Card>
      <Load resource={health} needs="Cluster health needs DESCRIBE on the cluster.">
        {(h) => (
          <>
            <HealthStats health={h} failed={health.error !== undefined} />
            {h.causes.map((cause) => (
              <Cause key={cause.kind} cause={cause}>
                {findings.map((f) => isAbout(f, cause) && <Remedy finding={f} />)}
              </Cause>
            ))}
          </>
        )}
      </Load>
    </Card>
  );
}

/** failed means that health is an earlier report. */
function HealthStats({ health: h, failed }: { health: Health; failed: boolean }) {
  const up = `${h.brokers.length} of ${h.brokers.length + h.brokers_down.length}`;
  const unhealthy = listUnhealthy(h).length;
  const isBroker = [...h.brokers, ...h.brokers_down].includes(h.controller);
  const controller = isBroker ? (
    <BrokerLink id={h.controller}>Broker {h.controller}</BrokerLink>
  ) : (
    `Node ${h.controller}`
  );
  const linkPartitions = (count: number, condition?: string) =>
    count === 0 && isStale(h) ? "unknown" : <a href={href(["partitions"], { condition })}>{formatCount(count)}</a>;
  return (
    <Stats
      items={[
        ["Health", <StatusBadge status={failed ? undefined : h.status} />],
        ["Brokers up", <a href={href(["brokers"])}>{up}</a>],
        ["Controller", h.controller < 0 ? "none" : controller],
        ["Partitions", <a href={href(["topics"], { internal: 1 })}>{formatCount(h.partitions)}</a>],
        ["Impaired", linkPartitions(unhealthy)],
        ["Offline", linkPartitions(h.offline_partitions, "offline")],
      ]}
    />
  );
}

function Charts() {
  const history = useHistory({});
  if (lacksHistory(history)) {
    return (
      <div class="columns">
        <LiveThroughput />
        <LiveLag />
      </div>
    );
  }
  return (
    <>
      <div class="columns">
        <HistoryCard kind="records" history={history}>
          <ul class="ranking">
            {history.data?.busiest_topics.slice(0, 3).map((t) => (
              <li>
                <TopicLink topic={t.name} />
                <span>{formatBytes(t.value)}/s in and out</span>
              </li>
            ))}
          </ul>
        </HistoryCard>
        <HistoryCard kind="lag" history={history}>
          <ul class="ranking">
            {history.data?.lagging_groups.slice(0, 3).map((g) => (
              <li>
                <GroupLink group={g.name} />
                <span>{formatCount(g.value)}</span>
              </li>
            ))}
          </ul>
        </HistoryCard>
      </div>
      <div class="columns">
        <HistoryCard kind="bytes" history={history} />
        <HistoryCard kind="produce" history={history} />
        <HistoryCard kind="fetch" history={history} />
      </div>
      <HistoryGaps history={history} />
    </>
  );
}

/** Derives the throughput from end offsets, for lack of a history. */
function LiveThroughput() {
  const previous = useRef<{ time: number; ends: Map<string, bigint> } | null>(null);
  const rates = usePoll("offsets", 2000, async (signal) => {
    const sums = (await get("offsets", undefined, signal)).result;
    const before = previous.current;
    const now = (previous.current = {
      time: performance.now(),
      ends: new Map(sums.map((s) => [s.topic, BigInt(s.end)])),
    });
    if (!before) return { total: null, busiest: [] };
    const all = [...now.ends].map(([topic, end]) => ({
      topic,
      rate: (1000 * Number(end - (before.ends.get(topic) ?? end))) / (now.time - before.time),
    }));
    const active = all.filter((t) => t.rate > 0).sort((a, b) => b.rate - a.rate);
    return { total: active.reduce((sum, t) => sum + t.rate, 0), busiest: active.slice(0, 3) };
  });
  const total = rates.error ? null : (rates.data?.total ?? null);
  return (
    <Card title="Throughput">
      <Load resource={rates}>
        {({ busiest }) => (
          <>
            <LiveChart kind="records" sample={rates.error ?? rates.data} value={total} />
            <ul class="ranking">
              {busiest.map((t) => (
                <li>
                  <TopicLink topic={t.topic} />
                  <span>{formatCount(Math.ceil(t.rate))}/s</span>
                </li>
              ))}
            </ul>
          </>
        )}
      </Load>
    </Card>
  );
}

function LiveLag() {
  const groups = useApi("groups", 3000);
  const lagging = (groups.data ?? []).filter((g) => Number(g.lag) > 0).sort((a, b) => Number(b.lag) - Number(a.lag));
  const total =
    groups.data && !groups.error && !groups.incomplete && !groups.data.some((g) => g.unavailable)
      ? lagging.reduce((sum, g) => sum + Number(g.lag), 0)
      : null;
  return (
    <Card title="Consumer lag">
      <Load resource={groups}>
        {() => (
          <>
            <LiveChart kind="lag" sample={groups.error ?? groups.data} value={total} />
            <ul class="ranking">
              {lagging.slice(0, 3).map((g) => (
                <li>
                  <GroupLink group={g.group} />
                  <span>{formatCount(g.lag)}</span>
                </li>
              ))}
            </ul>
          </>
        )}
      </Load>
    </Card>
  );
}

const maxSubjects = 10;

function Subjects({ subjects }: { subjects: DoctorSubject[] }) {
  const distinct = [...new Map(subjects.map((s) => [JSON.stringify(s), s])).values()];
  if (distinct.length === 0) return null;
  return (
    <div class="list">
      {distinct.slice(0, maxSubjects).map((subject) => (
        <SubjectLinks subject={subject} />
      ))}
      {distinct.length > maxSubjects && `and ${formatCount(distinct.length - maxSubjects)} more`}
    </div>
  );
}

function Remedy({ finding: f }: { finding: DoctorFinding }) {
  return (
    <div class="stack remedy">
      <p>{f.fix}</p>
      {f.obstacles?.map((line) => (
        <p class="muted">
          <Message text={line} />
        </p>
      ))}
      {f.actions.map((a) => (
        <>
          {a.effect === "if-permanent" && <Badge tone="warning">If the failure is permanent:</Badge>}
          {a.effect === "loses-data" && <Badge tone="critical">This loses data:</Badge>}
          <Snippet text={a.command} />
        </>
      ))}
      {f.actions.length > 0 && <p class="muted">Add your connection flags, such as --bootstrap.</p>}
    </div>
  );
}

/** Shows what the doctor has found besides the causes. */
function Findings({ diagnosis, causes }: { diagnosis: Resource<DoctorReport>; causes: HealthCause[] }) {
  const isFurther = (f: DoctorFinding) => !causes.some((cause) => isAbout(f, cause));
  const isDenied = (skipped: { reason: string }) => skipped.reason === "unauthorized";
  return (
    <Card
      title="Doctor"
      actions={
        <button class="small" onClick={diagnosis.reload}>
          Check again
        </button>
      }
    >
      <Load resource={diagnosis}>
        {(d) => (
          <>
            {d.findings.length === 0 && d.skipped.every((s) => s.reason === "inapplicable") && (
              <p>
                <Badge tone="good">No problems found</Badge>
              </p>
            )}
            {d.findings.filter(isFurther).map((f, i) => (
              <details class="finding" key={f.id + i} open={i === 0 && f.severity === "critical"}>
                <summary>
                  <Badge tone={f.severity as Tone}>{f.severity}</Badge> <Message text={f.summary} />
                </summary>
                <div class="stack">
                  <ul>
                    {f.evidence.map((line) => (
                      <li>
                        <Message text={line} />
                      </li>
                    ))}
                    {f.symptoms?.map((s) => (
                      <li>
                        Effect: <Message text={s.summary} /> <Subjects subjects={s.subjects ?? []} />
                      </li>
                    ))}
                  </ul>
                  <Subjects subjects={f.subjects} />
                  <Remedy finding={f} />
                </div>
              </details>
            ))}
            {d.passed.length > 0 && <p class="muted">Passed: {d.passed.join(", ")}.</p>}
            {d.skipped.some(isDenied) && (
              <p class="muted">
                Not checked for lack of permissions:{" "}
                {[...new Set(d.skipped.filter(isDenied).map((s) => s.check))].join(", ")}.
              </p>
            )}
            {d.skipped.some((s) => !isDenied(s)) && (
              <details class="muted">
                <summary>Not checked</summary>
                <ul>
                  {d.skipped
                    .filter((s) => !isDenied(s))
                    .map((s) => (
                      <li>
                        {s.check} (<Message text={s.detail} />)
                      </li>
                    ))}
                </ul>
              </details>
            )}
          </>
        )}
      </Load>
      <Command name="doctor" />
    </Card>
  );
}

/** A broker, a member of the metadata quorum, or both. id is -1 for a voter whose metadata log belongs to no node. */
interface NodeRow {
  id: number;
  broker?: Broker;
  controller?: Controller;
  node?: NodeView;
}

function NodeName({ id, broker }: NodeRow) {
  if (broker) return <BrokerLink id={id}>Broker {id}</BrokerLink>;
  return <>{id < 0 ? "Voter without a node" : `Controller ${id}`}</>;
}

function NodeStatus({
  id,
  broker,
  controller,
  node,
  hasController,
  operations,
}: NodeRow & { hasController: boolean; operations?: BalanceStatus }) {
  if (id < 0) return <Badge tone="warning">Missing</Badge>;
  if (controller?.fenced) return <Badge tone="critical">Down</Badge>;
  if (broker?.fenced) return <BrokerState id={id} state="fenced" />;
  if (hasController && node?.down) return <Badge tone="warning">Lagging</Badge>;
  if (broker) return <BrokerState id={id} state={hasController ? stateOfLiveBroker(id, operations) : "unknown"} />;
  return hasController ? <Badge tone="good">Up</Badge> : <Badge>Unknown</Badge>;
}

function Brokers({ operations }: { operations?: BalanceStatus }) {
  return (
    <Card title="Brokers and quorum">
      <Load resource={useApi("cluster", 3000)}>
        {({ cluster, nodes }) => {
          const controllers = cluster.dedicated_controllers ?? [];
          const ids = [
            ...new Set([
              ...cluster.brokers.map((b) => b.id),
              ...controllers.map((c) => c.id),
              ...nodes.map((n) => n.node),
            ]),
          ].sort((a, b) => a - b);
          const rows = ids.map((id) => ({
            id,
            broker: cluster.brokers.find((b) => b.id === id),
            controller: controllers.find((c) => c.id === id),
            node: nodes.find((n) => n.node === id),
          }));
          return (
            <>
              <Table
                label="Brokers"
                stacked
                rows={rows}
                columns={[
                  { title: "Node", cell: (r) => <NodeName {...r} /> },
                  {
                    title: "Status",
                    cell: (r) => <NodeStatus {...r} hasController={cluster.controller >= 0} operations={operations} />,
                  },
                  {
                    title: "Address",
                    cell: (r) => (r.broker ? `${r.broker.host}:${r.broker.port}` : r.node?.address || "–"),
                  },
                  { title: "Rack", cell: (r) => r.broker?.rack || "–" },
                  { title: "Quorum role", cell: (r) => r.node?.role ?? "–" },
                  {
                    title: "Metadata lag",
                    kind: "number",
                    cell: (r) => formatCount(Number(r.node?.lag) >= 0 ? r.node?.lag : null),
                  },
                ]}
              />
              <p class="muted">
                Cluster {cluster.cluster_id}, Kafka protocol {cluster.protocol}.
              </p>
            </>
          );
        }}
      </Load>
      <Command name="cluster describe" />
    </Card>
  );
}
