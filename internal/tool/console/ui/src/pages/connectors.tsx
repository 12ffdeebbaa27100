// The connectors and tasks of Kafka Connect, as its status topics have them.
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
  type Tone,
} from "../components";
import { escapeText, formatTime } from "../format";
import { capitalize } from "../health";
import type { ConnectorsConnector as Connector, ConnectorsTask as ConnectorTask } from "../types";

const tones: Record<string, Tone> = {
  RUNNING: "good",
  FAILED: "critical",
  NO_WORKER: "critical",
  UNASSIGNED: "warning",
};

function StateBadge({ state }: { state: string }) {
  return <Badge tone={tones[state]}>{escapeText(capitalize(state.toLowerCase().replaceAll("_", " ")))}</Badge>;
}

/** Returns the state that needs the most attention, because a connector stays running when its tasks have failed. */
function findWorstState({ state, tasks }: Connector): string {
  const states = [state, ...tasks.map((t) => t.state)];
  return ["FAILED", "NO_WORKER"].find((bad) => states.includes(bad)) ?? state;
}

function Failure({ connector, task }: { connector: Connector; task?: ConnectorTask }) {
  const { state, error, trace, worker, since } = task ?? connector;
  if (state !== "FAILED") return null;
  return (
    <div class="cause">
      <h3>
        <StateBadge state={state} /> {task ? `Task ${task.id} of ` : "Connector "}
        <Name text={connector.name} />
      </h3>
      <p>{escapeText(error)}</p>
      <details>
        <summary>
          Stack trace from <Name text={worker} />, {formatTime(since)} UTC
        </summary>
        <pre tabIndex={0}>{escapeText(trace.replaceAll("\t", "  "), true)}</pre>
      </details>
    </div>
  );
}

export function Connectors() {
  const [field, matches] = useSearch("Search connectors");
  const report = useApi("connectors", 10_000);
  return (
    <Page title="Connectors">
      <Load resource={report}>
        {({ connectors, gap }) => {
          const shown = connectors.filter((c) => matches(c.name));
          const failed = shown.filter((c) => findWorstState(c) === "FAILED");
          return (
            <>
              {gap && (
                <Notice tone="warning">
                  <Message text={capitalize(gap) + "."} />
                </Notice>
              )}
              <Card>
                <div class="actions">{field}</div>
                <Table
                  label="Connectors"
                  stacked
                  rows={shown}
                  id={(c) => JSON.stringify([c.status_topic, c.name])}
                  empty={
                    connectors.length > 0 ? (
                      <Empty title="No connector matches" />
                    ) : (
                      <Empty title="No connectors found">
                        The connectors of Kafka Connect appear here if you may read its status topic.
                      </Empty>
                    )
                  }
                  columns={[
                    { title: "Connector", sort: (c) => c.name, cell: (c) => <Name text={c.name} /> },
                    { title: "State", sort: findWorstState, cell: (c) => <StateBadge state={findWorstState(c)} /> },
                    {
                      title: "Running tasks",
                      cell: (c) => `${c.tasks.filter((t) => t.state === "RUNNING").length} of ${c.tasks.length}`,
                    },
                    { title: "Worker", sort: (c) => c.worker, cell: (c) => <Name text={c.worker} /> },
                    { title: "Status topic", cell: (c) => <TopicLink topic={c.status_topic} /> },
                  ]}
                />
                <Command name="connector list" />
              </Card>
              {failed.length > 0 && (
                <Card title="Failures">
                  <p class="muted">
                    Connect does not restart a failed task. Remove the cause, and restart the task through a worker's
                    REST API.
                  </p>
                  {failed.map((connector) => [
                    <Failure connector={connector} />,
                    connector.tasks.map((task) => <Failure connector={connector} task={task} />),
                  ])}
                </Card>
              )}
            </>
          );
        }}
      </Load>
    </Page>
  );
}
