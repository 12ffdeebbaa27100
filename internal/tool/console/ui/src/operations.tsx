// Replica moves, and the dialog that previews and starts the controller's operations.
import { ApiError, get, post, usePoll, type Body, type Resource } from "./api";
import {
  BrokerLink,
  BrokerList,
  Badge,
  Card,
  Command,
  Empty,
  Load,
  Notice,
  PartitionLink,
  Table,
  TopicLink,
  type Children,
  type CommandLine,
} from "./components";
import { escapeText, formatBytes, formatDuration, plural } from "./format";
import { ChangeForm, Checkbox, useForm, type ChangeProps } from "./forms";
import { useHealth } from "./health";
import type { BalanceBlocked, BalanceMove, BalanceStatus } from "./types";

export function useMoves(): Resource<BalanceStatus> {
  // Without a controller, the request would hold one of the server's few slots until it times out.
  const lacksController = useHealth()?.controller === -1;
  return usePoll("reassignments " + lacksController, 3000, async (signal) => {
    if (lacksController) throw new ApiError("the moves are unknown while the cluster has no controller", 0);
    return get("reassignments", undefined, signal);
  });
}

/** Reports whether a status is that of Jocko's balancer. Apache Kafka has only reassignments. */
export function hasBalancer(status: BalanceStatus | undefined): status is BalanceStatus {
  return status !== undefined && status.state !== "";
}

function describeRemaining(status: BalanceStatus): string {
  if (Number(status.remaining_bytes) === 0) return "";
  return `Copying ${formatBytes(status.remaining_bytes)} takes about ${formatDuration(Number(status.estimate_ms) / 1000)}.`;
}

function ReplicaChange({ move }: { move: BalanceMove }) {
  return (
    <>
      <BrokerList ids={move.from} /> → <BrokerList ids={move.to} />
    </>
  );
}

function BlockedMoves({ blocked }: { blocked: BalanceBlocked[] }) {
  return (
    <Table
      label="Blocked moves"
      stacked
      pageRows={5}
      rows={blocked}
      columns={[
        { title: "Blocked", cell: (b) => <PartitionLink {...b} /> },
        { title: "Cause", kind: "fill", cell: (b) => <span class="name">{escapeText(b.cause)}</span> },
      ]}
    />
  );
}

/** Shows the moves of the cluster, or only those of a topic or of the replicas on a broker. */
export function Moves({ moves, topic, broker }: { moves: Resource<BalanceStatus>; topic?: string; broker?: number }) {
  const isSelected = (moved: string, brokers: number[]) =>
    (topic === undefined || moved === topic) && (broker === undefined || brokers.includes(broker));
  return (
    <Card title="Reassignments">
      <Load resource={moves}>
        {(status) => (
          <>
            {status.running_moves + status.pending_moves + status.blocked_moves > 0 && (
              <p>
                The cluster has {plural(status.running_moves, "move")} running, {status.pending_moves} pending and{" "}
                {status.blocked_moves} blocked. {describeRemaining(status)}
                {status.paused && ` Paused: ${status.paused}.`}
              </p>
            )}
            <Table
              label="Reassignments"
              stacked
              pageRows={10}
              rows={status.moves.filter((m) => isSelected(m.topic, [...m.from, ...m.to]))}
              empty={<Empty title="No replicas are moving" />}
              columns={[
                { title: "Topic", cell: (m) => <TopicLink topic={m.topic} /> },
                { title: "Partition", kind: "number", cell: (m) => m.partition },
                { title: "Replicas", cell: (m) => <ReplicaChange move={m} /> },
                {
                  title: "State",
                  cell: (m) => (
                    <>
                      {m.running ? <Badge tone="info">Running</Badge> : <Badge>Pending</Badge>} {m.problem}
                    </>
                  ),
                },
                { title: "Reason", cell: (m) => m.reason || "–" },
                { title: "Remaining", kind: "number", cell: (m) => formatBytes(m.reason ? m.bytes : null) },
              ]}
            />
            <BlockedMoves blocked={status.blocked.filter((b) => isSelected(b.topic, [b.broker]))} />
          </>
        )}
      </Load>
      <Command name="cluster moves" />
    </Card>
  );
}

interface OperationFormProps extends ChangeProps, Children {
  title: string;
  /** Undefined while the form is incomplete. */
  operation: Body<"operations/plan"> | undefined;
  command: CommandLine;
  /** A name that the user must type first. It also marks the operation as destructive. */
  confirm?: string;
}

/** A dialog that shows the dry run of an operation, and applies it only if that succeeded. */
export function OperationForm({ operation, command, children, ...form }: OperationFormProps) {
  const [consent, bind] = useForm({ shorten_retention: false, allow_fewer_racks: false });
  const request = operation && { ...operation, ...consent };
  const plan = usePoll(JSON.stringify(request ?? null), 0, async (signal) =>
    request ? post("operations/plan", request, signal) : null,
  );
  const status = plan.data;
  const copiesReplicas = operation?.kind !== "maintenance" && !operation?.cancel;
  const shortensRetention = copiesReplicas && !!status?.retention_losses.length;
  const needsFewerRacks = !!status?.blocked.some((b) => b.cause.includes("--allow-fewer-racks"));
  const isBlocked = copiesReplicas && !!status?.blocked_moves;
  const flags = {
    ...command.flags,
    cancel: operation?.cancel,
    "shorten-retention": consent.shorten_retention,
    "allow-fewer-racks": consent.allow_fewer_racks,
  };
  return (
    <ChangeForm
      {...form}
      destructive={form.confirm !== undefined || shortensRetention}
      disabled={!status || isBlocked || (shortensRetention && !consent.shorten_retention)}
      command={{ ...command, flags }}
      apply={async () => void (await post("operations/apply", request!))}
    >
      {children}
      <Load resource={plan}>
        {(planned) => planned && <Plan status={planned} cancel={!!operation?.cancel} isBlocked={isBlocked} />}
      </Load>
      {shortensRetention && <RetentionLosses status={status!} />}
      {(shortensRetention || consent.shorten_retention) && (
        <Checkbox label="Accept that records are deleted sooner" {...bind("shorten_retention")} />
      )}
      {(needsFewerRacks || consent.allow_fewer_racks) && (
        <Checkbox label="Accept that partitions span fewer racks" {...bind("allow_fewer_racks")} />
      )}
    </ChangeForm>
  );
}

function Plan({ status, cancel, isBlocked }: { status: BalanceStatus; cancel: boolean; isBlocked: boolean }) {
  const count = plural(status.running_moves + status.pending_moves, "move");
  return (
    <>
      {isBlocked ? (
        <Notice tone="critical">
          This cannot start, because {plural(status.blocked_moves, "partition")} cannot move.
        </Notice>
      ) : (
        <Notice>
          {cancel ? `Dry run: this stops ${count}.` : `Dry run: this needs ${count}. ${describeRemaining(status)}`}
        </Notice>
      )}
      <BlockedMoves blocked={status.blocked} />
      <Table
        label="Preview"
        pageRows={5}
        rows={status.moves}
        columns={[
          { title: "Partition", cell: (m) => <PartitionLink {...m} /> },
          { title: "Replicas", cell: (m) => <ReplicaChange move={m} /> },
          { title: "Size", kind: "number", cell: (m) => formatBytes(m.bytes) },
        ]}
      />
    </>
  );
}

function RetentionLosses({ status }: { status: BalanceStatus }) {
  const formatRetention = (millis: number) => (millis < 0 ? "forever" : formatDuration(millis / 1000));
  return (
    <>
      <Notice tone="warning">
        The disks cannot keep the current retention.
        {Number(status.deleted_bytes) > 0 && ` About ${formatBytes(status.deleted_bytes)} would be deleted at once.`}
      </Notice>
      <Table
        label="Retention losses"
        pageRows={5}
        rows={status.retention_losses}
        columns={[
          { title: "Topic", cell: (l) => <TopicLink topic={l.topic} /> },
          { title: "Broker", cell: (l) => <BrokerLink id={l.broker} /> },
          { title: "Now", cell: (l) => formatRetention(Number(l.before_ms)) },
          { title: "Afterwards", cell: (l) => <strong>{formatRetention(Number(l.after_ms))}</strong> },
        ]}
      />
    </>
  );
}
