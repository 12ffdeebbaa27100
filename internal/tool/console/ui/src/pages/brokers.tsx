import { useContext } from "preact/hooks";
import { useApi, type Resource } from "../api";
import { HistoryCharts } from "../chart";
import {
  Badge,
  BrokerLink,
  Card,
  Command,
  Empty,
  Load,
  Page,
  PartitionLink,
  Stats,
  Table,
  Tabs,
  useSearch,
  type Tone,
} from "../components";
import { ConfigTable } from "../configs";
import { escapeText, formatBytes, formatCount } from "../format";
import { ChangeButton, Checkbox, type ChangeProps } from "../forms";
import {
  capitalize,
  Cause,
  ConditionBadge,
  HealthContext,
  isStale,
  listProblems,
  useHealth,
  useMetadataTitle,
  useUnhealthy,
} from "../health";
import { hasBalancer, Moves, OperationForm, useMoves } from "../operations";
import { href, useParam } from "../route";
import type { BalanceStatus, BrokerView, HealthCause, ReplicaView } from "../types";
import { BrokerDisks } from "./disks";

const states: Record<string, [title: string, tone?: Tone]> = {
  up: ["Up", "good"],
  fenced: ["Fenced", "critical"],
  maintenance: ["Maintenance", "info"],
  decommissioning: ["Decommissioning", "info"],
};

/** Returns the causes that name a broker, with only its own faults. */
function useCausesOf(broker: number): HealthCause[] {
  return listProblems(useHealth())
    .map((cause) => {
      const subjects = cause.subjects.filter((s) => s.broker === broker);
      return { ...cause, subjects, faults: subjects.length };
    })
    .filter((cause) => cause.faults > 0);
}

/** Shows a broker's state. The health report overrides "up", which means only that the broker is not fenced. */
export function BrokerState({ id, state }: { id: number; state: string }) {
  const health = useHealth();
  const isDenied = useContext(HealthContext).error?.status === 403;
  const [worst] = useCausesOf(id);
  if (state !== "fenced" && health?.brokers_down.includes(id)) return <Badge tone="critical">Down</Badge>;
  if (state === "up" && worst)
    return (
      <Badge tone={worst.status === "critical" ? "critical" : "warning"}>
        {capitalize(worst.kind.replaceAll("-", " "))}
      </Badge>
    );
  if (state === "up" && isDenied) return <Badge>Up</Badge>;
  if (state === "up" && (!health || isStale(health))) return <Badge>Unknown</Badge>;
  const [title, tone] = states[state] ?? ["Unknown"];
  return <Badge tone={tone}>{title}</Badge>;
}

function ReplicasLink({ broker, count, leaders }: { broker: number; count: number; leaders?: boolean }) {
  return (
    <a href={href(["brokers", String(broker), "partitions"], { leaders: leaders ? 1 : "" })}>{formatCount(count)}</a>
  );
}

export function Brokers() {
  const titleOf = useMetadataTitle();
  return (
    <Page title="Brokers">
      <Card>
        <Load resource={useApi("brokers", 5000)}>
          {(brokers) => (
            <Table
              label="Brokers"
              stacked
              rows={brokers}
              columns={[
                {
                  title: "Broker",
                  sort: (b) => b.id,
                  cell: (b) => (
                    <>
                      <BrokerLink id={b.id}>Broker {b.id}</BrokerLink> {b.controller && <Badge>Controller</Badge>}
                    </>
                  ),
                },
                { title: "Status", cell: (b) => <BrokerState id={b.id} state={b.state} /> },
                {
                  title: titleOf("Leaders"),
                  kind: "number",
                  sort: (b) => b.leaders,
                  cell: (b) => <ReplicasLink broker={b.id} count={b.leaders} leaders />,
                },
                {
                  title: "Replicas",
                  kind: "number",
                  sort: (b) => b.replicas,
                  cell: (b) => <ReplicasLink broker={b.id} count={b.replicas} />,
                },
                { title: "Logs", kind: "number", sort: (b) => Number(b.size), cell: (b) => formatBytes(b.size) },
                { title: "Free", kind: "number", sort: (b) => Number(b.free), cell: (b) => formatBytes(b.free) },
                { title: "Address", cell: (b) => `${b.host}:${b.port}` },
                { title: "Rack", sort: (b) => b.rack, cell: (b) => b.rack || "–" },
              ]}
            />
          )}
        </Load>
        <Command name="broker list" />
      </Card>
    </Page>
  );
}

export function Broker({ id, tab = "partitions" }: { id: string; tab?: string }) {
  const detail = useApi("brokers/describe", 5000, { broker: id });
  const moves = useMoves();
  const broker = detail.data;
  return (
    <Page
      title={"Broker " + id}
      parent={["Brokers", "brokers"]}
      actions={broker && <Actions id={broker.id} moves={moves} />}
    >
      <Card>
        <Load resource={detail}>{(b) => <BrokerStats broker={b} operations={moves.data} />}</Load>
      </Card>
      {broker && (
        <>
          <Tabs
            base={["brokers", id]}
            current={tab}
            tabs={{ partitions: "Partitions", traffic: "Traffic", disks: "Disks", configs: "Configs" }}
          />
          {tab === "partitions" && (
            <>
              <Replicas broker={broker} />
              <Moves moves={moves} broker={broker.id} />
            </>
          )}
          {tab === "traffic" && <HistoryCharts broker={id} fallback={<Empty title="No history is available" />} />}
          {tab === "disks" && (
            <>
              <LogDirs id={id} />
              <BrokerDisks broker={broker.id} />
            </>
          )}
          {tab === "configs" && <Configs id={id} />}
        </>
      )}
    </Page>
  );
}

function stateOf(broker: BrokerView, operations?: BalanceStatus): string {
  if (broker.fenced) return "fenced";
  if (!broker.version) return "unknown"; // it did not respond
  return stateOfLiveBroker(broker.id, operations);
}

export function stateOfLiveBroker(id: number, operations?: BalanceStatus): string {
  if (operations?.decommissioning.includes(id)) return "decommissioning";
  if (operations?.maintenance.includes(id)) return "maintenance";
  return "up";
}

function BrokerStats({ broker, operations }: { broker: BrokerView; operations?: BalanceStatus }) {
  const { id, version, replicas } = broker;
  const causes = useCausesOf(id);
  const titleOf = useMetadataTitle();
  return (
    <>
      <Stats
        items={[
          ["Status", <BrokerState id={id} state={stateOf(broker, operations)} />],
          [
            titleOf("Leaders"),
            <ReplicasLink broker={id} count={replicas.filter((r) => r.leader === id).length} leaders />,
          ],
          ["Replicas", <ReplicasLink broker={id} count={replicas.length} />],
          ["Release", version?.release || "–"],
          ["Kafka protocol", version?.protocol ?? "–"],
        ]}
      />
      {causes.map((cause) => (
        <Cause key={cause.kind} cause={cause} />
      ))}
      <p class="muted">
        Its address is {broker.host}:{broker.port}
        {broker.rack && `, in rack ${escapeText(broker.rack)}`}.
        {!!version?.jocko_level &&
          ` Its release supports cluster features up to level ${version.jocko_level} (jocko.version).`}
      </p>
    </>
  );
}

function Actions({ id, moves }: { id: number; moves: Resource<BalanceStatus> }) {
  if (!hasBalancer(moves.data)) return null;
  const inMaintenance = moves.data.maintenance.includes(id);
  const isDecommissioning = moves.data.decommissioning.includes(id);
  // The keys close an open dialog if someone else changes the state, which would reverse the dialog's effect.
  return (
    <>
      <ChangeButton
        key={"maintenance " + inMaintenance}
        needs="alter_cluster"
        label={inMaintenance ? "End maintenance" : "Start maintenance"}
        done={moves.reload}
      >
        {(close) => <Maintenance id={id} cancel={inMaintenance} close={close} />}
      </ChangeButton>
      <ChangeButton
        key={"decommission " + isDecommissioning}
        needs="alter_cluster"
        label={isDecommissioning ? "Cancel decommissioning" : "Decommission"}
        done={moves.reload}
      >
        {(close) => <Decommission id={id} cancel={isDecommissioning} close={close} />}
      </ChangeButton>
    </>
  );
}

function Maintenance({ id, cancel, close }: { id: number; cancel: boolean } & ChangeProps) {
  return (
    <OperationForm
      title={cancel ? "End maintenance" : "Start maintenance"}
      close={close}
      operation={{ kind: "maintenance", broker: id, cancel }}
      command={{ name: "broker maintenance", args: [String(id)] }}
    >
      <p>
        {cancel
          ? `Broker ${id} leads its partitions again.`
          : `Broker ${id} keeps its replicas, but leads only the partitions that no other broker can lead. ` +
            "No reassignments start until the maintenance ends."}
      </p>
    </OperationForm>
  );
}

function Decommission({ id, cancel, close }: { id: number; cancel: boolean } & ChangeProps) {
  return (
    <OperationForm
      title={cancel ? "Cancel decommissioning" : "Decommission broker"}
      close={close}
      confirm={cancel ? undefined : String(id)}
      operation={{ kind: "decommission", broker: id, cancel }}
      command={{ name: "broker decommission", args: [String(id)] }}
    >
      <p>
        {cancel
          ? "Running moves are reverted. Finished moves stay."
          : `This moves all replicas off broker ${id} and takes it out of the metadata quorum. ` +
            "Stop the node when the command below has finished."}
      </p>
    </OperationForm>
  );
}

function Replicas({ broker }: { broker: BrokerView }) {
  const [search, matches] = useSearch("Search topics");
  const [leaders, setLeaders] = useParam("leaders");
  const titleOf = useMetadataTitle();
  const unhealthy = useUnhealthy();
  const conditionOf = (r: ReplicaView) => unhealthy.get(r.topic)?.find((p) => p.partition === r.partition)?.condition;
  const describeCondition = (r: ReplicaView) => {
    const condition = conditionOf(r);
    return condition && <ConditionBadge condition={condition} />;
  };
  const describeRole = (r: ReplicaView) => {
    if (r.leader === broker.id) return "Leader";
    return r.in_sync ? "Follower" : <Badge tone="warning">Out of sync</Badge>;
  };
  return (
    <Card>
      <div class="actions">
        {search}
        <Checkbox label="Only leaders" value={!!leaders} set={(on) => setLeaders(on ? "1" : "")} />
      </div>
      <Table
        label="Replicas"
        stacked
        pageRows={20}
        rows={broker.replicas.filter((r) => matches(r.topic) && (!leaders || r.leader === broker.id))}
        empty={<Empty title="No replicas to show" />}
        columns={[
          { title: "Partition", cell: (r) => <PartitionLink {...r} /> },
          unhealthy.size > 0 && { title: "Problem", cell: describeCondition },
          { title: titleOf("Role"), sort: (r) => +r.in_sync + +(r.leader === broker.id), cell: describeRole },
          {
            title: titleOf("Leader"),
            sort: (r) => r.leader,
            cell: (r) =>
              r.leader < 0 ? (
                <Badge tone="critical">Offline</Badge>
              ) : (
                <BrokerLink id={r.leader}>Broker {r.leader}</BrokerLink>
              ),
          },
        ]}
      />
    </Card>
  );
}

function LogDirs({ id }: { id: string }) {
  return (
    <Card title="Log directories">
      <Load resource={useApi("brokers/log-dirs", 10_000, { broker: id })}>
        {(dirs) => (
          <Table
            label="Log directories"
            stacked
            empty={<Empty title="No log directories" />}
            rows={dirs}
            columns={[
              {
                title: "Directory",
                cell: (d) => (
                  <>
                    <code class="name">{escapeText(d.dir)}</code> {d.error && <Badge tone="critical">Offline</Badge>}
                  </>
                ),
              },
              { title: "Replicas", kind: "number", cell: (d) => formatCount(d.error ? null : d.replicas) },
              { title: "Logs", kind: "number", cell: (d) => formatBytes(d.error ? null : d.bytes) },
              { title: "Free", kind: "number", cell: (d) => formatBytes(d.usable) },
              { title: "Capacity", kind: "number", cell: (d) => formatBytes(d.total) },
            ]}
          />
        )}
      </Load>
    </Card>
  );
}

function Configs({ id }: { id: string }) {
  return (
    <Card>
      <ConfigTable configs={useApi("brokers/configs", 30_000, { broker: id })} />
      <Command name="config describe broker" args={[id]} flags={{ all: true }} />
    </Card>
  );
}
