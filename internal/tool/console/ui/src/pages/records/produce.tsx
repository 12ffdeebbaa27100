// The form that produces a record, either from scratch or as a copy of another.
import { useRef } from "preact/hooks";
import { getOriginalRecord, post, useApi, usePoll } from "../../api";
import { describeError, Load, Notice } from "../../components";
import { indentJSON, splitLines } from "../../format";
import { ChangeForm, Dialog, Field, useAction, useForm, type Binding, type ChangeProps } from "../../forms";
import type { Selector } from "../../types";
import type { RecordAddress } from "./dialog";

/** A key and a value in the JSON format of jocko produce. Data that is not UTF-8 is in the _base64 field. */
interface Pair {
  key?: string | null;
  key_base64?: string;
  value?: string | null;
  value_base64?: string;
}

/** An empty encoding follows the topic's schemas, until the user selects one. */
const blankForm = {
  key: "",
  keyAs: "",
  value: "",
  valueAs: "",
  headers: "",
  headersAs: "lines",
  partition: "",
};

type Form = typeof blankForm;

const encodings: [string, string][] = [
  ["text", "Text"],
  ["schema", "JSON, with a schema"],
  ["base64", "Base64"],
  ["null", "Null"],
];

const headerEncodings: [string, string][] = [
  ["lines", "key=value lines"],
  ["json", "JSON"],
];

const headerHints: Record<string, string> = {
  lines: "One key=value per line. A key alone has a null value.",
  json: 'A list such as [{"key": "a", "value": "text"}, {"key": "b", "value_base64": "AP8="}].',
};

const headerErrors: Record<string, string> = {
  lines: "Write each header as key=value. For a key that has a space, select the encoding JSON.",
  json: "This is not a JSON list.",
};

/** The longest record that the equivalent command spells out. */
const maxCommandInput = 4000;

/** Returns a key or a value in the JSON format of jocko produce. */
function encodePayload(name: string, encoding: string, text: string) {
  return encoding === "base64" ? { [name + "_base64"]: text.trim() } : { [name]: encoding === "null" ? null : text };
}

/** Returns undefined for a line such as "a: b", "a:b" or "a = b", whose key would not be the one that was meant. */
function parseHeaderLines(text: string): Pair[] | undefined {
  const headers = splitLines(text).map((line) => {
    const at = line.indexOf("=");
    return at < 0 ? { key: line, value: null } : { key: line.slice(0, at), value: line.slice(at + 1) };
  });
  return headers.some(({ key, value }) => /\s/.test(key) || (value === null && key.includes(":")))
    ? undefined
    : headers;
}

/** Returns undefined for invalid lines, and for JSON that is not a list. The server checks the list's elements. */
function parseHeaders(form: Form): Pair[] | undefined {
  if (form.headersAs === "lines") return parseHeaderLines(form.headers);
  try {
    const headers = JSON.parse(form.headers.trim() || "[]");
    return Array.isArray(headers) ? headers : undefined;
  } catch {
    return undefined;
  }
}

/** The schema of a key or a value. A positive number is an ID, and anything else is SUBJECT[:VERSION]. */
interface SchemaChoice {
  schema: string;
  message: string;
}

function toSelector({ schema, message }: SchemaChoice, defaultSubject: string): Selector {
  if (/^[1-9]\d*$/.test(schema)) return { subject: "", version: 0, id: +schema, message };
  const [, subject, version] = /^(.*?)(?::([1-9]\d*|latest))?$/.exec(schema || defaultSubject)!;
  return { subject, version: +version || 0, id: 0, message };
}

/** Returns the flags of jocko produce that select a schema. */
function toSchemaFlags(part: string, selector: Selector | null) {
  if (!selector) return {};
  const { subject, version, id, message } = selector;
  return {
    [part + "-schema"]: subject + (version ? ":" + version : ""),
    [part + "-schema-id"]: id > 0 && String(id),
    [part + "-message"]: message,
  };
}

/** Returns the flag that keeps jocko produce from encoding data with a schema that the topic may have. */
function toUnencodedFlag(part: string, encoding: string, hasSchema?: boolean) {
  const isUnencoded = encoding === "text" || encoding === "base64";
  return { [part + "-format"]: isUnencoded && hasSchema !== false && "none" };
}

function SchemaFields({ label, subject, value, set }: { label: string; subject: string } & Binding<SchemaChoice>) {
  return (
    <div class="fields">
      <Field
        label={label + " schema"}
        placeholder={subject}
        hint="SUBJECT, SUBJECT:VERSION or an ID"
        value={value.schema}
        set={(schema) => set({ ...value, schema })}
      />
      <Field
        label={label + " message"}
        placeholder="The first"
        hint="Only for Protobuf"
        value={value.message}
        set={(message) => set({ ...value, message })}
      />
    </div>
  );
}

/** Replaces the text of a field with a value that matches its schema. */
function SampleButton({ part, selector, value, set }: { part: string; selector: Selector } & Binding<string>) {
  const current = useRef(value);
  current.current = value;
  const action = useAction(async () => {
    const sample = await post("schemas/sample", selector);
    if (current.current !== value) return; // the user has typed meanwhile
    set(
      part === "key"
        ? sample
        : indentJSON(sample)
            .map((token) => token.text)
            .join(""),
    );
  });
  return (
    <>
      <div class="actions">
        <button type="button" class="small" aria-busy={action.busy} onClick={action.start}>
          Use a sample {part}
        </button>
      </div>
      {action.error}
    </>
  );
}

function TextWarning({ subject }: { subject: string }) {
  return (
    <Notice tone="warning">This topic has the schema {subject}. Consumers that use it cannot read plain text.</Notice>
  );
}

/** Returns "" while it is unknown whether there is a schema. */
function selectEncoding(hasSchema?: boolean): string {
  if (hasSchema === undefined) return "";
  return hasSchema ? "schema" : "text";
}

/** Returns a line for jocko produce, which takes the JSON for a schema as it is. Parsing that would round numbers. */
function toInputLine(record: object, verbatim: Record<string, boolean>): string {
  const format = ([name, value]: [string, unknown]) =>
    `"${name}":` + (verbatim[name] ? String(value).replace(/\s*\n\s*/g, " ") : JSON.stringify(value));
  return "{" + Object.entries(record).map(format).join(",") + "}";
}

export function Produce({ topic, initial = blankForm, close }: { topic: string; initial?: Form } & ChangeProps) {
  const [entered, bind] = useForm(initial);
  const lookup = useApi("schemas/of-topic", 0, { topic });
  const has = lookup.data;
  const form = {
    ...entered,
    keyAs: entered.keyAs || (entered.key === "" && !has?.key ? "null" : selectEncoding(has?.key)),
    valueAs: entered.valueAs || selectEncoding(has?.value),
  };
  // The user did not select the encodings of a copy, so its text waits for a possible warning.
  const awaitsWarning = !has && !lookup.error && [initial.keyAs, initial.valueAs].includes("text");
  const undecided: [string, string] = ["", lookup.error ? "Select an encoding" : "Checking for a schema…"];
  const bindEncoding = (name: "keyAs" | "valueAs") => ({
    ...bind(name),
    value: form[name],
    options: form[name] ? encodings : [undecided, ...encodings],
  });
  const headers = parseHeaders(form);
  const record = {
    ...encodePayload("key", form.keyAs, form.key),
    ...encodePayload("value", form.valueAs, form.value),
    ...(headers?.length && { headers }),
  };
  const [schemas, bindSchema] = useForm({ key: { schema: "", message: "" }, value: { schema: "", message: "" } });
  const keySchema = form.keyAs === "schema" ? toSelector(schemas.key, topic + "-key") : null;
  const valueSchema = form.valueAs === "schema" ? toSelector(schemas.value, topic + "-value") : null;
  const input = toInputLine(record, { key: !!keySchema, value: !!valueSchema });
  function setKey(key: string) {
    bind("key").set(key);
    if (form.keyAs === "null") bind("keyAs").set("");
  }
  async function apply() {
    const partition = form.partition === "" ? null : +form.partition;
    const sent = await post("records/produce", {
      topic,
      record,
      partition,
      key_schema: keySchema,
      value_schema: valueSchema,
    });
    return `Written to partition ${sent.partition} at offset ${sent.offset}.`;
  }
  return (
    <ChangeForm
      title="Produce record"
      close={close}
      apply={apply}
      disabled={!headers || !form.keyAs || !form.valueAs || awaitsWarning}
      command={{
        name: "produce",
        args: [topic],
        flags: {
          json: true,
          partition: form.partition,
          ...toSchemaFlags("key", keySchema),
          ...toSchemaFlags("value", valueSchema),
          ...toUnencodedFlag("key", form.keyAs, has?.key),
          ...toUnencodedFlag("value", form.valueAs, has?.value),
        },
        input: form.keyAs && form.valueAs && input.length <= maxCommandInput ? input : undefined,
      }}
    >
      {lookup.error && (
        <Notice tone="warning">
          <span>This topic may have a schema, but the check failed. {describeError(lookup.error)}</span>
          <button type="button" onClick={lookup.reload}>
            Retry
          </button>
        </Notice>
      )}
      <div class="fields">
        <Field label="Key" required={!!keySchema} value={form.keyAs === "null" ? "" : form.key} set={setKey} />
        <Field label="Key encoding" {...bindEncoding("keyAs")} />
      </div>
      {has?.key && form.keyAs === "text" && <TextWarning subject={topic + "-key"} />}
      {keySchema && <SampleButton part="key" selector={keySchema} {...bind("key")} />}
      {keySchema && <SchemaFields label="Key" subject={topic + "-key"} {...bindSchema("key")} />}
      <Field
        label="Value"
        type="textarea"
        disabled={form.valueAs === "null"}
        rows={valueSchema ? 7 : 3}
        required={!!valueSchema}
        {...bind("value")}
      />
      {valueSchema && <SampleButton part="value" selector={valueSchema} {...bind("value")} />}
      <div class="fields">
        <Field label="Value encoding" {...bindEncoding("valueAs")} />
        <Field label="Partition" type="number" min={0} placeholder="By key" {...bind("partition")} />
      </div>
      {has?.value && form.valueAs === "text" && <TextWarning subject={topic + "-value"} />}
      {valueSchema && <SchemaFields label="Value" subject={topic + "-value"} {...bindSchema("value")} />}
      <Field
        label="Headers"
        type="textarea"
        hint={(headers ? headerHints : headerErrors)[form.headersAs]}
        {...bind("headers")}
      />
      <Field label="Header encoding" options={headerEncodings} {...bind("headersAs")} />
    </ChangeForm>
  );
}

// The characters that a form field would change or hide. A text area turns \r into \n, and an input drops both.
const unsafeInTextArea = /[\u0000-\u0008\u000b-\u001f\u007f]/;
const unsafeInInput = /[\u0000-\u001f\u007f]/;

/** Returns the contents of a field and their encoding, which together give exactly the original bytes. */
function toField(text: string | null | undefined, base64: string | undefined, unsafe: RegExp): [string, string] {
  if (base64 !== undefined) return [base64, "base64"];
  if (text == null) return ["", "null"];
  if (!unsafe.test(text)) return [text, "text"];
  const bytes = Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte));
  return [btoa(bytes.join("")), "base64"];
}

/** Like toField, for headers. It prefers lines, if they parse back to the same headers. */
function toHeadersField(headers: Pair[]): [string, string] {
  const lines = headers.map(({ key, value }) => (value === null ? key : `${key}=${value}`)).join("\n");
  const isExact = !unsafeInTextArea.test(lines) && JSON.stringify(parseHeaderLines(lines)) === JSON.stringify(headers);
  if (isExact) return [lines, "lines"];
  return [`[${headers.map((header) => JSON.stringify(header)).join(",\n ")}]`, "json"];
}

/** The server accepts requests of 2 MiB, and a form field with much more would freeze the page. */
const maxResentBytes = 2 << 20;

async function loadForm(address: RecordAddress, signal: AbortSignal): Promise<Form> {
  const json = await getOriginalRecord(address, signal);
  if (json.size > maxResentBytes)
    throw new Error("the record is too large for this form. Pipe jocko consume --json into jocko produce --json.");
  const record: Pair & { headers: Pair[] } = JSON.parse(await json.text());
  const [key, keyAs] = toField(record.key, record.key_base64, unsafeInInput);
  const [value, valueAs] = toField(record.value, record.value_base64, unsafeInTextArea);
  const [headers, headersAs] = toHeadersField(record.headers);
  return { key, keyAs, value, valueAs, headers, headersAs, partition: address.partition };
}

/** Opens the produce form with a record's key, value, headers and partition. */
export function SendAgain({ address, close }: { address: RecordAddress } & ChangeProps) {
  const form = usePoll("", 0, (signal) => loadForm(address, signal));
  if (form.data) return <Produce topic={address.topic} initial={form.data} close={close} />;
  return (
    <Dialog title="Send again" close={close}>
      <Load resource={form}>{() => null}</Load>
    </Dialog>
  );
}
