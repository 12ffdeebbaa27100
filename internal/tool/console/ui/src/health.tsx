// The cluster's health report, which the frame polls once for all pages, and the views of it.
import { createContext, type ComponentChildren } from "preact";
import { useContext, useMemo } from "preact/hooks";
import { get, usePoll, type Resource } from "./api";
import { Badge, BrokerLink, GroupLink, Message, PartitionLink, TopicLink, type Tone } from "./components";
import { escapeText, formatCount, formatDuration, plural } from "./format";
import { href } from "./route";
import type { DoctorSubject, Health, HealthCause, HealthSubject } from "./types";

export const HealthContext = createContext<Resource<Health>>(null!);

/** A request that takes longer fails, so that a server that hangs cannot keep an earlier status on display. */
const timeoutMs = 15_000;

export function usePollHealth(): Resource<Health> {
  return usePoll("health", 3000, (signal) =>
    get("health", undefined, AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)])),
  );
}

/** Returns the current report. It is undefined while it loads, and if the latest request failed. */
export function useHealth(): Health | undefined {
  const { data, error } = useContext(HealthContext);
  return error ? undefined : data;
}

/** Reports whether the leaders, ISRs and brokers of a report are only the last known ones. */
export function isStale(health: Health): boolean {
  return health.controller < 0 || Number(health.metadata_age_ms) > 0;
}

/** Returns the title of a column from the metadata, which says so if that is stale. */
export function useMetadataTitle(): (title: string) => string {
  const health = useHealth();
  return (title) => (health && isStale(health) ? `${title} (last known)` : title);
}

const statuses: Record<string, [title: string, tone?: Tone]> = {
  healthy: ["Healthy", "good"],
  degraded: ["Degraded", "warning"],
  critical: ["Critical", "critical"],
};

function describeStatus(status = ""): [title: string, tone?: Tone] {
  return statuses[status] ?? ["Unknown"];
}

export function StatusBadge({ status }: { status?: string }) {
  const [title, tone] = describeStatus(status);
  return <Badge tone={tone}>{title}</Badge>;
}

/** The conditions of an unhealthy partition, the most severe first. A text follows a count, as in "3 offline". */
export const conditions: Record<string, { text: string; tone?: Tone }> = {
  offline: { text: "offline", tone: "critical" },
  unreadable: { text: "unreadable", tone: "critical" },
  under_min_isr: { text: "below min ISR", tone: "critical" },
  unwritable: { text: "not accepting writes", tone: "critical" },
  unknown: { text: "in an unknown state" },
  under_replicated: { text: "under-replicated", tone: "warning" },
};

/** Also describes a condition that a later version has added. */
export function describeCondition(condition: string): { text: string; tone?: Tone } {
  return conditions[condition] ?? { text: condition, tone: "warning" };
}

export function ConditionBadge({ condition }: { condition: string }) {
  const { text, tone } = describeCondition(condition);
  return <Badge tone={tone}>{text}</Badge>;
}

export interface UnhealthyPartition {
  topic: string;
  partition: number;
  condition: string;
  cause: HealthCause;
}

export function listUnhealthy(health: Health): UnhealthyPartition[] {
  return health.causes.flatMap((cause) =>
    cause.symptoms.flatMap(({ condition, partitions }) => partitions.map((p) => ({ ...p, condition, cause }))),
  );
}

/** Returns the unhealthy partitions by topic. */
export function useUnhealthy(): Map<string, UnhealthyPartition[]> {
  const health = useHealth();
  return useMemo(() => {
    const byTopic = new Map<string, UnhealthyPartition[]>();
    for (const p of health ? listUnhealthy(health) : []) {
      if (!byTopic.has(p.topic)) byTopic.set(p.topic, []);
      byTopic.get(p.topic)!.push(p);
    }
    return byTopic;
  }, [health]);
}

export function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** Returns the causes without the notices, which need no action. */
export function listProblems(health?: Health): HealthCause[] {
  return health?.causes.filter((cause) => cause.status !== "healthy") ?? [];
}

function summarize(health: Health, namesCause: boolean): string {
  const [first, ...others] = listProblems(health);
  if (!first) return "";
  const sentences = namesCause ? [capitalize(first.summary) + "."] : [];
  if (namesCause && others.length > 0) sentences.push(plural(others.length, "further problem") + ".");
  if (isStale(health)) {
    const age = Number(health.metadata_age_ms);
    sentences.push(`Pages show the last known state${age > 0 ? `, from ${formatDuration(age / 1000)} ago` : ""}.`);
  }
  return escapeText(sentences.join(" "));
}

/** Shows a problem or a failed check at the top of every page. The overview lists the causes itself. */
export function HealthBanner({ isOverview }: { isOverview: boolean }) {
  const { data, error } = useContext(HealthContext);
  const health = useHealth();
  let text = "";
  if (health) text = summarize(health, !isOverview);
  else if (error && error.status !== 403) text = `The health check failed: ${error.message}.`;
  if (error && data?.causes.length) text += ` At the last check, ${escapeText(data.causes[0].summary)}.`;
  if (text === "") return null;
  const [title, tone] = describeStatus(health?.status);
  return (
    <section class={"banner " + (tone ?? "neutral")} aria-label="Cluster health">
      {/* Only the status is announced, because the age in the text changes with every poll. */}
      <strong role="status">{title}</strong>
      <Message text={text} />
      {!isOverview && listProblems(health).length > 0 && <a href={href([""])}>Show causes</a>}
    </section>
  );
}

/** Links to each part of what a finding is about. */
export function SubjectLinks({ subject: { broker, dir, topic, partition, group } }: { subject: DoctorSubject }) {
  return (
    <span>
      {group !== undefined && <GroupLink group={group} />}
      {group !== undefined && topic && " in "}
      {topic &&
        (partition === undefined ? <TopicLink topic={topic} /> : <PartitionLink topic={topic} partition={partition} />)}
      {broker !== undefined && (topic || group !== undefined) && (dir ? " in " : " on ")}
      {broker !== undefined && (
        <BrokerLink id={broker} tab={dir ? "disks" : undefined}>
          {dir ? `${escapeText(dir)} on broker ${broker}` : `broker ${broker}`}
        </BrokerLink>
      )}
    </span>
  );
}

function Fault({ broker, dir, partition, detail, is_controller }: HealthSubject) {
  if (is_controller) return <>{escapeText([`Controller ${broker}`, dir, detail].filter(Boolean).join(": "))}</>;
  if (broker < 0 && !partition) return <>{escapeText(detail ?? "")}</>;
  return (
    <>
      <SubjectLinks subject={{ ...partition, dir, broker: broker < 0 ? undefined : broker }} />
      {detail && ": " + escapeText(detail)}
    </>
  );
}

const maxFaults = 5;
const maxExamples = 3;

/** Shows a root cause with its faults and its effects on partitions. */
export function Cause({ cause, children }: { cause: HealthCause; children?: ComponentChildren }) {
  const faults = cause.subjects.filter((s) => s.broker >= 0 || s.partition || s.detail).slice(0, maxFaults);
  return (
    <div class="cause">
      <h3>
        {cause.status === "healthy" ? <Badge tone="info">Notice</Badge> : <StatusBadge status={cause.status} />}{" "}
        <Message text={capitalize(cause.summary)} />
      </h3>
      <ul>
        {faults.map((subject) => (
          <li>
            <Fault {...subject} />
          </li>
        ))}
        {cause.faults > maxFaults && <li>and {formatCount(cause.faults - maxFaults)} more</li>}
        {cause.symptoms.map(({ condition, partitions }) => (
          <li>
            Effect:{" "}
            <a href={href(["partitions"], { condition, cause: cause.kind })}>
              {plural(partitions.length, "partition")} {describeCondition(condition).text}
            </a>{" "}
            ({partitions.slice(0, maxExamples).map((p, i) => [i > 0 && ", ", <PartitionLink {...p} />])}
            {partitions.length > maxExamples && ", …"})
          </li>
        ))}
      </ul>
      {children}
    </div>
  );
}
