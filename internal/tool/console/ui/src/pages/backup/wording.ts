// The controller's sentences about a restore name the flags of jocko backup restore. The dialog has fields instead.

const fieldsByFlag: [flag: RegExp, field: string][] = [
  [
    /--discard does not have the ID of the existing topic.*/,
    "another topic has taken the name while the plan was made",
  ],
  [/--as(?: NAME)?\b/g, "“Restore as”"],
  [/--replace\b/g, "“Replace the existing topic”"],
  [/--skip-existing\b/g, "“Skip the topics that exist” in a restore of all topics"],
  [/--at (\d+)/g, "“Restore” beside checkpoint $1"],
  [/--at\b/g, "“Restore” beside a checkpoint"],
  [/--all\b/g, "“All topics”"],
  [/--topic\b(?=,| restores)/g, "“Topic”"],
];

/** Replaces flags with the dialog's fields. It keeps commands in backticks, and advice that only the command line can follow. */
export function nameFields(sentence: string): string {
  const replaceFlags = (text: string) => {
    const replaced = fieldsByFlag
      .reduce((result, [flag, field]) => result.replace(flag, field), text)
      .replace(/\badd “/g, "use “");
    return /(^|\s)--[a-z]/.test(replaced) ? text + " (with `jocko backup restore`)" : replaced;
  };
  return sentence
    .split("`")
    .map((part, i) => (i % 2 ? part : replaceFlags(part)))
    .join("`");
}
