// Shared parts of the command line definitions.
import { Argument, Command, InvalidArgumentError, Option } from '@commander-js/extra-typings';
import type { ClusterSection } from '#platform/config.ts';
import type { Kind } from '#model/core/kinds.ts';
import type { Context, DirectContext, StoreContext } from './context.ts';
import { parseDuration } from '#model/core/duration.ts';
import { idOf } from '#ops/store/kinds.ts';
import { explainWrongName } from './wrong-name.ts';

export const defaultWait = '5m';

/** Gets the typed arguments and options of its command, and returns the exit code, or nothing for 0. */
type Run<C, A extends unknown[]> = (context: C, ...given: A) => Promise<number | void>;

/** Returns the store to use if the operator names none. */
type StoreOf<A extends unknown[]> = (...given: A) => Promise<ClusterSection | undefined>;

/** Turns a function into an action for commander, which opens its context, calls it, and closes the context. */
export type Runner<C> = <A extends unknown[]>(run: Run<C, A>, storeOf?: StoreOf<A>) => (...given: A) => Promise<void>;

export interface Runners {
  anywhere: Runner<Context>;
  direct: Runner<DirectContext>;
  onStore: Runner<StoreContext>;
  /** Gets the exit code of a command that has no context. */
  ran: (code: number) => void;
}

declare module '@commander-js/extra-typings' {
  /** Each of these methods sets the action of a command that `createCommand` has made, or of one below it. */
  interface Command<Args, Opts> {
    /** For a command that works through the API too. */
    run(run: Run<Context, [...Args, Opts, this]>, storeOf?: StoreOf<[...Args, Opts, this]>): this;
    /** As `run`, for a command whose first argument is a service: completes a short name. */
    runOnService(run: Run<Context, [...Args, Opts, this]>): this;
    /** For a command that needs the store itself, and so does not work through the API. */
    runDirect(run: Run<DirectContext, [...Args, Opts, this]>, storeOf?: StoreOf<[...Args, Opts, this]>): this;
    /** For a command that works on the whole store instead of one cluster. */
    runOnStore(run: Run<StoreContext, [...Args, Opts, this]>): this;
    /** For a command that opens no context. */
    runAlone(run: (...given: [...Args, Opts, this]) => Promise<number>): this;
  }
}

/** Creates a command that runs its action, and those of its subcommands, with these runners. */
export function createCommand(name: string | undefined, runners: Runners): Command {
  const command = new Command(name);
  command.createCommand = (subcommand) => createCommand(subcommand, runners);
  command.run = (run, storeOf) => command.action(runners.anywhere(withNamesExplained(command, run), storeOf));
  command.runOnService = (run) => command.run(withFullName(run as Run<Context, unknown[]>));
  command.runDirect = (run, storeOf) => command.action(runners.direct(run, storeOf));
  command.runOnStore = (run) => command.action(runners.onStore(run));
  command.runAlone = (run) => command.action(async (...args) => runners.ran(await run(...args)));
  return command;
}

function withNamesExplained<A extends unknown[]>(command: Command, run: Run<Context, A>): Run<Context, A> {
  return async (context, ...args) => {
    try {
      return await run(context, ...args);
    } catch (thrown) {
      throw await explainWrongName(context, command, thrown);
    }
  };
}

function withFullName(run: Run<Context, unknown[]>): Run<Context, unknown[]> {
  return async (context, name, ...args) =>
    run(context, await context.ops.completeName({ name: name as string }), ...args);
}

/** Returns an argument with the id of one record, such as `web` or `service/web`. */
export function idArgument<Usage extends string>(kind: Kind, usage: Usage) {
  return new Argument(usage).argParser((text) => idOf(kind, text));
}

/** Returns the option `--wait [timeout]`; its value is in milliseconds. */
export function waitFlag() {
  return new Option('--wait [timeout]', `wait until the change is complete; the timeout is ${defaultWait} by default`)
    .preset(defaultWait)
    .argParser((text) => parseDuration(text, '--wait'));
}

/** Longer than the pulls, the rollout and the rollback of a deployment take. */
const deploymentWait = '2h';

/** Adds `--detach` and `--wait [timeout]` to a command that deploys, and that waits by default. */
export function deploymentFlags<Arguments extends unknown[], Options extends Record<string, unknown>>(
  command: Command<Arguments, Options>,
) {
  const wait = new Option(
    '--wait [timeout]',
    `set the timeout of the wait; ${deploymentWait} by default, ${defaultWait} if this has no value`,
  )
    .preset(defaultWait)
    .argParser((text) => parseDuration(text, '--wait'));
  return command
    .addOption(wait)
    .addOption(new Option('--detach', 'do not wait for the outcome of the deployment').conflicts('wait'));
}

/** Returns `--no-backup`, for a command that can give a stack's services other images. Its value is `backup`. */
export const noBackupFlag = () =>
  new Option('--no-backup', 'take no backup before a service with data gets another image');

/** The values of `deploymentFlags`. */
export interface DeploymentFlags {
  detach?: boolean | undefined;
  wait?: number | undefined;
}

/** Returns for how many ms a command waits for its deployment; undefined with `--detach`. */
export function timeoutOf({ detach, wait }: DeploymentFlags): number | undefined {
  return detach ? undefined : (wait ?? parseDuration(deploymentWait, '--wait'));
}

/**
 * Returns the option `--yes`, the only one that confirms. It never overrides a safety check, and never grants host
 * access.
 */
export function yesFlag(description = 'do not ask for confirmation') {
  return new Option('-y, --yes', description).default(false);
}

/** Returns the option `--trust`, of the commands that load a dump. */
export function trustFlag() {
  return new Option(
    '--trust <database>',
    "load this database with more than its owner's rights, so that its app can become the server's administrator; use it only after a load has failed",
  ).argParser(collect);
}

/** Returns an option with a duration and a default, such as `1h`; its value is in milliseconds. */
export function durationFlag<Usage extends string>(usage: Usage, description: string, byDefault: string) {
  const parse = (text: string): number => parseDuration(text, usage.split(' ')[0] ?? usage);
  return new Option(usage, description).argParser(parse).default(parse(byDefault), JSON.stringify(byDefault));
}

/** Returns the option `--wait [timeout]` of a command that waits even without it. */
export function timeoutFlag(description: string, byDefault: string) {
  return durationFlag('--wait [timeout]', description, byDefault).preset(byDefault);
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
