// Shared parts of the command line definitions.
import { Argument, InvalidArgumentError, Option } from '@commander-js/extra-typings';
import type { ClusterSection } from '#platform/config.ts';
import type { Kind } from '#model/core/kinds.ts';
import type { Context, DirectContext, StoreContext } from './context.ts';
import { parseDuration } from '#model/core/duration.ts';
import { idOf } from '#ops/store/kinds.ts';

const defaultWait = '5m';

/**
 * Turns a function into an action for commander: opens the store, calls the function with the typed arguments and options of its command,
 * and closes the store. The function returns the exit code, or nothing for 0. `storeOf`: the store to use if the operator names none.
 */
export type ActionWith<C> = <A extends unknown[]>(
  run: (context: C, ...given: A) => Promise<number | void>,
  storeOf?: (...given: A) => Promise<ClusterSection | undefined>,
) => (...given: A) => Promise<void>;

/** For a command that needs the store itself, and so does not work through the API. */
export type DirectAction = ActionWith<DirectContext>;

export type Action = ActionWith<Context> & { direct: DirectAction };

/** As `Action`, for a command that works on the whole store instead of one cluster. */
export type StoreAction = <A extends unknown[]>(
  run: (context: StoreContext, ...given: A) => Promise<number | void>,
) => (...given: A) => Promise<void>;

/** Returns an argument with the id of one record, such as `web` or `service/web`. */
export function idArgument<Usage extends string>(kind: Kind, usage: Usage) {
  return new Argument(usage).argParser((text) => idOf(kind, text));
}

/** Wraps `action` for a command whose first argument is a service, to complete a short name. */
export function onService(action: Action) {
  return <A extends unknown[]>(run: (context: Context, service: string, ...given: A) => Promise<number | void>) =>
    action(async (context, name: string, ...given: A) => run(context, await context.ops.completeName({ name }), ...given));
}

/** Returns the option `--wait [timeout]`; its value is in milliseconds. */
export function waitFlag() {
  return new Option('--wait [timeout]', `wait until the change is complete, at most ${defaultWait} by default`)
    .preset(defaultWait)
    .argParser((text) => parseDuration(text, '--wait'));
}

/** Returns an option with a duration and a default, such as `1h`; its value is in milliseconds. */
export function durationFlag<Usage extends string>(usage: Usage, description: string, byDefault: string) {
  const parse = (text: string): number => parseDuration(text, usage.split(' ')[0] ?? usage);
  return new Option(usage, description).argParser(parse).default(parse(byDefault), JSON.stringify(byDefault));
}

/** Parses the value of an option that counts something. */
export function positiveNumber(value: string): number {
  if (!/^[1-9][0-9]{0,8}$/.test(value)) throw new InvalidArgumentError('Expected a whole number from 1.');
  return Number(value);
}

/** Splits arguments into a kind and its ids. Accepts `service/web` too, as ctl prints it. */
export function splitKind(kind: string, ids: readonly string[]): { kind: string; ids: string[] } {
  const at = kind.indexOf('/');
  return at < 0 ? { kind, ids: [...ids] } : { kind: kind.slice(0, at), ids: [kind.slice(at + 1), ...ids] };
}

/** Collects the values of an option that may be given more than once. */
export function collect(value: string, before: string[] | undefined): string[] {
  return [...(before ?? []), value];
}

/** Parses the value of an option that may be 0. */
export function wholeNumber(value: string): number {
  if (!/^[0-9]{1,4}$/.test(value)) throw new InvalidArgumentError('Expected a whole number from 0 to 9999.');
  return Number(value);
}
