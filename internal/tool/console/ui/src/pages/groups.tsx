import type { ComponentChildren } from "preact";
import { post, useApi } from "../api";
import type { Group, GroupView, TopicPartitions } from "../types";
import { HistoryCharts, LiveChart } from "../chart";
import {
  Badge,
  BrokerLink,
  Card,
  Command,
  Empty,
  GroupLink,
  Load,
  Name,
  Notice,
  Page,
  Stats,
  Table,
  TopicLink,
  useSearch,
} from "../components";
import { escapeText, formatAge, formatCount, formatIDs, plural } from "../format";
import { ChangeButton, ChangeForm } from "../forms";
import { href } from "../route";
import { ResetOffsets } from "./groups/reset";

function GroupState({ state }: { state: string }) {
  return (
    <Badge tone={state === "Stable" ? "good" : state === "Empty" || state === "Dead" ? undefined : "warning"}>
      {state}
    </Badge>
  );
}

export function PartitionList({ list }: { list: TopicPartitions[] }) {
  return (
    <>
      {list.length
        ? list.map((t) => (
            <div class="name">
              <TopicLink topic={t.topic} /> {formatIDs(t.partitions)}
            </div>
          ))
        : "–"}
    </>
  );
}

function GroupTable({ groups, empty }: { groups: GroupView[]; empty: ComponentChildren }) {
  const describeType = (g: GroupView) =>
    g.type === "classic" && g.protocol_type && g.protocol_type !== "consumer"
      ? `classic (${escapeText(g.protocol_type)})`
      : g.type;
  return (
    <Table
      label="Groups"
      rows={groups}
      id={(g) => g.group}
      empty={empty}
      columns={[
        { title: "Group", sort: (g) => g.group, cell: (g) => <GroupLink group={g.group} /> },
        { title: "Type", secondary: true, sort: (g) => g.type, cell: describeType },
        { title: "State", sort: (g) => g.state, cell: (g) => <GroupState state={g.state} /> },
        {
          title: "Topics",
          secondary: true,
          cell: (g) =>
            g.error ? (
              <span class="muted name">{escapeText(g.error)}</span>
            ) : (
              <span class="list">
                {g.topics.slice(0, 3).map((t) => (
                  <TopicLink topic={t} />
                ))}
                {g.topics.length > 3 && `+${g.topics.length - 3}`}
              </span>
            ),
        },
        {
          title: "Members",
          secondary: true,
          kind: "number",
          sort: (g) => g.members,
          cell: (g) => formatCount(g.error && g.members === 0 ? null : g.members),
        },
        { title: "Lag", kind: "number", sort: (g) => Number(g.lag), cell: (g) => formatCount(g.lag) },
        {
          title: "Oldest unread",
          kind: "number",
          sort: (g) => g.lag_seconds ?? -1,
          cell: (g) => formatAge(g.lag_seconds),
        },
        groups.some((g) => g.deleted_unread) && {
          title: "Deleted unread",
          secondary: true,
          kind: "number",
          sort: (g) => Number(g.deleted_unread ?? 0),
          cell: (g) => formatCount(g.deleted_unread ?? 0),
        },
      ]}
    />
  );
}

/** Shows the groups that consume a topic, with their lag in it. */
export function Consumers({ topic }: { topic: string }) {
  return (
    <Card>
      <Load resource={useApi("groups", 5000, { topic })}>
        {(groups) => (
          <GroupTable
            groups={groups}
            empty={<Empty title="No group consumes this topic">Only groups that you may describe are listed.</Empty>}
          />
        )}
      </Load>
    </Card>
  );
}

export function Groups() {
  const [search, matches, text] = useSearch("Search groups and their topics");
  return (
    <Page title="Groups">
      <Card>
        <div class="actions">{search}</div>
        <Load resource={useApi("groups", 5000)}>
          {(all) => (
            <GroupTable
              groups={all.filter((g) => matches(g.group, ...g.topics))}
              empty={
                text ? (
                  <Empty title="No group matches" />
                ) : (
                  <Empty title="No groups yet">A group appears when a consumer joins it or commits an offset.</Empty>
                )
              }
            />
          )}
        </Load>
        <Command name="group list" />
      </Card>
    </Page>
  );
}

export function Group({ group }: { group: string }) {
  const detail = useApi("groups/describe", 2000, { group });
  const known = detail.data?.partitions.filter((p) => p.lag !== null) ?? [];
  const lag = known.length > 0 ? String(known.reduce((sum, p) => sum + BigInt(p.lag!), 0n)) : null;
  const deletedUnread = known.reduce((sum, p) => sum + BigInt(p.deleted_unread ?? 0), 0n);
  const ages = known.map((p) => p.lag_seconds);
  const age = ages.length > 0 && !ages.includes(null) ? (ages as number[]).reduce((a, b) => Math.max(a, b)) : null;
  const atLeast = detail.data?.partial ? "≥ " : "";
  const liveLag = (
    <Card title="Consumer lag">
      <LiveChart
        kind="lag"
        sample={detail.error ?? detail.data}
        value={lag === null || detail.error || detail.data?.partial ? null : Number(lag)}
      />
    </Card>
  );
  const actions = detail.data && (
    <>
      <ChangeButton label="Reset offsets" needs="reset_offsets" done={detail.reload}>
        {(close) => <ResetOffsets group={group} detail={detail.data!} close={close} />}
      </ChangeButton>
      <ChangeButton label="Delete" needs="delete_group">
        {(close) => (
          <ChangeForm
            title="Delete group"
            close={close}
            destructive
            command={{ name: "group delete", args: [group] }}
            apply={() => post("groups/delete", { group }).then(() => location.assign(href(["groups"])))}
          >
            <p>
              This permanently deletes{" "}
              <strong>
                <Name text={group} />
              </strong>{" "}
              and its offsets. It must have no members.
            </p>
          </ChangeForm>
        )}
      </ChangeButton>
    </>
  );
  return (
    <Page title={group} parent={["Groups", "groups"]} actions={actions}>
      <Load resource={detail}>
        {(g) => (
          <>
            {deletedUnread > 0n && (
              <Notice tone="warning">
                Retention or a trim deleted {plural(String(deletedUnread), "offset")} that this group had not read. The
                lag counts only the offsets that remain.
              </Notice>
            )}
            <Card>
              <Stats
                items={[
                  ["State", <GroupState state={g.state} />],
                  ["Type", g.type],
                  ["Members", formatCount(g.members.length)],
                  ["Lag", lag === null ? "–" : atLeast + formatCount(lag)],
                  ["Oldest unread", age === null ? "–" : atLeast + formatAge(age)],
                  [
                    "Assignor",
                    g.assignor ? (
                      <small>
                        <Name text={g.assignor} />
                      </small>
                    ) : (
                      "–"
                    ),
                  ],
                  ["Coordinator", <BrokerLink id={g.coordinator}>Broker {g.coordinator}</BrokerLink>],
                ]}
              />
            </Card>
            <HistoryCharts group={group} fallback={liveLag} />
            <Card title="Offsets">
              <Table
                label="Offsets"
                rows={g.partitions}
                empty={<Empty title="No offsets are committed" />}
                columns={[
                  { title: "Topic", sort: (p) => p.topic, cell: (p) => <TopicLink topic={p.topic} /> },
                  { title: "Partition", kind: "number", cell: (p) => p.partition },
                  {
                    title: g.type === "share" ? "Start offset" : "Committed",
                    secondary: true,
                    kind: "number",
                    cell: (p) =>
                      p.error ??
                      (p.current === null ? (
                        "–"
                      ) : (
                        <a
                          href={href(["topics", p.topic, "records"], {
                            partition: p.partition,
                            from: "offset",
                            at: p.current,
                          })}
                        >
                          {formatCount(p.current)}
                        </a>
                      )),
                  },
                  { title: "End offset", secondary: true, kind: "number", cell: (p) => formatCount(p.end) },
                  { title: "Lag", kind: "number", sort: (p) => Number(p.lag), cell: (p) => formatCount(p.lag) },
                  {
                    title: "Oldest unread",
                    kind: "number",
                    sort: (p) => p.lag_seconds ?? -1,
                    cell: (p) => formatAge(p.lag_seconds),
                  },
                  deletedUnread > 0n && {
                    title: "Deleted unread",
                    secondary: true,
                    kind: "number",
                    sort: (p) => Number(p.deleted_unread ?? 0),
                    cell: (p) => formatCount(p.deleted_unread ?? 0),
                  },
                  { title: "Member", secondary: true, cell: (p) => (p.member ? <Name text={p.member} /> : "–") },
                ]}
              />
              <Command name="group lag" args={[group]} />
            </Card>
            <Card title="Members">
              <Table
                label="Members"
                stacked
                rows={g.members}
                empty={<Empty title="No members" />}
                columns={[
                  { title: "Member", cell: (m) => <Name text={m.member} /> },
                  { title: "Client ID", sort: (m) => m.client, cell: (m) => <Name text={m.client} /> },
                  g.members.some((m) => m.instance) && {
                    title: "Instance ID",
                    cell: (m) => (m.instance ? <Name text={m.instance} /> : "–"),
                  },
                  { title: "Host", sort: (m) => m.host, cell: (m) => m.host },
                  { title: "Assignment", wide: true, cell: (m) => <PartitionList list={m.assignment} /> },
                  g.type === "streams" && {
                    title: "Active tasks",
                    cell: (m) => <Name text={m.streams?.active?.join(", ") || "–"} />,
                  },
                  g.type === "streams" && {
                    title: "Standby tasks",
                    cell: (m) => <Name text={m.streams?.standby?.join(", ") || "–"} />,
                  },
                ]}
              />
              <Command name="group describe" args={[group]} />
            </Card>
          </>
        )}
      </Load>
    </Page>
  );
}
