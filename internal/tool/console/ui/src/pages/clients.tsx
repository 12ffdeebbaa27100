// Who is connected, and which topics they use.
import { useApi } from "../api";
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
  Table,
  TopicLink,
  useSearch,
} from "../components";
import { escapeText, formatBytes, formatCompact, formatCount, formatDuration } from "../format";
import { hrefWith, useParam } from "../route";
import type { ClientRow, ClientTopic } from "../types";

export function Clients() {
  return (
    <Page title="Clients">
      <ClientTable />
    </Page>
  );
}

/** Lists the topics that a client writes, or those that it reads. */
function TopicLine({ verb, topics }: { verb: string; topics: ClientTopic[] }) {
  if (topics.length === 0) return null;
  return (
    <div>
      <span class="muted">{verb}</span> {topics.map((t, i) => [i > 0 && ", ", <TopicLink topic={t.topic} />])}
    </div>
  );
}

function Topics({ client: { topics, more_topics } }: { client: ClientRow }) {
  if (topics.length === 0) return <>–</>;
  return (
    <div>
      <TopicLine verb="writes" topics={topics.filter((t) => t.write_idle_ms !== null)} />
      <TopicLine verb="reads" topics={topics.filter((t) => t.read_idle_ms !== null)} />
      {more_topics > 0 && <div class="muted">and {formatCount(more_topics)} more</div>}
    </div>
  );
}

function formatRate(bytesPerSecond: number): string {
  return formatBytes(Math.round(bytesPerSecond)) + "/s";
}

/** Lists the clients of the cluster or of one topic, the busiest first. */
export function ClientTable({ topic }: { topic?: string }) {
  const [field, , search] = useSearch("Search clients");
  const [user] = useParam("user");
  const list = useApi("clients", 5000, { topic: topic ?? "", user, search });
  return (
    <Card>
      <div class="actions">
        {field}
        {user && (
          <span>
            Only the user <Name text={user} />. <a href={hrefWith({ user: "" })}>Show all users</a>
          </span>
        )}
      </div>
      <Load resource={list}>
        {({ supported, restricted, lacks_topics, clients, total }) => {
          if (!supported)
            return <Empty title="This cluster does not list its clients">Only Jocko's brokers track them.</Empty>;
          return (
            <>
              {restricted && !topic && (
                <Notice>
                  Without DESCRIBE on the cluster, you see only the clients of the topics that you may describe.
                </Notice>
              )}
              {lacks_topics && (
                <Notice tone="warning">
                  A broker has more clients and topics than it can track, so some topics are missing.
                </Notice>
              )}
              {total > clients.length && (
                <Notice>
                  Showing the {formatCount(clients.length)} busiest of {formatCount(total)} clients. Search to find
                  others.
                </Notice>
              )}
              <Table
                label="Clients"
                stacked
                rows={clients}
                id={(c) => JSON.stringify([c.user, c.client_id, c.software, c.version, c.address])}
                empty={
                  search || user ? (
                    <Empty title="No client matches" />
                  ) : (
                    <Empty title="No clients">
                      Clients that have written or read in the last ten minutes appear here.
                    </Empty>
                  )
                }
                columns={[
                  {
                    title: "Client",
                    sort: (c) => c.client_id,
                    cell: (c) => (
                      <div>
                        <Name text={c.client_id} />
                        <div class="muted">{escapeText(`${c.software} ${c.version}`)}</div>
                      </div>
                    ),
                  },
                  {
                    title: "User",
                    sort: (c) => c.user,
                    cell: (c) => (
                      <div>
                        <a href={hrefWith({ user: c.user })}>
                          <Name text={c.user} />
                        </a>
                        <div class="muted">{c.address}</div>
                      </div>
                    ),
                  },
                  { title: "Topics", wide: true, cell: (c) => <Topics client={c} /> },
                  {
                    title: "Connections",
                    kind: "number",
                    sort: (c) => c.connections,
                    cell: (c) => (c.connections > 0 ? formatCount(c.connections) : <Badge>Disconnected</Badge>),
                  },
                  {
                    title: "In",
                    kind: "number",
                    sort: (c) => c.bytes_in_per_second,
                    cell: (c) => formatRate(c.bytes_in_per_second),
                  },
                  {
                    title: "Out",
                    kind: "number",
                    sort: (c) => c.bytes_out_per_second,
                    cell: (c) => formatRate(c.bytes_out_per_second),
                  },
                  !restricted && {
                    title: "Requests",
                    kind: "number",
                    sort: (c) => c.requests_per_second ?? 0,
                    cell: (c) => formatCompact(c.requests_per_second ?? 0) + "/s",
                  },
                  {
                    title: "Idle",
                    kind: "number",
                    sort: (c) => Number(c.idle_ms ?? Infinity),
                    cell: (c) => (c.idle_ms === null ? "–" : formatDuration(Math.floor(Number(c.idle_ms) / 1000))),
                  },
                ]}
              />
            </>
          );
        }}
      </Load>
      <Command name="client list" flags={{ topic, user }} />
    </Card>
  );
}

/** Names the clients of a topic in the dialog that deletes it. */
export function TopicUse({ topic }: { topic: string }) {
  const { data, error } = useApi("topics/use", 5000, { topic });
  if (error) return <Notice tone="warning">It is unknown which clients still use this topic.</Notice>;
  if (!data?.length) return null;
  return (
    <Notice tone="warning">
      <div>
        This topic may still be in use:
        <ul>
          {data.map((sentence) => (
            <li>
              <Message text={sentence} />
            </li>
          ))}
        </ul>
      </div>
    </Notice>
  );
}
