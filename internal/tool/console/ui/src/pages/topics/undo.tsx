// What the dialogs that delete records say about undoing that.
import { useApi } from "../../api";
import { Message, Notice } from "../../components";

/** Polls, so that a dialog that stays open does not keep a promise that the backup's status no longer supports. */
export function Undo({ topic, of }: { topic: string; of: "deletion" | "trim" }) {
  const { data, error } = useApi("topics/undo", 3000, { topic });
  if (error) return <Notice tone="warning">The status of the backup is unavailable, so this may be permanent.</Notice>;
  if (!data)
    return (
      <p class="loading" role="status">
        Checking whether this can be undone…
      </p>
    );
  if (!data[of])
    return (
      <p>
        The records are <strong>deleted permanently</strong>.
      </p>
    );
  const text = <Message text={data[of]} />;
  return data.assured ? <p>{text}</p> : <Notice tone="warning">{text}</Notice>;
}
