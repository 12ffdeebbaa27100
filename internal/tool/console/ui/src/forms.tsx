// Form fields, and the dialog through which every change is made.
import type { ComponentChildren, JSX } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { ApiError, LostResponse, newChangeID, withChangeID } from "./api";
import { Command, describeError, Name, Notice, type Children, type CommandLine } from "./components";
import { useMayChange } from "./permissions";
import type { Permissions } from "./types";

export interface Binding<T> {
  value: T;
  set(value: T): void;
}

/** Returns a form's values, and a function that binds a field to one of them. */
export function useForm<T extends object>(initial: T): [T, <K extends keyof T>(name: K) => Binding<T[K]>] {
  const [values, setValues] = useState(initial);
  return [values, (name) => ({ value: values[name], set: (value) => setValues((old) => ({ ...old, [name]: value })) })];
}

interface FieldProps extends Binding<string> {
  label: string;
  hint?: string;
  type?: "text" | "number" | "password" | "datetime-local" | "textarea";
  /** Makes the field a selection among these values and their titles. */
  options?: [value: string, title: string][];
  placeholder?: string;
  pattern?: string;
  rows?: number;
  min?: number;
  max?: number;
  required?: boolean;
  disabled?: boolean;
  autocomplete?: string;
}

export function Field({ label, hint, type = "text", options, value, set, ...rest }: FieldProps) {
  const id = useId();
  const shared: object = {
    autocomplete: "off",
    spellcheck: false,
    ...rest,
    id,
    value,
    "aria-describedby": hint && id + "-hint",
    onInput: (e: Event) => set((e.currentTarget as HTMLInputElement).value),
  };
  let control = <input {...({ type, step: 1, ...shared } as object)} />;
  if (options)
    control = (
      <select {...shared}>
        {options.map(([value, title]) => (
          <option value={value}>{title}</option>
        ))}
      </select>
    );
  if (type === "textarea") control = <textarea rows={3} {...shared} />;
  return (
    <div class="field">
      <label for={id}>{label}</label>
      {control}
      {hint && <small id={id + "-hint"}>{hint}</small>}
    </div>
  );
}

export function Checkbox({ label, value, set }: { label: string } & Binding<boolean>) {
  return (
    <label class="checkbox">
      <input type="checkbox" checked={value} onInput={(e) => set(e.currentTarget.checked)} />
      {label}
    </label>
  );
}

/** Returns the state of an asynchronous action, and an event handler that starts it. */
export function useAction(run: () => Promise<unknown>): {
  busy: boolean;
  error: ComponentChildren;
  start(e: Event): void;
} {
  const [state, setState] = useState<{ busy?: boolean; error?: Error }>({});
  return {
    busy: !!state.busy,
    error: state.error && <Notice tone="critical">{describeError(state.error)}</Notice>,
    start(e) {
      e.preventDefault();
      if (state.busy) return;
      setState({ busy: true });
      run().then(
        () => setState({}),
        (error) => setState({ error }),
      );
    },
  };
}

/** A modal dialog. The browser traps the focus and closes it on Escape unless it is busy. */
export function Dialog({
  title,
  wide,
  busy,
  close,
  children,
}: { title: string; wide?: boolean; busy?: boolean; close(): void } & Children) {
  const ref = useRef<HTMLDialogElement>(null);
  const id = useId();
  useLayoutEffect(() => {
    const dialog = ref.current!;
    const opener = document.activeElement as HTMLElement;
    dialog.showModal();
    dialog.querySelector<HTMLElement>("input, select, textarea")?.focus();
    return () => void setTimeout(() => opener.isConnected && opener.focus());
  }, []);
  return (
    <dialog
      ref={ref}
      class={wide ? "wide" : ""}
      aria-labelledby={id}
      onClose={close}
      onCancel={(e) => busy && e.preventDefault()}
    >
      <div class="card-header">
        <h2 id={id}>{title}</h2>
        <button type="button" class="small" disabled={busy} onClick={close}>
          Close
        </button>
      </div>
      {children}
    </dialog>
  );
}

export interface ChangeProps {
  /** Closes the dialog. */
  close(): void;
}

interface ChangeFormProps extends ChangeProps, Children {
  title: string;
  command: CommandLine;
  /** Makes the change. If it returns a message, the dialog stays open to show it. */
  apply(): Promise<ComponentChildren | void>;
  /** Shows what apply returns as it is, instead of in a notice. */
  hasOwnResult?: boolean;
  wide?: boolean;
  destructive?: boolean;
  /** A name that the user must type first. */
  confirm?: string;
  disabled?: boolean;
}

/** One attempt at a change. Repeating it sends the same request with the same ID, so the change is made at most once. */
interface Attempt {
  id: string;
  apply: ChangeFormProps["apply"];
}

/** A dialog that makes a change, with the equivalent command. */
export function ChangeForm(props: ChangeFormProps) {
  const [typed, setTyped] = useState("");
  const [message, setMessage] = useState<ComponentChildren>();
  useLayoutEffect(() => setTyped(""), [props.confirm]); // a confirmation does not carry over to another change
  const [unresolved, setUnresolved] = useState<Attempt>();
  const action = useAction(async () => {
    const attempt = unresolved ?? { id: newChangeID(), apply: props.apply };
    try {
      const result = await withChangeID(attempt.id, attempt.apply);
      if (result) setMessage(result);
      else props.close();
    } catch (error) {
      const isLost = error instanceof LostResponse;
      const isBusy = error instanceof ApiError && error.status === 503; // which reveals nothing about an earlier request
      if (!isLost && !(unresolved && isBusy)) setUnresolved(undefined);
      if (!isLost) throw error;
      setUnresolved(attempt);
    }
  });
  const result = props.hasOwnResult ? message : <Notice>{message}</Notice>;
  const blocked = props.disabled || (props.confirm !== undefined && typed !== props.confirm);
  return (
    <Dialog title={props.title} wide={props.wide} busy={action.busy} close={props.close}>
      {message ? (
        result
      ) : unresolved ? (
        <form class="stack" onSubmit={action.start}>
          <Notice tone="warning">
            No response arrived from the console's server, so the change may or may not have been made. Retry shows the
            outcome, and makes the change only if the server has not made it since it started.
          </Notice>
          {action.error}
          <div class="actions end">
            <button class="primary" aria-busy={action.busy}>
              Retry
            </button>
          </div>
        </form>
      ) : (
        <form class="stack" onSubmit={action.start}>
          {props.children}
          {props.confirm !== undefined && (
            <Field label={`Type ${props.confirm} to confirm`} value={typed} set={setTyped} />
          )}
          <Command {...props.command} />
          {action.error}
          <div class="actions end">
            <button type="button" disabled={action.busy} onClick={props.close}>
              Cancel
            </button>
            <button class={props.destructive ? "danger" : "primary"} disabled={blocked} aria-busy={action.busy}>
              {props.title}
            </button>
          </div>
        </form>
      )}
    </Dialog>
  );
}

/**
 * A button that opens a dialog for a change. It is hidden in a read-only console, and from a user who lacks the permission
 * that it needs. done is called when the dialog closes.
 */
export function ChangeButton(props: {
  label: string;
  needs?: keyof Permissions;
  subject?: string;
  class?: string;
  done?(): void;
  children(close: () => void): JSX.Element;
}) {
  const [open, setOpen] = useState(false);
  if (!useMayChange(props.needs)) return null;
  const close = () => {
    setOpen(false);
    props.done?.();
  };
  return (
    <>
      <button type="button" class={props.class} onClick={() => setOpen(true)}>
        {props.label}
        {props.subject !== undefined && (
          <span class="hidden">
            {" "}
            <Name text={props.subject} />
          </span>
        )}
      </button>
      {open && props.children(close)}
    </>
  );
}
