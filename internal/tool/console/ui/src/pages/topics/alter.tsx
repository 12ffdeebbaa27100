// The dialogs that change a topic's configs and add partitions.
import { useState } from "preact/hooks";
import { ApiError, post } from "../../api";
import type { Children, CommandLine } from "../../components";
import { ChangeForm, Checkbox, Field, useForm, type ChangeProps } from "../../forms";
import type { ConfigView, TopicChange } from "../../types";

interface AlterFormProps extends ChangeProps, Children {
  title: string;
  topic: string;
  change: Partial<TopicChange>;
  flags: CommandLine["flags"];
}

/** Alters a topic. If the server reports a consequence, the form shows it, and the user must confirm that very change. */
function AlterForm({ topic, change, flags, ...form }: AlterFormProps) {
  const [warned, setWarned] = useState("");
  const force = warned === JSON.stringify(change);
  async function apply() {
    try {
      return (await post("topics/alter", { topic, ...change, force })).warning;
    } catch (error) {
      if (error instanceof ApiError && error.status === 409) setWarned(JSON.stringify(change));
      throw error;
    }
  }
  return (
    <ChangeForm
      {...form}
      destructive={force}
      confirm={force ? topic : undefined}
      command={{ name: "topic alter", args: [topic], flags }}
      apply={apply}
    />
  );
}

export function EditConfig({ topic, config, close }: { topic: string; config: ConfigView } & ChangeProps) {
  const [form, bind] = useForm({ value: config.value ?? "", reset: false });
  const [configs, unset] = form.reset ? [[], [config.key]] : [[`${config.key}=${form.value}`], []];
  return (
    <AlterForm
      title="Save config"
      close={close}
      topic={topic}
      change={{ configs, unset }}
      flags={{ config: configs, unset }}
    >
      <Field label={config.key} hint={config.doc?.replace(/<[^>]*>|`/g, "")} disabled={form.reset} {...bind("value")} />
      {config.source === "DYNAMIC_TOPIC_CONFIG" && <Checkbox label="Reset to the default" {...bind("reset")} />}
    </AlterForm>
  );
}

export function AddPartitions({ topic, count, close }: { topic: string; count: number } & ChangeProps) {
  const [{ partitions }, bind] = useForm({ partitions: String(count + 1) });
  return (
    <AlterForm
      title="Add partitions"
      close={close}
      topic={topic}
      change={{ partitions: +partitions }}
      flags={{ partitions }}
    >
      <Field label="New total" type="number" min={count + 1} required {...bind("partitions")} />
      <p>
        Partitions cannot be removed. Keys will map to different partitions, so new records may overtake older ones with
        the same key.
      </p>
    </AlterForm>
  );
}
