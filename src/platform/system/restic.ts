// Runs restic, from version 0.14, on one repository.
// Guarantees: no key is in an argument, a file or an error. restic has a low priority, and ends with this process.
// `open` answers within a minute, and creates no bucket and no target's directory.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { stat } from 'node:fs/promises';
import { killedFirst } from '#model/apps/oom-score.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { BackupRepository } from '#model/core/generated.ts';
import { parseJson } from '#model/core/json.ts';
import { resticLocation } from '#plan/backups/repository.ts';
import { LineSplitter } from '#plan/logs/lines.ts';
import { type RestServer, withRestLocation } from '#platform/net/rest-relay.ts';
import type { Clock } from '#platform/ports.ts';
import { systemClock } from '#platform/time/clock.ts';
import type { TargetKeys } from '#model/backups/backups.ts';
import { findProgram, tryKill } from './exec.ts';
import { dependent, loginEnvironment, sshFlags, withoutKeys, withSshKey } from './target-login.ts';

export interface ResticKeys extends TargetKeys {
  password: string;
}

export interface ResticOptions {
  signal?: AbortSignal;
  /** Default: `restic` in the PATH. */
  program?: string;
  /** Default: none. */
  cache?: string;
  clock?: Clock;
  /** Serves the repository, so that restic needs no keys of the target. */
  server?: RestServer | undefined;
}

export interface Snapshot {
  /** Eight digits. */
  id: string;
  atMs: number;
  paths: string[];
  tags: string[];
}

/** For a command that reads or writes files. */
export interface FileOptions {
  /** Returns a command that runs this one. */
  confine?: (command: string[]) => string[];
  onProgress?: (bytes: number, totalBytes: number) => void;
  /** Ends this command, like the signal of the whole client. */
  signal?: AbortSignal;
}

interface BackupOptions extends FileOptions {
  tags?: string[];
  parent?: string | undefined;
  /** Patterns of restic. */
  excluded?: string[];
}

interface RunOptions extends FileOptions {
  input?: Buffer;
  /** Keeps the standard output, instead of reading it as messages. */
  hasOutput?: boolean;
  /** Ends restic if it has not ended after this time, or if it retries what cannot succeed. */
  limitMs?: number;
}

interface Ended {
  code: number | null;
  output: Buffer;
  /** The last lines that are no progress. */
  lines: string[];
  summary: Message | undefined;
  /** Whether restic could not read a file that still exists. */
  hasUnread: boolean;
}

interface Message {
  message_type?: string;
  message?: string;
  error?: { message?: string };
  item?: string;
  snapshot_id?: string;
  bytes_done?: number;
  bytes_restored?: number;
  total_bytes?: number;
  total_bytes_processed?: number;
}

const answerMs = 40_000;
/** After SIGINT, restic removes its lock. */
const cleanUpMs = 10_000;
const mostOutputBytes = 268_435_456;
const incompleteCode = 3;

const noBucket = /bucket does not exist|NoSuchBucket/i;
const refusedKeys = /access denied|access key id|signature .{0,100} does not match|permission denied \(/i;
const noRepository = /repository does not exist|key does not exist|no such file|file does not exist/i;
const serverFailed = /unexpected HTTP response \(5\d\d\)|server response unexpected: 5\d\d|connection refused/i;

/** The first that matches explains a failure. */
const causes: [pattern: RegExp, why: string, next: string][] = [
  [noBucket, 'its bucket does not exist', 'Create the bucket, or correct the target'],
  [refusedKeys, 'the server refuses its keys', 'Check the keys of the target, and their permissions'],
  [
    /host key verification failed/i,
    'the server has another host key',
    'If you have replaced that key, add the target again',
  ],
  [
    /wrong password/,
    'the password does not open the repository',
    'Check that it belongs to this cluster, and that its keys are undamaged',
  ],
  [
    /repository contains errors|verification failed/,
    'it is damaged',
    'Examine it with restic check; photoncloud-ctl backup access prints its password',
  ],
];

/**
 * A command was killed, timed out, or could not reach its target. That says nothing about the data in the repository.
 */
export class ResticUnfinished extends PhotonError {}

/** Another restic holds the lock that a command needs. */
export class RepositoryLocked extends ResticUnfinished {}

/** All methods throw `process_failed`, and `aborted` after the signal. */
export class Restic {
  readonly #repository: BackupRepository;
  readonly #keys: ResticKeys;
  readonly #options: ResticOptions;

  constructor(repository: BackupRepository, keys: ResticKeys, options: ResticOptions = {}) {
    this.#repository = repository;
    this.#keys = keys;
    this.#options = options;
  }

  async program(): Promise<string> {
    const found = this.#options.program ?? (await findProgram('restic'));
    if (found !== undefined) return found;
    throw new PhotonError('process_failed', 'restic is not installed', {
      next: 'Install it on this machine: apt install restic',
    });
  }

  /**
   * Call it first. `write` creates a missing repository, and removes the locks of programs that have ended. Else throws
   * `not_found`.
   */
  async open(purpose: 'read' | 'write'): Promise<void> {
    const { location, type } = this.#repository.storage;
    if (type === 'directory' && !(await stat(location).catch(() => undefined))?.isDirectory())
      throw this.#failure('open', `the directory ${location} does not exist`, 'Create or mount it');
    const found = await this.#run(['cat', 'config', '--no-lock'], { limitMs: answerMs, hasOutput: true });
    const said = found.lines.join('\n');
    if (found.code === 0) return purpose === 'write' ? this.unlock() : undefined;
    if (!noRepository.test(said) || causes.some(([pattern]) => pattern.test(said))) throw this.#explain('open', found);
    const where = type === 'directory' ? ' on this node; backups in a directory stay on the node that made them' : '';
    if (purpose === 'read')
      throw new PhotonError('not_found', this.#failure('open', `it does not exist${where}`).message);
    await this.#must('create', ['init'], { limitMs: answerMs });
  }

  /** Removes locks that are older than 30 minutes, or whose process on this machine has ended. */
  async unlock(): Promise<void> {
    await this.#must('unlock', ['unlock'], { limitMs: answerMs });
  }

  /** Lists the snapshots, the newest first. If `needed` is among them, others may be unreadable. */
  async snapshots(needed?: string): Promise<Snapshot[]> {
    const ended = await this.#must('list', ['snapshots', '--json', '--no-lock'], { hasOutput: true });
    const listed = (JSON.parse(String(ended.output)) ?? []) as {
      id: string;
      time: string;
      paths: string[];
      tags?: string[];
    }[];
    // restic skips a snapshot that it cannot read, and the caller would take an older one for the newest.
    const hasSkipped = ended.lines.some(isSkipped);
    if (hasSkipped && !listed.some(({ id }) => id.slice(0, 8) === needed)) throw this.#explain('list', ended);
    return listed
      .map(({ id, paths, tags = [], time }) => ({ id: id.slice(0, 8), atMs: Date.parse(time), paths, tags }))
      .sort((a, b) => b.atMs - a.atMs);
  }

  /**
   * Saves paths, or one file from memory. Without `parent`, restic reads all files. A file that vanishes meanwhile is
   * left out; after any other failure, no snapshot stays.
   */
  async backup(
    what: string[] | { name: string; content: Buffer },
    { excluded = [], parent, tags = [], ...options }: BackupOptions = {},
  ): Promise<{ id: string; bytes: number }> {
    const flags = [
      '--json',
      '--host=photoncloud',
      parent ? `--parent=${parent}` : '--force',
      ...tags.map((tag) => `--tag=${tag}`),
    ];
    const ended = Array.isArray(what)
      ? await this.#run(
          ['backup', ...flags, ...excluded.map((pattern) => `--exclude=${pattern}`), '--', ...what],
          options,
        )
      : await this.#run(['backup', ...flags, '--stdin', `--stdin-filename=${what.name}`], {
          ...options,
          input: what.content,
        });
    const { code, hasUnread, summary } = ended;
    const id = summary?.snapshot_id?.slice(0, 8);
    if (id && (code === 0 || (code === incompleteCode && !hasUnread)))
      return { id, bytes: summary?.total_bytes_processed ?? 0 };
    if (id && !this.#options.server) await this.#run(['forget', id]);
    throw this.#explain('write to', ended);
  }

  /** The bytes that a restore of the snapshot writes. */
  async sizeOf(id: string): Promise<number> {
    const ended = await this.#must('read', ['stats', '--mode=restore-size', '--json', '--no-lock', id], {
      hasOutput: true,
    });
    if (ended.lines.some(isSkipped)) throw this.#explain('read', ended);
    return (JSON.parse(String(ended.output)) as { total_size: number }).total_size;
  }

  /** One file of a snapshot, of at most 256 MiB. */
  async read(id: string, path: string): Promise<Buffer> {
    return (await this.#must('read', ['dump', '--no-lock', id, path], { hasOutput: true })).output;
  }

  /** Restores these paths of the snapshot below `target`, and reads each file again. No lock can prevent it. */
  async restore(id: string, paths: string[], target: string, options: FileOptions = {}): Promise<void> {
    const version = (await this.#must('read', ['version'], { hasOutput: true })).output.toString();
    const flags = [
      '--json',
      '--no-lock',
      '--verify',
      `--target=${target}`,
      ...(version.startsWith('restic 0.14.') ? [] : ['--sparse']),
    ];
    await this.#must('restore from', ['restore', id, ...flags, ...paths.map((path) => `--include=${path}`)], options);
  }

  /** Checks that the repository has all parts of all snapshots. Only `content` reads all data. */
  async check(depth?: 'content'): Promise<void> {
    await this.#must('check', ['check', ...(depth ? ['--read-data'] : [])]);
  }

  /** Returns whether the index files list a blob twice, or cannot be read. */
  async hasDuplicates(): Promise<boolean> {
    // The list may be too long for this process. Without its last line, one of the programs has failed.
    const script = `{ "$@" && printf 'whole\\nwhole\\n'; } | sort | uniq -d | head -n 1`;
    const confine = (command: string[]): string[] => ['sh', '-c', script, 'sh', ...command];
    return (
      String((await this.#must('check', ['list', 'blobs', '--no-lock'], { confine, hasOutput: true })).output) !==
      'whole\n'
    );
  }

  /** Deletes these snapshots, and the data that no other one needs. */
  async forget(ids: readonly string[]): Promise<void> {
    if (ids.length > 0) await this.#must('delete old backups in', ['forget', '--prune', ...ids]);
  }

  async #must(verb: string, args: string[], options?: RunOptions): Promise<Ended> {
    const ended = await this.#run(args, options);
    if (ended.code !== 0) throw this.#explain(verb, ended);
    return ended;
  }

  #explain(verb: string, { code, lines }: Ended): PhotonError {
    const said = lines.join('\n');
    const [, holder, since] =
      /already locked[ a-z]{0,20} by (PID \d+ on \S{1,255})(?: .{0,500})?\nlock was created at (\S+ \S+)/.exec(said) ??
      [];
    const wait = 'If that program has exited, its lock expires after 30 minutes; try again then';
    if (holder) return this.#failure(verb, `${holder} has locked it since ${since}`, wait, RepositoryLocked);
    const [, why, next] = causes.find(([pattern]) => pattern.test(said)) ?? [];
    const words = [...new Set(lines)].filter(
      (line) => !/^(Is there a repo|s3:|sftp:|rest:|\t|[\w./-]+\.[\w.()*]{1,200}$)/.test(line),
    );
    const text = why ?? (words.slice(-3).join('; ').slice(0, 500) || `restic exited with ${code ?? 'a signal'}`);
    const isUnfinished = !why && (code === null || verb === 'open' || serverFailed.test(said));
    return this.#failure(verb, withoutKeys(text, this.#keys), next, isUnfinished ? ResticUnfinished : PhotonError);
  }

  #failure(verb: string, why: string, next?: string, kind = PhotonError): PhotonError {
    const { path, target } = this.#repository;
    return new kind('process_failed', `could not ${verb} the repository ${path} of the target ${target}: ${why}`, {
      next,
    });
  }

  #environment(location: string): NodeJS.ProcessEnv {
    return {
      ...loginEnvironment(this.#keys),
      RESTIC_REPOSITORY: location,
      RESTIC_PASSWORD: this.#keys.password,
      RESTIC_PROGRESS_FPS: '0.5',
      AWS_DEFAULT_REGION: this.#repository.storage.region,
    };
  }

  async #command(args: string[]): Promise<string[]> {
    const { host_key: hostKey = '', location, type } = this.#repository.storage;
    const { cache, server } = this.#options;
    const caching = cache === undefined ? ['--no-cache'] : [`--cache-dir=${cache}`, '--cleanup-cache'];
    const restic = ['nice', 'ionice', '-t', '-c2', '-n7', ...dependent, await this.program(), ...caching];
    if (type !== 'sftp' || server) return [...restic, ...args];
    const url = new URL(location);
    const flags = sshFlags(url, ['UserKnownHostsFile=/dev/null', `KnownHostsCommand=/bin/echo target ${hostKey}`]);
    // If ssh ends quickly, restic closes its error output unread. So ssh writes to that of restic. The option allows no
    // double quotes.
    const ssh = `sh -fc 'IFS=; exec ssh $@ 2>&9' sh ${flags} ${url.hostname.replaceAll(/[[\]]/g, '')} -s sftp`;
    return [...withSshKey, 'sh', '-c', 'exec "$@" 9>&2', 'sh', ...restic, `--option=sftp.command=${ssh}`, ...args];
  }

  #run(args: string[], options: RunOptions = {}): Promise<Ended> {
    const { server } = this.#options;
    const run = (location: string): Promise<Ended> => this.#runAt(location, args, options);
    return server ? withRestLocation(server, run) : run(resticLocation(this.#repository));
  }

  async #runAt(
    location: string,
    args: string[],
    { confine = (same) => same, hasOutput, input, limitMs, onProgress, signal: ofCommand }: RunOptions,
  ): Promise<Ended> {
    const { clock = systemClock, server } = this.#options;
    const signal = AbortSignal.any([this.#options.signal ?? [], ofCommand ?? []].flat());
    const [program = '', ...rest] = [...killedFirst, ...dependent, ...confine(await this.#command(args))];
    if (signal.aborted) throw new PhotonError('aborted', 'interrupted');
    const child = spawn(program, rest, { env: this.#environment(location), detached: true, cwd: '/' });
    const ended: Ended = { code: null, output: Buffer.alloc(0), lines: [], summary: undefined, hasUnread: false };
    const timers: { cancel(): void }[] = [];
    const send = (name: NodeJS.Signals): void => {
      if (child.pid !== undefined) tryKill(-child.pid, name);
    };
    const end = (): void => {
      send('SIGINT');
      timers.push(clock.after(cleanUpMs, () => send('SIGKILL')));
    };
    const giveUp = (why: string): void => {
      ended.lines.push(why);
      send('SIGKILL');
    };
    if (limitMs) timers.push(clock.after(limitMs, () => giveUp(`timed out after ${limitMs / 1000} s`)));
    const chunks: Buffer[] = [];
    let size = 0;
    const keep = (chunk: Buffer): unknown =>
      (size += chunk.length) > mostOutputBytes ? giveUp('its response is too large') : chunks.push(chunk);
    for (const stream of [child.stdout, child.stderr]) {
      const splitter = new LineSplitter(0, false);
      const read = (chunk: Buffer): void => {
        for (const { text } of splitter.push(chunk)) {
          readLine(text, ended, onProgress);
          // A node could not delete the incomplete snapshot afterwards.
          if (server && ended.hasUnread && text.includes('"during":"archival"')) send('SIGKILL');
          if (limitMs && text.includes('retrying') && (noBucket.test(text) || refusedKeys.test(text))) send('SIGKILL');
        }
      };
      stream.on('data', hasOutput && stream === child.stdout ? keep : read);
    }
    child.stdin.on('error', () => undefined).end(input);
    signal.addEventListener('abort', end);
    try {
      [ended.code] = (await once(child, 'close')) as [number | null];
    } finally {
      for (const timer of timers) timer.cancel();
      signal.removeEventListener('abort', end);
    }
    if (signal.aborted) throw new PhotonError('aborted', 'interrupted');
    return { ...ended, output: Buffer.concat(chunks) };
  }
}

const isSkipped = (line: string): boolean => /^(Ignoring|could not load snapshot)/.test(line);

function readLine(line: string, ended: Ended, onProgress: FileOptions['onProgress']): void {
  const message = messageIn(line);
  const {
    bytes_done: done,
    bytes_restored: restored,
    error,
    item,
    message_type: type,
    total_bytes: total = 0,
  } = message ?? {};
  if (type === 'status') return onProgress?.(done ?? restored ?? 0, total);
  if (type === 'summary') return void (ended.summary = message);
  // Version 0.14 gives only the number of the error.
  if (type === 'error' && /no such file|"Err":2\b/.test(line)) return;
  if (type === 'error') ended.hasUnread = true;
  const text = (
    type === 'error' ? `${item}: ${error?.message ?? JSON.stringify(error)}` : (message?.message ?? line)
  ).trimEnd();
  if (text !== '') ended.lines = [...ended.lines, ...text.split('\n')].slice(-40);
}

function messageIn(line: string): Message | undefined {
  return line.startsWith('{') ? (parseJson(line) as Message | undefined) : undefined;
}
