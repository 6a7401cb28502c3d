// Shared parts of the command line definitions.
import { type Command, Option } from 'commander';
import type { ClusterSection } from '#platform/config.ts';
import type { Kind } from '#model/kinds.ts';
import type { Context, StoreContext } from './context.ts';
import { parseDuration } from './output/duration.ts';
import { parseWholeIds } from './kind.ts';

const defaultWait = '5m';

export type Verb = (context: Context, args: string[], options: Record<string, unknown>) => Promise<number>;

/** The store to use if the operator names none. */
export type StoreOf = (options: Record<string, unknown>) => Promise<ClusterSection | undefined>;

/** Turns a verb into an action for commander. */
export type Run = (verb: Verb, storeOf?: StoreOf) => (...given: unknown[]) => Promise<void>;

/** A verb for the whole store instead of one cluster. */
export type StoreVerb = (context: StoreContext, args: string[], options: Record<string, unknown>) => Promise<number>;
export type RunOnStore = (verb: StoreVerb) => (...given: unknown[]) => Promise<void>;

/** The id from an argument such as `web` or `service/web`. */
export function idOf(kind: Kind, argument = ''): string {
  return parseWholeIds(kind, argument).join('/');
}

/** Makes a verb that takes the id of one record. */
export function about(kind: Kind, verb: (context: Context, id: string, options: Record<string, unknown>) => Promise<number>): Verb {
  return (context, [argument], options) => verb(context, idOf(kind, argument), options);
}

/** Collects the values of an option that may be given more than once. */
export function collect(value: string, before: string[] | undefined): string[] {
  return [...(before ?? []), value];
}

/** Options that name compose files, as those of Docker Compose do. */
export function composeOptions(command: Command): Command {
  return command
    .option('-f, --file <file>', 'compose file; may be given more than once, and later ones override earlier ones', collect)
    .option('--env-file <file>', 'file with variables, instead of .env beside the compose file; may be given more than once', collect)
    .option('--profile <name>', 'also use the services of this profile; may be given more than once', collect);
}

export function waitOption(): Option {
  return new Option('--wait [timeout]', `wait until the change is complete, at most ${defaultWait} by default`);
}

export function waitMs(value: unknown): { waitMs?: number } {
  if (value === undefined || value === false) return {};
  return { waitMs: parseDuration(typeof value === 'string' ? value : defaultWait, '--wait') };
}
