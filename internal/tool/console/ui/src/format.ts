import type { Int64 } from "./types";

const none = "–";

/** Formats an integer exactly, with digit grouping. */
export function formatCount(n: Int64 | null | undefined): string {
  return n == null ? none : BigInt(n).toLocaleString("en-US");
}

export function formatCompact(n: number): string {
  return n.toLocaleString("en-US", { notation: "compact", maximumFractionDigits: 1 });
}

export function plural(n: Int64, noun: string): string {
  return `${formatCount(n)} ${noun}${Number(n) === 1 ? "" : "s"}`;
}

/** Formats bytes with a decimal unit, as the command line does. */
export function formatBytes(bytes: Int64 | null): string {
  if (bytes == null) return none;
  let n = Number(bytes);
  let unit = 0;
  for (; n >= 999.95 && unit < 6; unit++) n /= 1000;
  return unit === 0 ? `${Math.round(n)} B` : `${n.toFixed(1)} ${" kMGTPE"[unit]}B`;
}

/** Formats bytes that, if isPartial, lack the replicas on some brokers. A lower bound of zero is shown as unknown. */
export function formatSize(bytes: Int64 | null, isPartial: boolean): string {
  if (!isPartial) return formatBytes(bytes);
  return Number(bytes) > 0 ? "≥ " + formatBytes(bytes) : none;
}

/** Formats a duration rounded to its largest suitable unit, as the command line does. */
export function formatDuration(seconds: number): string {
  const units = [
    [365 * 86400, "year"],
    [86400, "day"],
    [3600, "hour"],
    [60, "minute"],
  ] as const;
  const [size, name] = units.find(([size]) => seconds >= 2 * size) ?? [1, "second"];
  const count = Math.round(seconds / size);
  return `${count} ${name}${count === 1 ? "" : "s"}`;
}

/** Formats a lag in seconds, which is null if it is unknown. */
export function formatAge(seconds: number | null): string {
  return seconds === null ? none : formatDuration(seconds);
}

/** Formats a time in UTC. A producer can set a timestamp that is not a valid date; that is shown as a number. */
export function formatTime(millis: Int64): string {
  const date = new Date(Number(millis));
  if (Number(millis) < 0) return none;
  return isNaN(date.getTime()) ? String(millis) : date.toISOString().replace("T", " ").slice(0, -1);
}

/** Returns the value of a datetime-local input, which the console labels as UTC, for a request or a command. */
export function toUTC(value: string): string {
  return value && value + "Z";
}

/** The pattern of a field for an offset. Its digits may be grouped, as formatCount displays them. */
export const offsetPattern = "(\\d+|\\d{1,3}(,\\d{3})+)";

/** Returns the digits of a number that matches offsetPattern, with its optional minus sign. Otherwise it returns "". */
export function parseCount(text: string): string {
  return new RegExp(`^-?${offsetPattern}$`).test(text) ? text.replaceAll(",", "") : "";
}

export function formatIDs(ids: number[] | null): string {
  return ids?.length ? ids.join(", ") : none;
}

/** Returns the non-empty lines of a text area. */
export function splitLines(text: string): string[] {
  return text
    .split("\n")
    .map((line) => line.trim())
    .filter(Boolean);
}

// Control characters, and those that are invisible or reorder the text around them.
const deceptive = /[\u0000-\u001f\u007f-\u009f\u061c\u200b\u200e\u200f\u2028-\u202e\u2066-\u2069\ufeff]/g;

/** Replaces deceptive characters with escapes. With multiline, it keeps line breaks and tabs. */
export function escapeText(text: string, multiline = false): string {
  return text.replace(deceptive, (c) => {
    if (c === "\n" || c === "\t") return multiline ? c : c === "\n" ? "\\n" : "\\t";
    return "\\u" + c.charCodeAt(0).toString(16).padStart(4, "0");
  });
}

/** Returns text as one word of a shell command. Deceptive characters are escaped, so that pasting it is safe. */
export function shellQuote(text: string): string {
  if (/^[\w.:/=,@-]+$/.test(text)) return text;
  if (text.search(deceptive) < 0) return `'${text.replaceAll("'", "'\\''")}'`;
  const escapeBytes = (c: string) => Array.from(new TextEncoder().encode(c), (b) => "\\x" + toHex(b)).join("");
  return `$'${text.replace(/['\\]/g, escapeBytes).replace(deceptive, escapeBytes)}'`; // also safe in a shell without $'...'
}

function toHex(byte: number): string {
  return byte.toString(16).padStart(2, "0");
}

/** Returns base64-encoded bytes as hexadecimal pairs. */
export function formatHex(base64: string): string {
  return Array.from(atob(base64), (c) => toHex(c.charCodeAt(0))).join(" ");
}

/** Returns base64-encoded bytes in the layout of hexdump -C. */
export function formatHexDump(base64: string): string {
  const lines = atob(base64).match(/[^]{1,16}/g) ?? [];
  const formatLine = (line: string, i: number) =>
    `${(16 * i).toString(16).padStart(8, "0")}  ${formatHex(btoa(line)).padEnd(47)}  ${line.replace(/[^ -~]/g, ".")}`;
  return lines.map(formatLine).join("\n");
}

export interface Token {
  kind?: "key" | "string" | "literal";
  text: string;
}

/** Indents JSON, which may be truncated. It does not parse values, so numbers keep every digit. */
export function indentJSON(json: string): Token[] {
  const source = json.match(/"(?:[^"\\]|\\[^])*"?|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s"{}[\],:]+/g) ?? [];
  let depth = 0;
  const newline = () => "\n" + "  ".repeat(Math.min(Math.max(depth, 0), 16));
  return source.map((text, i): Token => {
    if (text === "{" || text === "[") return (depth++, { text: text + newline() });
    if (text === "}" || text === "]") return (depth--, { text: newline() + text });
    if (text === ",") return { text: text + newline() };
    if (text === ":") return { text: ": " };
    if (text[0] === '"') return { kind: source[i + 1] === ":" ? "key" : "string", text: escapeText(text) };
    return { kind: "literal", text };
  });
}
