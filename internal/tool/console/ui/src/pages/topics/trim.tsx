// The dialog that deletes the oldest records of a topic.
import { post, usePoll } from "../../api";
import { Load, Message, Name, Notice, Table } from "../../components";
import { formatCount, offsetPattern, parseCount, plural, toUTC } from "../../format";
import { ChangeForm, Field, useForm, type ChangeProps } from "../../forms";
import type { Trim } from "../../types";
import { Undo } from "./undo";

function countDeleted(trim: Trim): bigint {
  const count = BigInt(trim.before) - BigInt(trim.start);
  return count > 0n ? count : 0n;
}

/** Returns why a partition would reject its trim, without Kafka's name of the error. */
function describeRejection(trim: Trim): string {
  return trim.error?.replace(/^[A-Z_]+: /, "") ?? "";
}

/** Sums up all pages of the preview. */
function Summary({ trims, rejected }: { trims: Trim[]; rejected: Trim[] }) {
  const total = trims.reduce((sum, t) => sum + countDeleted(t), 0n);
  const [first] = rejected;
  return (
    <>
      {first && (
        <Notice tone="warning">
          <Message
            text={
              `${plural(rejected.length, "partition")} cannot be trimmed, and will stay unchanged. ` +
              `${first.topic}-${first.partition}: ${describeRejection(first)}`
            }
          />
        </Notice>
      )}
      <strong role="status">
        {trims.length === 0
          ? "There is nothing to delete."
          : `This deletes ${plural(String(total), "offset")} from ${plural(trims.length, "partition")}.`}
      </strong>
    </>
  );
}

export function TrimRecords({ topic, partitions, close }: { topic: string; partitions: number } & ChangeProps) {
  const [form, bind] = useForm({ partition: "", before: "time", offset: "", time: "" });
  const value = { offset: parseCount(form.offset), time: toUTC(form.time) }[form.before] ?? "0";
  const partition = form.partition === "" ? null : Number(form.partition);
  const request = { topic, partition, before: form.before, value };
  const plan = usePoll(JSON.stringify(request), 0, async (signal) =>
    value ? post("topics/plan-trim", request, signal) : [],
  );
  // As on the command line, a partition that rejects the trim does not keep the others from being trimmed.
  const trims = plan.data?.filter((t) => !t.error && countDeleted(t) > 0n) ?? [];
  async function apply() {
    const offsets = trims.map((t) => ({ topic, partition: t.partition, offset: String(t.before) }));
    await post("topics/trim", { offsets });
  }
  return (
    <ChangeForm
      title="Trim records"
      close={close}
      destructive
      confirm={topic}
      disabled={trims.length === 0}
      apply={apply}
      command={{
        name: "records trim",
        args: [partition === null ? topic : `${topic}-${partition}`],
        flags: { before: form.before === "latest" ? "latest" : value },
      }}
    >
      <div class="fields">
        <Field label="Partition" type="number" min={0} max={partitions - 1} placeholder="All" {...bind("partition")} />
        <Field
          label="Delete records before"
          options={[
            ["time", "A time"],
            ["offset", "An offset"],
            ["latest", "The end"],
          ]}
          {...bind("before")}
        />
      </div>
      {form.before === "offset" && <Field label="Offset" pattern={offsetPattern} required {...bind("offset")} />}
      {form.before === "time" && <Field label="Time (UTC)" type="datetime-local" required {...bind("time")} />}
      <Load resource={plan}>
        {(rows) => (
          <Table
            label="Preview"
            pageRows={10}
            rows={rows}
            empty={<p class="muted">There is nothing to preview yet.</p>}
            columns={[
              { title: "Partition", cell: (t) => <Name text={`${topic}-${t.partition}`} /> },
              { title: "Start offset", kind: "number", cell: (t) => formatCount(t.start) },
              {
                title: "Offsets deleted",
                kind: "number",
                cell: (t) => <strong>{formatCount(t.error ? null : String(countDeleted(t)))}</strong>,
              },
              rows.some((t) => t.error) && {
                title: "Error",
                cell: (t) => (
                  <span class="name">
                    <Message text={describeRejection(t)} />
                  </span>
                ),
              },
            ]}
          />
        )}
      </Load>
      {plan.data && plan.data.length > 0 && <Summary trims={trims} rejected={plan.data.filter((t) => t.error)} />}
      <p>The records are deleted even if a group has not read them.</p>
      <Undo topic={topic} of="trim" />
    </ChangeForm>
  );
}
