// Recognises databases, and gives their dumps and loads as scripts for `sh` in a container of the app's image. Pure.
// Guarantees: a script fails if its dump or load does, and puts no password into an argument. It gets the app's command
// as its arguments.
import { sameJson } from '#model/core/json.ts';
import type { Assignment, Run, VolumeOrder } from '#model/core/generated.ts';
import { normalizePath } from '#model/core/path.ts';
import type { DatabaseKind } from '#plan/volumes/database-detection.ts';
import { mongo } from './scripts/mongo.ts';
import { mysql } from './scripts/mysql.ts';
import { loadLimit, postgres } from './scripts/postgres.ts';
import { redis } from './scripts/redis.ts';
import { replicatedVolumeOf } from '#model/volumes/mounts.ts';

export type OrderApp = NonNullable<VolumeOrder['app']>;

const scripts = { postgres, mysql, mongo, redis };

export const databaseKinds = Object.keys(scripts) as DatabaseKind[];

/** In the container of a script: the directory of the dump. A command of the user has one file in it. */
export const dumpMount = { directory: '/photoncloud-dump', file: 'dump' };

/**
 * An image runs the scripts there when it creates a database. A load hides them: its dump has what they have created.
 */
export const initDirectory = '/docker-entrypoint-initdb.d';

/** The exit code of a script that has done only a part of its work. Its last line of errors says what is missing. */
export const partialCode = 75;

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

function optionOf({ args = [], command = [] }: Run, names: RegExp, value: RegExp): string | undefined {
  return new RegExp(` (?:${names.source})[ =](${value.source})`).exec(` ${[...command, ...args].join(' ')}`)?.[1];
}

/** Returns the data directory in the container, for a kind that `kindOfDirectory` does not recognise. */
export function dataDirectoryOf(kind: DatabaseKind, run: Run): string | undefined {
  if (kind === 'mongo') return normalizePath(optionOf(run, /--dbpath/, /\/\S+/) ?? '/data/db');
  return kind === 'redis' ? normalizePath(optionOf(run, /--dir/, /\/\S+/) ?? '/data') : undefined;
}

/** Returns the patterns of the files in the data directory that a load creates again. */
export function loadedPatternsOf(kind: DatabaseKind): string[] {
  return kind === 'redis' ? ['*.rdb', '*.aof', 'appendonlydir'] : ['*'];
}

const trustAdvice = 'if it only lacks a right, and you trust its app, restore or upgrade with --trust DATABASE';

const quoted = (word: string): string => `'${word.replaceAll("'", "'\\''")}'`;

/** What a load may do beyond the rights of each database's owners (ADR 48). */
export interface LoadRights {
  /** The databases whose apps the server's administrator trusts. */
  trusted?: readonly string[] | undefined;
  /** The loaded server is deleted afterwards, and no client reaches it. */
  isScratch?: boolean;
}

function preambleOf(kind: DatabaseKind, run: Run, dump: string, { isScratch, trusted = [] }: LoadRights = {}): string {
  const [usual, options] = scripts[kind].port;
  const port = optionOf(run, options, /\d+/) ?? (kind === 'postgres' ? `\${PGPORT:-${usual}}` : usual);
  return `port=${port} directory=${quoted(dataDirectoryOf(kind, run) ?? '')} dump=${quoted(dump)}
    value() { eval "file=\\\${$1_FILE:-} text=\\\${$1:-}"; if [ "$file" ]; then cat "$file"; else printf %s "$text"; fi; }
    loaded() { has_loaded=1; }
    failed() { failures="\${failures:+$failures; }$1"; outcomes=$(printf '%s\\n' \${outcomes:+"$outcomes"} "\${2:-other}"); }
    trusts() { printf '%s\\n' "$trusted" | grep -qaxF -e "$1"; }
    advice() { [ "$is_scratch" ] || ! printf '%s\\n' "$outcomes" | grep -qa '^untrusted ' || echo '; ${trustAdvice}'; }
    has_loaded= failures= outcomes= trusted=${quoted(trusted.join('\n'))} is_scratch=${isScratch ? 1 : ''}`;
}

const reportFailures = `[ -z "$failures" ] || { printf '%s\\n' "$failures$(advice)" >&2; [ "$has_loaded" ] && exit ${partialCode}; exit 1; }`;

/** Returns a script that dumps a running server into `directory`, or loads a new one from there. */
export function scriptFor(kind: DatabaseKind, step: 'dump' | 'load', directory: string, rights?: LoadRights): string {
  return [preambleOf(kind, {}, directory, rights), scripts[kind].login, scripts[kind][step], reportFailures].join('\n');
}

/** Returns a script of `scripts/archive.ts`, which logs in as a dump does. `variables`: its input. */
export function archiveScript(body: string, run: Run, variables: Record<string, string | undefined>): Work {
  const input = Object.entries(variables).map(([name, value = '']) => `${name}=${quoted(value)}`);
  return {
    script: [preambleOf('postgres', run, dumpMount.directory), postgres.login, ...input, body, reportFailures].join(
      '\n',
    ),
  };
}

/** A command as a user wrote it, or a script of this module. */
export type Work = { command: string[] } | { script: string };

/** Returns the app's own dump, else that of its kind of database. */
export function dumpOf({ backup, run, service }: OrderApp, kind: DatabaseKind | undefined): Work | undefined {
  if (backup?.dump?.length) return { command: backup.dump };
  if (!kind) return undefined;
  const { dump, login, programs } = scripts[kind];
  // A standby cancels a long dump, and lacks the rows of unlogged tables.
  const primary = kind === 'postgres' && replicatedVolumeOf(run) ? `PGHOST=${service}.mesh` : '';
  // A load needs the entrypoint of the official image, which creates an empty database. Node.js has one of the same
  // name.
  // An app without a health check counts as ready while its entrypoint still does so. The load may run as another user.
  const script = `${preambleOf(kind, run, dumpMount.directory)}
    need() { for program; do command -v "$program" >/dev/null && return; done; echo "the image has no $1" >&2; exit 1; }
    need ${programs.join(' ')}; need docker-entrypoint.sh
    grep -qiE '${kind}|valkey' "$(command -v docker-entrypoint.sh)" || { echo "the image's docker-entrypoint.sh starts no database" >&2; exit 1; }
    listening=$(printf ':%04X 0*:0000 0A' "$port") tries=0
    until cat /proc/net/tcp* | grep -q "$listening" || [ $((tries += 1)) -gt 60 ]; do sleep 1; done
    umask 022
    ${login}
    ${primary}
    ${dump}
    ${reportFailures}`;
  return { script };
}

/**
 * Returns how long the load of a backup with this size may take; undefined if its script limits an app's code. On a
 * scratch server, the code of a trusted database can stop that script, and the slot has no backup meanwhile.
 */
export function loadLimitMs({ isScratch, trusted }: LoadRights, bytes: number): number | undefined {
  return isScratch && trusted ? (loadLimit.baseS + bytes / loadLimit.bytesPerS) * 1000 : undefined;
}

const maxStartTries = 3000;

/**
 * Returns the load, which for a known kind runs beside a new server. An own dump has none by default, because its
 * format is unknown. `failuresIn` reads the output of a default load.
 */
export function loadOf(
  { backup = {}, run }: OrderApp,
  kind: DatabaseKind | undefined,
  isOwnDump: boolean,
  rights?: LoadRights,
): Work | undefined {
  const own = isOwnDump ? backup.load : undefined;
  if (!kind || (isOwnDump && !own)) return own && { command: own };
  const { load, login, prepare = '', ready, server = '"$@"' } = scripts[kind];
  // Only as the first process of a container does `kill -1` reach nothing but the server.
  const script = `${preambleOf(kind, run, dumpMount.directory, rights)}
    [ $$ = 1 ]
    start() {
      ${server} </dev/null >/tmp/server.log 2>&1 &
      tries=0
      until { ${ready}; } </dev/null >/tmp/ready.log 2>&1; do
        kill -0 $! 2>/dev/null || { tail -n 3 /tmp/server.log >&2; exit 1; }
        [ $((tries += 1)) -lt ${maxStartTries} ] || { cat /tmp/ready.log >&2; exit 1; }
        sleep 0.2
      done
    }
    stop() { kill -TERM -1; while kill -0 -1 2>/dev/null; do sleep 0.1; done; }
    ${login}
    ${prepare}
    start "$@"
    ${own ? `${own.map(quoted).join(' ')} <"$dump/${dumpMount.file}"` : load}
    stop
    printf %s "$outcomes"
    ${reportFailures}`;
  return { script };
}

/** What a load has left undone. */
export interface LoadFailures {
  /** The databases that the server lacks, as a whole or in part. */
  missing: string[];
  /** Those of them that may load if they are trusted. Empty if anything else has failed too. */
  untrusted: string[];
}

/** The caller of a load keeps only so much of its output. */
export const maxLoadOutput = 65_536;

/** Returns the failures that a default load has printed at its end. */
export function failuresIn(output: string): LoadFailures {
  const lines = output.split('\n').map((line) => /^(missing|untrusted) (.+)$/s.exec(line) ?? []);
  const missing = lines.flatMap(([, , name]) => name ?? []);
  const lacksOnlyRights = output.length < maxLoadOutput && lines.every(([, outcome]) => outcome === 'untrusted');
  return { missing, untrusted: lacksOnlyRights ? missing : [] };
}

type AppFields = Pick<Assignment, 'image_digest' | 'resources' | 'revision' | 'run' | 'service' | 'slot' | 'stack'>;

/** Returns the app of an order, from an assignment or a similar record. `backup`: the commands as a user wrote them. */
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
