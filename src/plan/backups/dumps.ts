// Recognises databases, and gives their dumps and loads as scripts for `sh` in a container of the app's image. Pure.
// Guarantees: a script fails if its dump or load does, and puts no password into an argument. It gets the app's command
// as its arguments.
import { withVariables } from '#model/core/shell-word.ts';
import { sameJson } from '#model/core/json.ts';
import type { Assignment, Run, VolumeOrder } from '#model/core/generated.ts';
import { normalizePath } from '#model/core/path.ts';
import type { DatabaseKind } from '#plan/volumes/database-detection.ts';
import { archiveSlot, spoolPath } from './scripts/archive.ts';
import { kindScripts } from './scripts/kinds.ts';
import { replicatedVolumeOf } from '#model/volumes/mounts.ts';

export type OrderApp = NonNullable<VolumeOrder['app']>;

export const databaseKinds = Object.keys(kindScripts) as DatabaseKind[];

/** In the container of a script: the directory of the dump. A command of the user has one file in it. */
export const dumpMount = { directory: '/photoncloud-dump', file: 'dump' };

/**
 * An image runs the scripts there when it creates a database. A load hides them: its dump has what they have created.
 */
export const initDirectory = '/docker-entrypoint-initdb.d';

/** The exit code of a script that has done only a part of its work. Its last line of errors says what is missing. */
export const partialCode = 75;

/** The exit code of a script that could not load a dump, and so has not replaced the database in use. */
export const unloadedCode = 76;

/** All that `kindOfDirectory` and `isInUse` need to know of a directory. */
export const serverFiles = ['PG_VERSION', 'global', 'postmaster.pid', 'mysql', 'ibdata1', 'aria_log_control', 'ibtmp1'];

/** Returns the kind of database whose data directory has these entries. */
export function kindOfDirectory(names: readonly string[]): DatabaseKind | undefined {
  if (names.includes('PG_VERSION') && names.includes('global')) return 'postgres';
  return names.includes('mysql') && (names.includes('ibdata1') || names.includes('aria_log_control'))
    ? 'mysql'
    : undefined;
}

/** Checks whether a data directory has a file that only a running PostgreSQL or InnoDB keeps there. */
export const isInUse = (names: readonly string[]): boolean =>
  names.includes('postmaster.pid') || names.includes('ibtmp1');

/**
 * Returns the value of an option in an app's command line, written as `NAME VALUE` or `NAME=VALUE`, or undefined.
 * `names` and `value` are the patterns of both.
 */
function optionOf({ args = [], command = [] }: Run, names: RegExp, value: RegExp): string | undefined {
  return new RegExp(` (?:${names.source})[ =](${value.source})`).exec(` ${[...command, ...args].join(' ')}`)?.[1];
}

/**
 * Returns the data directory of MongoDB or Redis in the app's container, from its command line or the default. Returns
 * undefined for other kinds, which `kindOfDirectory` recognises by their files.
 */
export function dataDirectoryOf(kind: DatabaseKind, run: Run): string | undefined {
  if (kind === 'mongo') return normalizePath(optionOf(run, /--dbpath/, /\/\S+/) ?? '/data/db');
  return kind === 'redis' ? normalizePath(optionOf(run, /--dir/, /\/\S+/) ?? '/data') : undefined;
}

/** Returns the patterns of the files in the data directory that a load creates again. */
export function loadedPatternsOf(kind: DatabaseKind): string[] {
  return kind === 'redis' ? ['*.rdb', '*.aof', 'appendonlydir'] : ['*'];
}

/** The time that the code of an app gets in the load of a PostgreSQL database. */
const loadLimit = { baseS: 3600, bytesPerS: 100_000 };

/** What a load may do beyond the rights of each database's owners (ADR 48). */
export interface LoadRights {
  /** The databases whose apps the server's administrator trusts. */
  trusted?: readonly string[] | undefined;
  /** The loaded server is deleted afterwards, and no client reaches it. */
  isScratch?: boolean;
}

/**
 * Returns the shell variables of a dump or load script. The defaults are for a server that already runs in the script's
 * own container. `dump`: the directory of the dump.
 */
function inputOf(kind: DatabaseKind, run: Run, dump: string, { isScratch, trusted = [] }: LoadRights = {}) {
  const { defaultPort, portOptions } = kindScripts[kind];
  return {
    server_kind: kind,
    port: optionOf(run, portOptions, /\d+/),
    default_port: defaultPort,
    directory: dataDirectoryOf(kind, run),
    dump,
    trusted: trusted.join('\n'),
    is_scratch: isScratch,
    partial_code: partialCode,
    unloaded_code: unloadedCode,
    base_limit: loadLimit.baseS,
    bytes_per_second: loadLimit.bytesPerS,
    is_beside_app: false,
    primary: undefined,
    has_pause: false,
    paused_databases: undefined,
    starts_server: false,
  };
}

/** Returns a script that dumps a running server into `directory`, or loads a new one from there. */
export function scriptFor(kind: DatabaseKind, step: 'dump' | 'load', directory: string, rights?: LoadRights): string {
  return withVariables(kindScripts[kind][step], inputOf(kind, {}, directory, rights));
}

/** What differs between the runs of `archiveScripts`. Each script describes the values that it reads. */
type ArchiveInput = Partial<
  Record<'after' | 'at' | 'database' | 'kept' | 'order' | 'segment' | 'trusted' | 'volume', string | undefined>
>;

/** Returns one of `archiveScripts` with its shell variables set. The script logs in to PostgreSQL as a dump does. */
export function archiveScript(script: string, run: Run, input: ArchiveInput): Work {
  const variables = {
    ...inputOf('postgres', run, dumpMount.directory),
    archive_slot: archiveSlot,
    spool_path: spoolPath.join('/'),
    after: undefined,
    database: undefined,
    ...input,
  };
  return { script: withVariables(script, variables) };
}

/** The part of a dump that one database needs. */
export interface DumpSelection {
  /** The number in the names of its files. */
  entry: string;
  /** The names of those files. Only the first must exist. */
  files: string[];
}

/**
 * Finds a database in a dump of PostgreSQL or MariaDB, by the text of its file `databases`. Returns undefined if the dump
 * lacks it.
 */
export function selectDatabase(kind: DatabaseKind, list: string, name: string): DumpSelection | undefined {
  const lines = list.split('\n');
  if (kind === 'postgres') {
    const [, oid] = lines.map((line) => /^(\d+) (.*)$/.exec(line)).find((match) => match?.[2] === name) ?? [];
    return oid === undefined ? undefined : { entry: oid, files: [`${oid}.dump`, `${oid}.dump.secrets`] };
  }

  const entry = String(lines.indexOf(name) + 1);
  const files = ['tables', 'programs', 'views'].map((part) => `${entry}.${part}.sql`);
  return lines.includes(name) ? { entry, files } : undefined;
}

/**
 * Returns the statements of PostgreSQL's `globals.sql` that create its roles, without their passwords, privileges and
 * settings. An app can forge such a line in a setting, which only adds a role without a login.
 */
export function bareRolesOf(globals: string): string {
  const lines = globals.split('\n').filter((line) => /^CREATE ROLE (\w+|"[\w.-]+");$/.test(line));
  return `${[...new Set(['SELECT;', ...lines])].join('\n')}\n`;
}

/**
 * Returns the scripts that replace a database of a running server by one of a dump: `extract` on a scratch server, if
 * this kind needs that, and then `replace` beside the running one. Returns undefined for a kind without such scripts.
 */
export function replacementOf(
  kind: DatabaseKind,
  run: Run,
  { kept_as: kept, name: database, original }: Omit<NonNullable<VolumeOrder['database']>, 'source'>,
  { entry, trusted }: Pick<LoadRights, 'trusted'> & { entry: string | undefined },
): { extract: Work | undefined; replace: Work } | undefined {
  const { extract, replace } = kindScripts[kind];
  if (replace === undefined) return undefined;

  const input = { ...inputOf(kind, run, dumpMount.directory, { trusted }), database, entry, kept, original };
  return {
    extract: extract === undefined ? undefined : { script: withVariables(extract, { ...input, starts_server: true }) },
    replace: { script: withVariables(replace, input) },
  };
}

/** A command as a user wrote it, or a script of this module. */
export type Work = { command: string[] } | { script: string };

/** The pause of a stack, during which a dump begins. */
export interface DumpPause {
  /** The stack's databases. Absent if all are. */
  databases?: readonly string[] | undefined;
}

/** Checks whether the dump of an app has the steps of `scripts/pause.sh`, and so needs a pause only while it begins. */
export function outlastsPause({ backup }: OrderApp, kind: DatabaseKind | undefined): boolean {
  return !backup?.dump?.length && kind !== undefined && kindScripts[kind].outlastsPause;
}

/**
 * Returns the command or script that dumps an app's database: the user's `backup.dump`, or else the built-in script for
 * `kind`. Returns undefined if there is neither. A replicated PostgreSQL is dumped from its primary.
 */
export function dumpOf(
  { backup, run, service }: OrderApp,
  kind: DatabaseKind | undefined,
  pause?: DumpPause,
): Work | undefined {
  if (backup?.dump?.length) return { command: backup.dump };
  if (!kind) return undefined;

  // A standby cancels a long dump, and lacks the rows of unlogged tables.
  const primary = kind === 'postgres' && replicatedVolumeOf(run) ? `${service}.mesh` : undefined;
  const input = {
    ...inputOf(kind, run, dumpMount.directory),
    is_beside_app: true,
    primary,
    has_pause: pause !== undefined,
    paused_databases: pause?.databases?.join('\n'),
  };
  return { script: withVariables(kindScripts[kind].dump, input) };
}

/**
 * Returns the timeout for loading a backup of this size, or undefined if the load script's own timeout is enough. It is
 * not enough on a scratch server with trusted databases: their code can stop that script, and the slot gets no backup
 * while the load hangs.
 */
export function loadLimitMs({ isScratch, trusted }: LoadRights, bytes: number): number | undefined {
  return isScratch && trusted ? (loadLimit.baseS + bytes / loadLimit.bytesPerS) * 1000 : undefined;
}

/**
 * Returns the command or script that loads a dump, or undefined if there is none. For a known `kind` of database, the
 * script first starts a new server.
 *
 * `isOwnDump`: the user's `backup.dump` has written the dump. Its format is then unknown, so only the user's
 * `backup.load` can load it.
 */
export function loadOf(
  { backup = {}, run }: OrderApp,
  kind: DatabaseKind | undefined,
  isOwnDump: boolean,
  rights?: LoadRights,
): Work | undefined {
  const userCommand = isOwnDump ? backup.load : undefined;
  if (isOwnDump && !userCommand) return undefined;
  if (!kind) return userCommand && { command: userCommand };

  const { load, server } = kindScripts[kind];
  const input = { ...inputOf(kind, run, dumpMount.directory, rights), starts_server: true };
  if (!userCommand) return { script: withVariables(load, input) };

  const userLoad = `${userCommand.map(quoted).join(' ')} <"$dump/${dumpMount.file}"`;
  return { script: withVariables([server, userLoad, 'end_load'].join('\n'), input) };
}

/** Quotes a word for a shell, which then does not take it for an assignment or a keyword. */
const quoted = (word: string): string => `'${word.replaceAll("'", "'\\''")}'`;

/** What a load has left undone. */
export interface LoadFailures {
  /** The databases that the server lacks, as a whole or in part. */
  missing: string[];
  /** Those of them that may load if they are trusted. Empty if anything else has failed too. */
  untrusted: string[];
  /** Nothing but these databases has failed. */
  areAll: boolean;
}

/** The caller of a load keeps only so much of its output. */
export const maxLoadOutput = 65_536;

/**
 * Parses the output of a built-in load script, which prints `missing NAME` or `untrusted NAME` for each database that
 * it could not load. `untrusted` is empty if the output has any other line, or may be truncated.
 */
export function failuresIn(output: string): LoadFailures {
  const lines = output.split('\n').map((line) => /^(missing|untrusted) (.+)$/s.exec(line) ?? []);
  const missing = lines.flatMap(([, , name]) => name ?? []);
  const areAll = output.length < maxLoadOutput && missing.length === lines.length;
  const lacksOnlyRights = areAll && lines.every(([, outcome]) => outcome === 'untrusted');
  return { missing, untrusted: lacksOnlyRights ? missing : [], areAll };
}

type AppFields = Pick<Assignment, 'image_digest' | 'resources' | 'revision' | 'run' | 'service' | 'slot' | 'stack'>;

/**
 * Returns the description of an app for an agent's order, from an assignment or a similar record. Of `backup`, it
 * copies only the user's commands. The JSON round trip drops undefined fields.
 */
export function orderAppOf(from: AppFields & Pick<OrderApp, 'backup'>): OrderApp {
  const { backup, image_digest, resources, revision, run = {}, service, slot = 0, stack } = from;
  const { after, before, dump, load } = backup ?? {};
  const commands = backup && { after, before, dump, load };
  return JSON.parse(
    JSON.stringify({ service, slot, stack, revision, run, image_digest, resources, backup: commands }),
  ) as OrderApp;
}

/**
 * Checks whether an instance runs the order's app. Another revision of its slot may have a grant, whose access the
 * order must not get.
 */
export function isSameApp(app: OrderApp, instance: AppFields): boolean {
  const { image_digest: digest, run = {}, service, slot = 0 } = instance;
  return service === app.service && slot === app.slot && digest === app.image_digest && sameJson(run, app.run);
}
