// The dialog that resets the offsets of a group.
import { ApiError, post, usePoll } from "../../api";
import { Load, Name, Notice, Table } from "../../components";
import { formatCount, offsetPattern, parseCount, toUTC } from "../../format";
import { ChangeForm, Field, useForm, type ChangeProps } from "../../forms";
import type { Group } from "../../types";

export function ResetOffsets({ group, detail, close }: { group: string; detail: Group } & ChangeProps) {
  const [form, bind] = useForm({ topic: "", partition: "", to: "earliest", offset: "", shift: "", time: "" });
  const value =
    { offset: parseCount(form.offset), shift: parseCount(form.shift), time: toUTC(form.time) }[form.to] ?? "0";
  const partition = form.topic && form.partition ? Number(form.partition) : null;
  const request = { group, topic: form.topic, partition, to: form.to, value };
  const plan = usePoll(JSON.stringify([request, detail.state]), 2000, async (signal) =>
    value ? post("groups/plan-reset", request, signal) : [],
  );
  const target = {
    offset: { "to-offset": value },
    shift: { "shift-by": value },
    time: { "to-datetime": value },
  }[form.to] ?? { ["to-" + form.to]: true };
  const topics = [...new Set(detail.partitions.map((p) => p.topic))];
  async function apply() {
    const rows = plan.data!;
    try {
      await post("groups/reset", {
        group,
        offsets: rows.map(({ topic, partition, offset }) => ({ topic, partition, offset: String(offset) })),
        previewed: rows.map(({ topic, partition, current }) => ({ topic, partition, offset: String(current ?? -1) })),
      });
    } catch (error) {
      if (error instanceof ApiError && error.status === 409) plan.reload(); // the group has moved
      throw error;
    }
  }
  return (
    <ChangeForm
      title="Reset offsets"
      close={close}
      destructive
      disabled={!plan.data?.length || !!plan.error}
      apply={apply}
      command={{
        name: "group reset-offsets",
        args: [group],
        flags: {
          topic: partition === null ? form.topic : `${form.topic}-${partition}`,
          "all-topics": !form.topic,
          ...target,
          execute: true,
        },
      }}
    >
      <div class="fields">
        <Field
          label="Topic"
          options={[["", "All topics"], ...topics.map((t): [string, string] => [t, t])]}
          {...bind("topic")}
        />
        {form.topic && <Field label="Partition" type="number" min={0} placeholder="All" {...bind("partition")} />}
        <Field
          label="Reset to"
          options={[
            ["earliest", "Earliest"],
            ["latest", "Latest"],
            ["offset", "Offset"],
            ["time", "Time"],
            ["shift", "Shift by"],
          ]}
          {...bind("to")}
        />
      </div>
      {form.to === "offset" && <Field label="Offset" pattern={offsetPattern} required {...bind("offset")} />}
      {form.to === "shift" && (
        <Field
          label="Offsets to shift by"
          hint="A negative number shifts backward."
          pattern={"-?" + offsetPattern}
          required
          {...bind("shift")}
        />
      )}
      {form.to === "time" && <Field label="Time (UTC)" type="datetime-local" required {...bind("time")} />}
      {plan.error?.code === "NON_EMPTY_GROUP" ? (
        <Notice tone="warning">The group has active members. Stop them first.</Notice>
      ) : (
        <Load resource={plan}>
          {(rows) => (
            <Table
              label="Preview"
              pageRows={10}
              rows={rows}
              empty={<p class="muted">There is nothing to preview yet.</p>}
              columns={[
                { title: "Partition", cell: (r) => <Name text={`${r.topic}-${r.partition}`} /> },
                { title: "Current", kind: "number", cell: (r) => formatCount(r.current) },
                { title: "New", kind: "number", cell: (r) => <strong>{formatCount(r.offset)}</strong> },
                rows.some((r) => r.note) && { title: "Note", cell: (r) => <span class="name">{r.note}</span> },
              ]}
            />
          )}
        </Load>
      )}
      <p>Consumers will skip records or process them again.</p>
    </ChangeForm>
  );
}
