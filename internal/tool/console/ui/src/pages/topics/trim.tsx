// The dialog that deletes the oldest records of a topic.
import { post, usePoll } from "../../api";
import { Load, Name, Table } from "../../components";
import { escapeText, formatCount, parseTime } from "../../format";
import { ChangeForm, Field, useForm, type ChangeProps } from "../../forms";
import type { Trim } from "../../types";

function countDeleted(trim: Trim): bigint {
  const count = BigInt(trim.before) - BigInt(trim.start);
  return count > 0n ? count : 0n;
}

export function TrimRecords({ topic, partitions, close }: { topic: string; partitions: number } & ChangeProps) {
  const [form, bind] = useForm({ partition: "", before: "time", offset: "", time: "" });
  const value = { offset: form.offset, time: parseTime(form.time) }[form.before] ?? "0";
  const partition = form.partition === "" ? null : Number(form.partition);
  const request = { topic, partition, before: form.before, value };
  const plan = usePoll(JSON.stringify(request), 0, async (signal) =>
    /^\d+$/.test(value) ? post("topics/plan-trim", request, signal) : [],
  );
  const trims = plan.data ?? [];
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
      disabled={trims.some((t) => t.error) || !trims.some((t) => countDeleted(t) > 0n)}
      apply={apply}
      command={{
        name: "records trim",
        args: [partition === null ? topic : `${topic}-${partition}`],
        flags: { before: { offset: form.offset, time: form.time && form.time + "Z" }[form.before] ?? "latest" },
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
      {form.before === "offset" && <Field label="Offset" pattern="\d+" required {...bind("offset")} />}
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
                cell: (t) => <span class="name">{escapeText(t.error ?? "")}</span>,
              },
            ]}
          />
        )}
      </Load>
      <p>
        The records are <strong>deleted permanently</strong>, even if a group has not read them.
      </p>
    </ChangeForm>
  );
}
