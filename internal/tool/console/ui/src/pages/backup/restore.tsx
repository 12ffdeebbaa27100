// The dialog that plans a restore and begins it.
import { useEffect, useState } from "preact/hooks";
import { post, useApi, usePoll } from "../../api";
import { Load, Message, Name, Notice, Table } from "../../components";
import { formatBytes, formatCount, formatTime, plural } from "../../format";
import { ChangeForm, Checkbox, Field, useForm, type ChangeProps } from "../../forms";
import type {
  CheckpointView,
  DeletedTopic,
  ReplacedTopic,
  RestoredTopic,
  RestorePlan,
  RestoreRequest,
} from "../../types";
import { CompleteTime, isChanged, Lines, listInexact, State } from "./parts";
import { Progress, Retention } from "./progress";
import { nameFields } from "./wording";

/** A restore is either of a deleted topic, or from a checkpoint of the backup with the given ID. */
interface RestoreProps extends ChangeProps {
  deleted?: DeletedTopic;
  checkpoint?: CheckpointView;
  backupID?: string;
}

/** Each plan makes the controller read the bucket, so a plan is requested only once the user has stopped typing. */
const planDelayMs = 300;
/** The pause before a plan that must wait is requested again. The controller delays each such plan too. */
const earlyPlanDelayMs = 1000;

function restoresAnything(plan: RestorePlan): boolean {
  return plan.topics.some(isChanged) || plan.acls + plan.quotas > 0;
}

export function Restore({ deleted, checkpoint, backupID, close }: RestoreProps) {
  const [form, bind] = useForm({ topic: deleted?.topic ?? "", newName: "", replace: false, skipExisting: true });
  const all = form.topic === "";
  const name = form.newName.trim() || form.topic;
  // A topic that is selected by its ID replaces another one only if the request names that one.
  const needsName = name !== form.topic || (form.replace && deleted !== undefined);
  const request: RestoreRequest = {
    topic: deleted?.id ?? form.topic,
    all,
    backup_id: all ? backupID! : "", // For all topics, the controller might otherwise choose another cluster's backup.
    checkpoint: String(checkpoint?.number ?? 0),
    new_name: !all && needsName ? name : "",
    replace: !all && form.replace,
    skip_existing: all && form.skipExisting,
    discard_id: "",
  };
  const plan = usePoll(JSON.stringify(request), 0, async (signal) => {
    await new Promise((resolve) => setTimeout(resolve, planDelayMs));
    return post("backup/plan-restore", request, signal);
  });

  useEffect(() => {
    const timer = plan.data?.early ? setTimeout(plan.reload, earlyPlanDelayMs) : undefined;
    return () => clearTimeout(timer);
  }, [plan.data, plan.error]);
  const preview = plan.data;
  // The change may delete only the topic that the preview shows, however often it is sent.
  const discardID = (request.replace && preview?.replaced?.id) || "";

  // The first plan for a checkpoint is that for all topics, which has the names to choose from.
  const [topics, setTopics] = useState<string[]>([]);
  useEffect(() => {
    if (all && plan.data) setTopics(plan.data.topics.map((t) => t.source).sort());
  }, [plan.data]);

  /** The consent to replace a topic applies only to the name for which the user gave it. */
  const bindName = (field: "topic" | "newName") => ({
    value: form[field],
    set(value: string) {
      bind(field).set(value);
      bind("replace").set(false);
    },
  });

  async function apply() {
    const begun = await post("backup/restore", { ...request, replace: discardID !== "", discard_id: discardID });
    const isAlreadyRestored = !restoresAnything(begun) && begun.topics.some((t) => t.result === "unchanged");
    if (isAlreadyRestored && !begun.blockers?.length)
      return <Notice tone="good">An earlier request has already restored this, so nothing more was changed.</Notice>;
    if (begun.blockers?.length || !restoresAnything(begun)) {
      bind("replace").set(false); // The next plan may delete another topic, for which the user has given no consent.
      plan.reload();
      throw new Error("Nothing was restored, because the cluster has changed since the plan was made.");
    }
    return <Progress plan={begun} />;
  }

  return (
    <ChangeForm
      title={request.replace ? "Replace topic" : "Restore"}
      wide
      hasOwnResult
      close={close}
      destructive={request.replace}
      confirm={request.replace ? name : undefined}
      disabled={!preview || !!preview.blockers?.length || !restoresAnything(preview)}
      apply={apply}
      command={{
        name: "backup restore",
        flags: {
          topic: request.topic,
          all,
          backup: request.backup_id,
          at: checkpoint && request.checkpoint,
          as: request.new_name,
          replace: request.replace,
          discard: preview?.replaced?.doubt && discardID,
          "skip-existing": request.skip_existing,
        },
      }}
    >
      {checkpoint && (
        <p>
          Checkpoint {checkpoint.number} is from {formatTime(checkpoint.time_ms)} UTC.
        </p>
      )}
      <div class="fields">
        {checkpoint && (
          <Field
            label="Topic"
            options={[["", "All topics"], ...topics.map((t): [string, string] => [t, t])]}
            {...bindName("topic")}
          />
        )}
        {!all && <Field label="Restore as" placeholder={form.topic} {...bindName("newName")} />}
      </div>
      {all && <Checkbox label="Skip the topics that exist and have had records" {...bind("skipExisting")} />}
      {(request.replace || preview?.may_replace) && (
        <Checkbox label="Replace the existing topic" {...bind("replace")} />
      )}
      {preview?.replaced ? (
        <Replaced name={name} topic={preview.replaced} />
      ) : (
        !request.replace &&
        preview?.name_taken && (
          <p>
            A topic named <Name text={name} /> exists. Enter another name
            {preview.may_replace && ", or replace the existing topic"}.
          </p>
        )
      )}
      <Load resource={plan}>{(data) => <Plan plan={data} />}</Load>
    </ChangeForm>
  );
}

/** Shows what a replacement deletes. */
function Replaced({ name, topic }: { name: string; topic: ReplacedTopic }) {
  const sizes = useApi("topics/sizes", 0, { topic: name });
  const size = [
    topic.offsets !== null && plural(topic.offsets, "offset"),
    sizes.data && !sizes.incomplete && `${formatBytes(sizes.data.bytes)} on disk`,
  ].filter(Boolean);
  return (
    <>
      {topic.doubt && (
        <Notice tone="warning">
          <Message text={`Check that you mean to delete the existing topic: ${topic.doubt}.`} />
        </Notice>
      )}
      <p>
        {topic.offsets === null && "This replacement is already in progress. "}
        When the restore is complete, the existing topic <Name text={name} />
        {size.length > 0 && ` (${size.join(", ")})`} is <strong>deleted</strong>, with the records that it receives
        until then. If the restore fails or you cancel it, the existing topic stays as it is.
      </p>
    </>
  );
}

/** Shows again how to set the retention of the topics that an earlier request has restored, as long as they have no limit. */
function EarlierRetention({ topics }: { topics: RestoredTopic[] }) {
  const unlimited = new Set(useApi("backup/unlimited").data);
  return <Retention topics={topics.filter((t) => unlimited.has(t.topic))} />;
}

function Plan({ plan }: { plan: RestorePlan }) {
  if (plan.early)
    return (
      <>
        <Lines title="Waiting for the backup" tone="warning" lines={plan.blockers} />
        <p>The plan appears here when the backup has the last records of the deleted topic.</p>
      </>
    );
  const unchanged = plan.topics.filter((t) => t.result === "unchanged");
  return (
    <>
      <Lines title="The restore cannot begin" tone="critical" lines={plan.blockers?.map(nameFields)} />
      {!plan.blockers?.length && !restoresAnything(plan) && (
        <Notice>There is nothing to restore, because each topic is skipped or has already been restored.</Notice>
      )}
      <Table
        label="Plan"
        stacked
        pageRows={10}
        rows={plan.topics}
        columns={[
          {
            title: "Topic",
            sort: (t) => t.topic,
            cell: (t) => <Name text={t.source === t.topic ? t.topic : `${t.topic} (from ${t.source})`} />,
          },
          { title: "State", sort: (t) => t.result, cell: (t) => <State state={t.result} /> },
          { title: "Records up to (UTC)", wide: true, cell: (t) => <CompleteTime topic={t} /> },
          { title: "Offsets", kind: "number", cell: (t) => formatCount(t.offsets) },
          { title: "Size", kind: "number", cell: (t) => formatBytes(t.size) },
          { title: "Groups", kind: "number", cell: (t) => formatCount(t.groups) },
        ]}
      />
      <Lines title="These topics are inexact" tone="warning" lines={listInexact(plan.topics.filter(isChanged))} />
      <Lines
        title="Stop these groups before the restore, because a running consumer can skip records"
        tone="warning"
        lines={plan.running_groups}
      />
      <Lines
        title="Stop these Kafka Streams applications, and delete their local state (state.dir) on every instance"
        tone="warning"
        lines={plan.streams_applications}
      />
      {plan.acls + plan.quotas > 0 && (
        <p>
          The restore also creates {plural(plan.acls, "ACL")} and {plural(plan.quotas, "quota")}.
        </p>
      )}
      <Lines title="ACLs" lines={plan.created_acls} />
      <Lines title="Notes" lines={plan.notes?.map(nameFields)} />
      {unchanged.length > 0 && <EarlierRetention topics={unchanged} />}
    </>
  );
}
