// The subjects of the schema registry, and the versions of one.
import { useEffect, useState } from "preact/hooks";
import { post, useApi, useRowDetails, type Resource } from "../api";
import type { SettingValue, SubjectList, SubjectView, Verdict } from "../types";
import { Card, Command, CopyButton, Empty, Load, Name, Notice, Page, Stats, Table, useSearch } from "../components";
import { escapeText, formatCount, splitLines } from "../format";
import { ChangeButton, ChangeForm, Checkbox, Field, useAction, useForm, type ChangeProps } from "../forms";
import { href, hrefWith, useParam } from "../route";

const types: [string, string][] = [
  ["avro", "Avro"],
  ["protobuf", "Protobuf"],
  ["json", "JSON Schema"],
];

const levels = "default backward backward_transitive forward forward_transitive full full_transitive none".split(" ");

function SubjectLink({ subject, version }: { subject: string; version?: number }) {
  return (
    <a href={href(["schemas", subject], { version })}>
      <Name text={subject} />
    </a>
  );
}

function SubjectTable({ list, empty }: { list: Resource<SubjectList>; empty: string }) {
  const [shown, setShown] = useState<string[]>([]);
  const summaries = useRowDetails(shown, 30_000, (body, signal) => post("schemas/summaries", body, signal));
  const summaryOf = (subject: string) => summaries.data?.get(subject);
  const failure = summaries.error?.message ?? shown.map((s) => summaryOf(s)?.error).find(Boolean);
  return (
    <Load resource={list}>
      {({ subjects, total }) => (
        <>
          {total > subjects.length && (
            <Notice>
              Showing {formatCount(subjects.length)} of {formatCount(total)} subjects. Search to find others.
            </Notice>
          )}
          <Table
            label="Subjects"
            rows={subjects}
            id={(s) => s}
            onShow={setShown}
            stacked
            empty={<Empty title={empty} />}
            columns={[
              { title: "Subject", kind: "fill", sort: (s) => s, cell: (s) => <SubjectLink subject={s} /> },
              { title: "Type", cell: (s) => new Map(types).get(summaryOf(s)?.type ?? "") ?? "–" },
              { title: "Latest version", kind: "number", cell: (s) => summaryOf(s)?.version || "–" },
              { title: "Compatibility", cell: (s) => describeSetting(summaryOf(s)?.compatibility) },
            ]}
          />
          {failure && <Notice tone="warning">Some details are missing: {escapeText(failure)}</Notice>}
        </>
      )}
    </Load>
  );
}

/** Polls a list of subjects. A new version does not change that, so changes counts the reloads for the table's details. */
function useSubjects(params: Record<string, string>) {
  const list = useApi("schemas", 10_000, params);
  const [changes, setChanges] = useState(0);
  function reload() {
    list.reload();
    setChanges(changes + 1);
  }
  return { list, changes, reload };
}

export function Subjects() {
  const [field, , search] = useSearch("Search subjects");
  const { list, changes, reload } = useSubjects({ search });
  const register = list.data?.changeable && (
    <ChangeButton label="Register schema" class="primary" done={reload}>
      {(close) => <Register subject="" close={close} />}
    </ChangeButton>
  );
  return (
    <Page title="Schemas" actions={register}>
      <Card>
        <div class="actions">{field}</div>
        <SubjectTable key={changes} list={list} empty={search ? "No subject matches" : "No subjects yet"} />
        <Command name="schema list" />
      </Card>
    </Page>
  );
}

/** The tab of a topic that lists its subjects. */
export function TopicSubjects({ topic }: { topic: string }) {
  const { list, changes, reload } = useSubjects({ topic });
  const register = list.data?.changeable && (
    <ChangeButton label="Register schema" needs="produce" done={reload}>
      {(close) => <Register subject={topic + "-value"} close={close} />}
    </ChangeButton>
  );
  return (
    <Card actions={register}>
      <SubjectTable key={changes} list={list} empty="This topic has no subjects" />
    </Card>
  );
}

function describeSetting(setting?: SettingValue): string {
  return setting?.value ? setting.value.toLowerCase() + (setting.inherited ? " (global)" : "") : "–";
}

/** Redirects to the version that has a schema ID, if possible in the subject that the URL names. */
export function SchemaByID({ id }: { id: string }) {
  const [subject] = useParam("subject");
  const found = useApi("schemas/locate", 0, { id, subject });
  useEffect(() => {
    if (found.data) location.replace(href(["schemas", found.data.subject], { version: found.data.version }));
  }, [found.data]);
  return (
    <Page title={"Schema " + id} parent={["Schemas", "schemas"]}>
      <Card>
        <Load resource={found}>{() => null}</Load>
      </Card>
    </Page>
  );
}

export function Subject({ subject }: { subject: string }) {
  const [version, setVersion] = useParam("version");
  const [from, setFrom] = useParam("from");
  const view = useApi("schemas/describe", 0, { subject, version, from });
  const { data } = view;
  function showLatest() {
    location.replace(hrefWith({ version: "", from: "" }));
    view.reload();
  }
  const actions = data?.changeable && (
    <>
      <ChangeButton label="New version" needs="produce" class="primary" done={showLatest}>
        {(close) => <Register subject={subject} base={data} close={close} />}
      </ChangeButton>
      <ChangeButton label="Set compatibility" needs="alter_topic_configs" done={view.reload}>
        {(close) => <SetCompatibility subject={subject} current={data.compatibility} close={close} />}
      </ChangeButton>
      <ChangeButton label="Delete" needs="trim" done={view.reload}>
        {(close) => <Delete subject={subject} view={data} close={close} />}
      </ChangeButton>
    </>
  );
  return (
    <Page title={subject} parent={["Schemas", "schemas"]} actions={actions}>
      <Load resource={view}>
        {({ selected, versions, compatibility, mode, diff }) => {
          const options = versions.toReversed().map((v): [string, string] => [String(v), "Version " + v]);
          const shown = String(selected.version);
          return (
            <>
              <Card>
                <Stats
                  items={[
                    ["Type", new Map(types).get(selected.type)],
                    ["Schema ID", selected.id],
                    ["Versions", formatCount(versions.length)],
                    ["Compatibility", describeSetting(compatibility)],
                    ["Mode", describeSetting(mode)],
                  ]}
                />
              </Card>
              <Card>
                <div class="toolbar">
                  <Field label="Show" options={options} value={shown} set={setVersion} />
                  <Field label="Changes since" options={[["", "None"], ...options]} value={from} set={setFrom} />
                  <CopyButton text={selected.schema} />
                </div>
                {from ? <Diff text={diff} /> : <pre class="example">{displayText(selected.schema)}</pre>}
                {from ? (
                  <Command name="schema diff" args={[subject]} flags={{ from, to: shown }} />
                ) : (
                  <Command name="schema get" args={[subject]} flags={{ version }} />
                )}
              </Card>
              {selected.references.length > 0 && (
                <Card title="References">
                  <Table
                    label="References"
                    rows={selected.references}
                    columns={[
                      { title: "Name", cell: (r) => <Name text={r.name} /> },
                      { title: "Subject", cell: (r) => <SubjectLink subject={r.subject} version={r.version} /> },
                      { title: "Version", kind: "number", cell: (r) => r.version },
                    ]}
                  />
                </Card>
              )}
            </>
          );
        }}
      </Load>
    </Page>
  );
}

function displayText(text: string): string {
  return escapeText(text.replaceAll("\r\n", "\n"), true);
}

const diffTones: Record<string, string> = { "+": "good", "-": "critical", "@": "muted" };

function Diff({ text }: { text: string }) {
  if (!text) return <Empty title="The versions do not differ" />;
  const lines = displayText(text).split("\n").slice(2, -1); // the first two name the versions
  return (
    <pre class="example diff">
      {lines.map((line) => (
        <div class={diffTones[line[0]]}>{line}</div>
      ))}
    </pre>
  );
}

/** Registers a schema. With base, it starts from that version of an existing subject. */
function Register({ subject, base, close }: { subject: string; base?: SubjectView } & ChangeProps) {
  const [form, bind] = useForm({
    subject,
    type: base?.selected.type ?? "avro",
    schema: base?.selected.schema ?? "",
    references: base?.selected.references.map((r) => `${r.name}=${r.subject}:${r.version}`).join("\n") ?? "",
  });
  const body = { ...form, references: splitLines(form.references) };
  const [checked, setChecked] = useState<{ form: typeof form; verdict: Verdict }>();
  const check = useAction(async () => {
    setChecked(undefined);
    setChecked({ form, verdict: await post("schemas/check", body) });
  });
  const verdict = checked?.form === form && checked.verdict;
  async function apply() {
    const { version, id } = await post("schemas/register", body);
    return `The schema is version ${version}, with ID ${id}.`;
  }
  return (
    <ChangeForm
      title="Register schema"
      close={close}
      apply={apply}
      command={{
        name: "schema register",
        args: [form.subject, "FILE"],
        flags: { type: form.type, reference: body.references },
      }}
    >
      <div class="fields">
        <Field label="Subject" required disabled={!!base} placeholder="orders-value" {...bind("subject")} />
        <Field label="Type" options={types} {...bind("type")} />
      </div>
      <Field label="Schema" type="textarea" rows={12} required {...bind("schema")} />
      <Field
        label="References"
        type="textarea"
        rows={2}
        hint="One NAME=SUBJECT:VERSION per line. Without a version, it is the latest."
        {...bind("references")}
      />
      <div class="actions">
        <button type="button" aria-busy={check.busy} onClick={check.start}>
          Check compatibility
        </button>
      </div>
      {check.error}
      {verdict && (
        <Notice tone={verdict.compatible ? "good" : "critical"}>
          <div>
            The schema is {verdict.compatible ? "compatible" : "not compatible"}.
            <ul>
              {verdict.reasons.map((reason) => (
                <li>{escapeText(reason)}</li>
              ))}
            </ul>
          </div>
        </Notice>
      )}
    </ChangeForm>
  );
}

function SetCompatibility({ subject, current, close }: { subject: string; current: SettingValue } & ChangeProps) {
  const [level, setLevel] = useState(current.inherited ? "default" : current.value.toLowerCase());
  return (
    <ChangeForm
      title="Set compatibility"
      close={close}
      command={{ name: "schema config", args: [subject], flags: { compatibility: level } }}
      apply={async () => void (await post("schemas/configure", { subject, level }))}
    >
      <Field
        label="Level"
        options={levels.map((l) => [l, l])}
        hint="With backward, a new schema must read old data. With forward, the old schema must read new data."
        value={level}
        set={setLevel}
      />
    </ChangeForm>
  );
}

function Delete({ subject, view, close }: { subject: string; view: SubjectView } & ChangeProps) {
  const shown = String(view.selected.version);
  const [{ version, permanent }, bind] = useForm({ version: shown, permanent: false });
  async function apply() {
    await post("schemas/delete", { subject, version: +version, permanent });
    location.replace(href(version && view.versions.length > 1 ? ["schemas", subject] : ["schemas"]));
  }
  return (
    <ChangeForm
      title="Delete schema"
      close={close}
      destructive
      confirm={permanent || !version ? subject : undefined}
      command={{ name: "schema delete", args: [subject], flags: { version, permanent } }}
      apply={apply}
    >
      <Field
        label="Versions"
        options={[
          [shown, "Version " + shown],
          ["", "All versions"],
        ]}
        {...bind("version")}
      />
      <Checkbox label="Delete permanently" {...bind("permanent")} />
      <p>
        {permanent
          ? "Records that were written with a deleted schema can no longer be decoded."
          : "Consumers can still find a deleted schema by its ID."}
      </p>
    </ChangeForm>
  );
}
