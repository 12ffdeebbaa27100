import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { exportRecords, type Body } from "../../api";
import { Notice } from "../../components";
import { useAction } from "../../forms";

/** Returns the buttons that download the records of a query, and the notices about the last download. */
export function useDownload(query: Body<"records/export">): { buttons: ComponentChildren; notices: ComponentChildren } {
  const [complete, setComplete] = useState(true);
  const displayed = useAction(() => exportRecords(query).then(setComplete));
  const original = useAction(() => exportRecords({ ...query, original: true }).then(setComplete));
  return {
    buttons: (
      <>
        <button
          title="JSON lines, decoded and ordered as displayed"
          aria-busy={displayed.busy}
          onClick={displayed.start}
        >
          Download
        </button>
        <button
          title="JSON lines with the original bytes, for jocko produce"
          aria-busy={original.busy}
          onClick={original.start}
        >
          Download original
        </button>
      </>
    ),
    notices: (
      <>
        {displayed.error}
        {original.error}
        {!complete && (
          <Notice>
            The file is incomplete: it lacks what could not be read, and holds at most 10,000 records or about 32 MiB.
            To export a whole topic, use jocko consume with --exit --json.
          </Notice>
        )}
      </>
    ),
  };
}
