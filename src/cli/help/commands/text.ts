// The form of the texts that describe commands. They are the source of `--help`, the man page and docs/reference/cli/.

export interface CommandText {
  /** For lists of commands: an imperative phrase that fits one line of 80 columns. */
  summary: string;
  /** Whole sentences for the command's own help; by default the summary. A line break begins a paragraph. */
  text?: string;
  /** By name. Only for arguments that `commonArguments` lacks, or that mean something else here. */
  args?: Readonly<Record<string, string>>;
  /**
   * From the purpose to the line, as typed in a shell but without the program's name. A line may begin with `INPUT | `.
   */
  examples?: Readonly<Record<string, string>>;
  /** Pages below docs/guides/, without `.md`. */
  guides?: readonly string[];
}

/**
 * By the words of the command, such as `stack deploy`. Subcommands are listed in this order, unless layout.ts groups
 * them.
 */
export type CommandTexts = Readonly<Record<string, CommandText>>;

/** What an argument of this name is in most commands. */
export const commonArguments: Readonly<Record<string, string>> = {
  context: 'name of the login, from `user context list`',
  ids: 'ids of records; by default all of the kind',
  job: 'name of the job',
  kind: 'kind of record, such as service or node; `explain` lists the kinds',
  node: 'id of the node, from `node list`',
  secret: 'name of the secret',
  server: 'name of the database server, from `db list`',
  service: 'name of the service, such as shop-web for `web` of the stack `shop`',
  'service|stack': "name of a service or a stack; if both have it, use the service's full name, or stack/NAME",
  stack: 'name of the stack',
};
