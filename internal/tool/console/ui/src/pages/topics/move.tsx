// The dialog that assigns a partition's replicas to other brokers.
import { Field, useForm, type ChangeProps } from "../../forms";
import { OperationForm } from "../../operations";
import type { Partition } from "../../types";

export function MovePartition({ topic, partition, close }: { topic: string; partition: Partition } & ChangeProps) {
  const [form, bind] = useForm({ brokers: partition.replicas.join(", ") });
  const replicas = (form.brokers.match(/\d+/g) ?? []).map(Number);
  const isChange = replicas.length > 0 && String(replicas) !== String(partition.replicas);
  const name = `${topic}-${partition.partition}`;
  return (
    <OperationForm
      title="Move partition"
      close={close}
      operation={isChange ? { kind: "assignment", topic, partition: partition.partition, replicas } : undefined}
      command={{ name: "partition move", args: [name], flags: { to: replicas.join(",") } }}
    >
      <Field
        label="Brokers"
        hint={`The IDs of the brokers that hold ${name} afterwards. The first is the preferred leader.`}
        pattern="[\d, ]+"
        required
        {...bind("brokers")}
      />
      {isChange && replicas.length < partition.replicas.length && (
        <p>
          The partition will have <strong>fewer replicas</strong> than now.
        </p>
      )}
      <p>The balancer then leaves the partition where it is, unless one of its brokers is decommissioned or dead.</p>
    </OperationForm>
  );
}
