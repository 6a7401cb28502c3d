// Runs restic, from version 0.14, on one repository.
// Guarantees: no key is in an argument, a file or an error. restic has a low priority, and ends with this process.
// `open` answers within a minute, and creates no bucket and no target's directory. Only `forget` deletes a snapshot.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, stat } from 'node:fs/promises';
import { hostname } from 'node:os';
import { Readable } from 'node:stream';
import { json } from 'node:stream/consumers';
import { killedFirst } from '#model/apps/oom-score.ts';
import { freeTargetAdvice } from '#model/backups/words.ts';
import { isWithin } from '#model/core/path.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { BackupRepository } from '#model/core/generated.ts';
import { parseJson, parseJsonObject } from '#model/core/json.ts';
import { resticLocation } from '#plan/backups/repository.ts';
import { LineSplitter } from '#plan/logs/lines.ts';
import { contentOf, listFolder, type RestServer, withRestLocation } from '#platform/net/rest-relay.ts';
import type { Clock } from '#platform/ports.ts';
import { systemClock } from '#platform/time/clock.ts';
import type { TargetKeys } from '#model/backups/backups.ts';
import { directoryServer } from './directory-repository.ts';
import { findProgram, tryKill } from './exec.ts';
import { dependent, loginEnvironment, pinnedSshFlags, withoutKeys, withSshKey } from './target-login.ts';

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
  /** Called for damage in the repository that does not fail the method. */
  onDamage?: (error: ResticDamaged) => void;
}

export interface Snapshot {
  /** Eight digits. */
  id: string;
  atMs: number;
  paths: string[];
  tags: string[];
  /** The id of the snapshot that it continues. */
  parent?: string | undefined;
  /** Its file is damaged, so only its id is known. */
  isUnreadable?: true;
}

/** A file or directory of a snapshot whose content is lost. */
export interface LostItem {
  /** With escapes for characters that cannot be printed. */
  path: string;
  /** For restic. */
  pattern: string;
}

/** For a command that reads or writes files. */
export interface FileOptions {
  /** Returns a command that runs this one. */
  confine?: (command: string[]) => string[];
  onProgress?: (bytes: number, totalBytes: number) => void;
  /** Ends this command, like the signal of the whole client. */
  signal?: AbortSignal;
}

export interface BackupOptions extends FileOptions {
  tags?: string[];
  parent?: string | undefined;
  /** Patterns of restic. */
  excluded?: string[];
}

interface RestoreOptions extends FileOptions {
  /** Patterns of restic. If set, all else is restored, whatever `paths` says. */
  excluded?: string[] | undefined;
}

interface RunOptions extends FileOptions {
  input?: Buffer;
  /** Keeps the standard output, instead of reading it as messages. */
  hasOutput?: boolean;
  /** With `hasOutput`: gets each line of the output, which is then not kept. */
  onOutput?: (line: string) => void;
  maxOutputBytes?: number;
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
  /** Whether any line has reported damage. */
  isDamaged: boolean;
  /** Whether any line has reported a lack of space. */
  isOutOfSpace: boolean;
  /** The packs that errors have named. */
  packs: Set<string>;
  /** The packs that a check has found in no index. */
  unindexedPacks: Set<string>;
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
const defaultMaxOutputBytes = 268_435_456;
/** About 30,000 snapshots. A node can forge large ones, and the controller parses the list at once. */
const maxListBytes = 33_554_432;
/** The exit code of a panic in Go. */
const crashCode = 2;
const incompleteCode = 3;
/** Names a parent that restic could not use. */
const parentTag = 'parent=';
/** The first version with a stable `repair packs`. */
const repairVersion = { major: 0, minor: 17 };

const noBucket = /bucket does not exist|NoSuchBucket/i;
const refusedKeys = /access denied|access key id|signature .{0,100} does not match|permission denied \(/i;
const noRepository = /repository does not exist|key does not exist|no such file|file does not exist/i;
const serverFailed = /unexpected HTTP response \(5\d\d\)|server response unexpected: 5\d\d|connection refused/i;
const locked = /already locked/;
/** How disks and S3 servers say that they are full. SFTP has only a general failure for that. */
export const targetFull = /no space left|quota ?exceeded|storage ?full|insufficient ?storage|SSH_FX_FAILURE/i;
/** Not a status line, in which the name of a file may have any words. */
const retryLine = /^[^{]*returned error, retrying after/;
/** How the controller reports any failed write, as S3 servers have many other words for a lack of space. */
export const writeFailed = 'could not write a file';
const damageSigns = [
  /ciphertext verification failed|invalid data returned|contains errors|LoadIndex returned errors/,
  /not found in (the )?(repository|index)|Unknown blob|index is not complete|packs from index missing|tree \w{64} is not known/,
  /^blob <\w{4}\/\w{8}> not found/,
  /<(data|index)\/\w{10}>.{0,500}(not exist|no such file|too short|unexpected EOF|out of bounds|\(416\)|not satisfiable)/i,
];

const withoutRepair =
  'restic cannot repair that. Put an earlier version of the file back, or set another backup.target';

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
];

/**
 * A command was killed, timed out, or could not reach its target. That says nothing about the data in the repository.
 */
export class ResticUnfinished extends PhotonError {}

/** Another restic holds the lock that a command needs. */
export class RepositoryLocked extends ResticUnfinished {}

/** A file of the repository is damaged or missing. */
export class ResticDamaged extends PhotonError {}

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

  /** Returns the server of the repository's files. Only for a directory, or with the option `server`. */
  server(): RestServer {
    return this.#options.server ?? directoryServer(resticLocation(this.#repository));
  }

  /** Returns a client that reaches the same repository through another server. */
  through(server: RestServer): Restic {
    return new Restic(this.#repository, this.#keys, { ...this.#options, server });
  }

  async program(): Promise<string> {
    const found = this.#options.program ?? (await findProgram('restic'));
    if (found !== undefined) return found;
    throw new PhotonError('process_failed', 'restic is not installed', {
      next: 'Install it on this machine: apt install restic',
    });
  }

  /**
   * Opens the repository; call it first. For `write`, it creates a missing one, and removes the locks of programs that
   * have ended. For `read`, a missing one throws `not_found`.
   */
  async open(purpose: 'read' | 'write'): Promise<void> {
    const { location, type } = this.#repository.storage;
    if (type === 'directory' && !(await stat(location).catch(() => undefined))?.isDirectory())
      throw this.#failure('open', `the directory ${location} does not exist`, 'Create or mount it');
    const found = await this.#run(['cat', 'config', '--no-lock'], { limitMs: answerMs, hasOutput: true });
    const errorOutput = found.lines.join('\n');
    if (found.code === 0) return purpose === 'write' ? this.unlock() : undefined;
    if (found.isDamaged) throw this.#failure('open', 'its file config or its key is damaged', withoutRepair);
    if (!noRepository.test(errorOutput) || causes.some(([pattern]) => pattern.test(errorOutput)))
      throw this.#explain('open', found);
    const where = type === 'directory' ? ' on this node; backups in a directory stay on the node that made them' : '';
    if (purpose === 'read')
      throw new PhotonError('not_found', this.#failure('open', `it does not exist${where}`).message);
    await this.#runOrThrow('create', ['init'], { limitMs: answerMs });
  }

  /** Opens the repository for reading, and returns whether it exists. */
  async exists(): Promise<boolean> {
    return this.open('read').then(
      () => true,
      (thrown: unknown) => (asPhotonError(thrown).code === 'not_found' ? false : Promise.reject(thrown)),
    );
  }

  /** Removes locks that are older than 30 minutes, or whose process on this machine has ended. */
  async unlock(): Promise<void> {
    await this.#runOrThrow('unlock', ['unlock'], { limitMs: answerMs });
  }

  /** Lists the snapshots, the newest first, and then the unreadable ones. */
  async snapshots(): Promise<Snapshot[]> {
    const ended = await this.#runOrThrow('list', ['snapshots', '--json', '--no-lock'], {
      hasOutput: true,
      maxOutputBytes: maxListBytes,
    });
    const listed = (JSON.parse(String(ended.output)) ?? []) as {
      id: string;
      time: string;
      paths: string[];
      tags?: string[];
      parent?: string;
    }[];
    // restic skips a snapshot that it cannot read, and the caller would take an older one for the newest.
    const unreadable = unreadableIn(ended);
    if (ended.lines.filter(isSkipped).length > unreadable.length) throw this.#explain('list', ended);
    if (unreadable.length > 0) this.#options.onDamage?.(this.#explain('list', ended));
    const readable = listed
      .map(({ id, parent, paths, tags = [], time }) => ({
        id: id.slice(0, 8),
        atMs: Date.parse(time),
        paths,
        tags,
        parent: (parent ?? tags.find((tag) => tag.startsWith(parentTag))?.slice(parentTag.length))?.slice(0, 8),
      }))
      .sort((a, b) => b.atMs - a.atMs);
    return [
      ...readable,
      ...unreadable.map((id): Snapshot => ({ id, atMs: 0, paths: [], tags: [], isUnreadable: true })),
    ];
  }

  /**
   * Saves paths, or one file from memory. Without `parent`, or if that is damaged, restic reads all files. A file that
   * vanishes meanwhile is left out; after any other failure, no snapshot stays.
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
    // Version 0.14 does not say what is wrong with a parent.
    const mayBeParent = ended.isDamaged || ended.lines.some((line) => line.endsWith(': {}'));
    if (!parent || !mayBeParent) throw this.#explain('write to', ended);

    const saved = await this.backup(what, { ...options, excluded, tags: [...tags, parentTag + parent] });
    this.#options.onDamage?.(this.#explain('write to', { ...ended, isDamaged: true }));
    return saved;
  }

  /** Returns the bytes that a restore of the snapshot writes. */
  async sizeOf(id: string): Promise<number> {
    const ended = await this.#run(['stats', '--mode=restore-size', '--json', '--no-lock', id], { hasOutput: true });
    // Version 0.18.0 crashes at a directory that it cannot read, also in `ls`. Only a check says why it cannot.
    if (ended.code === crashCode) await this.check();
    if (ended.code !== 0 || ended.lines.some(isSkipped)) throw this.#explain('read', ended);
    return (JSON.parse(String(ended.output)) as { total_size: number }).total_size;
  }

  /** Returns the uids of the saved directories of a snapshot and of their own entries, as far as restic can read them. */
  async ownersAtTop({ id, paths }: Snapshot): Promise<number[]> {
    const owners = new Set<number>();
    const onOutput = (line: string): void => {
      const { path, uid } = parseJsonObject(line) ?? {};
      // restic may list their parents too, which are not of the app.
      const isSaved = typeof path === 'string' && paths.some((saved) => isWithin(path, saved));
      if (isSaved && typeof uid === 'number') owners.add(uid);
    };
    const options = { hasOutput: true, onOutput, maxOutputBytes: Infinity };
    const ended = await this.#run(['ls', '--json', '--no-lock', '--', id, ...paths], options);
    // A restore may skip what is damaged.
    if (ended.code !== 0 && ended.code !== crashCode && !ended.isDamaged) throw this.#explain('read', ended);
    return [...owners];
  }

  /** Reads one file of a snapshot, of at most 256 MiB. */
  async read(id: string, path: string): Promise<Buffer> {
    return (await this.#runOrThrow('read', ['dump', '--no-lock', id, path], { hasOutput: true })).output;
  }

  /** Restores these paths of the snapshot below `target`, and reads each file again. No lock can prevent it. */
  async restore(
    id: string,
    paths: string[],
    target: string,
    { excluded, ...options }: RestoreOptions = {},
  ): Promise<void> {
    const version = await this.#version();
    const flags = [
      '--json',
      '--no-lock',
      '--verify',
      `--target=${target}`,
      ...(version.startsWith('0.14.') ? [] : ['--sparse']),
    ];
    // restic takes only one kind of filter.
    const filters =
      excluded?.map((pattern) => `--exclude=${pattern}`) ??
      paths.map((path) => `--include=${path.replaceAll(/[*?[\\]/g, '\\$&')}`);
    await this.#runOrThrow('restore from', ['restore', id, ...flags, ...filters], options);
  }

  /** Checks that the repository has all parts of all snapshots. Only `content` reads all data. */
  async check(depth?: 'content'): Promise<void> {
    await this.#runOrThrow('check', ['check', ...(depth ? ['--read-data'] : [])]);
  }

  /**
   * Reads all data if the index lists a blob twice, and throws if it is damaged. Call it before a prune, which keeps
   * any one copy of a blob, unread: a forged index could offer garbage as the second copy.
   */
  async checkDuplicates(): Promise<void> {
    if (await this.#hasDuplicates()) await this.check('content');
  }

  /** Returns whether the index files list a blob twice, or cannot be read. */
  async #hasDuplicates(): Promise<boolean> {
    // The list may be too long for this process. Without its last line, one of the programs has failed.
    // Prints the first duplicate line. The marker `whole` is one, and sorts after all blobs.
    const script = `{ "$@" && printf 'whole\\nwhole\\n'; } | sort | uniq -d | head -n 1`;
    const confine = (command: string[]): string[] => ['sh', '-c', script, 'sh', ...command];
    return (
      String((await this.#runOrThrow('check', ['list', 'blobs', '--no-lock'], { confine, hasOutput: true })).output) !==
      'whole\n'
    );
  }

  /**
   * Reads the whole repository, and returns whether it is damaged. If so, the damaged data leaves the index, so that the
   * next backup stores it again. No snapshot changes.
   */
  async repair(): Promise<boolean> {
    let isDamaged = false;
    // restic reads no pack while an index file is damaged, and none that the index lacks.
    for (const flags of [[], ['--read-data']]) {
      const found = await this.#run(['check', ...flags]);
      if (found.code === 0) continue;
      const error = this.#explain('check', found);
      if (!(error instanceof ResticDamaged)) throw error;

      isDamaged = true;
      const changed = await this.#changedAmong(found.packs);
      if (await this.#hasRepairCommand()) await this.#salvage(changed);
      else await this.#reindexWithout(flags.length > 0 ? [...changed, ...found.unindexedPacks] : []);

      // The index still lists the data of such a pack, so the next backup would not store it again.
      const hasLeftDamage =
        changed.length < found.packs.size || found.lines.some((line) => line.startsWith('download error'));
      if (flags.length > 0 && hasLeftDamage)
        throw this.#failure('repair', 'it has a pack that cannot be read, or that was saved with wrong content');
    }
    return isDamaged;
  }

  /** Returns those of these packs that have changed. A forged index can make restic blame any other one. */
  async #changedAmong(suspects: Iterable<string>): Promise<string[]> {
    const changed: string[] = [];
    for (const id of suspects) if (await this.#hasChanged(id)) changed.push(id);
    return changed;
  }

  /** Replaces these packs by what is intact in them, and writes a new index. */
  async #salvage(packs: readonly string[]): Promise<void> {
    // restic leaves a copy of each pack in its working directory, and /tmp may be in memory.
    const directory = await mkdtemp('/var/tmp/photoncloud-repair-');
    const confine = (command: string[]): string[] => ['env', `--chdir=${directory}`, ...command];
    try {
      if (packs.length > 0) await this.#runOrThrow('repair', ['repair', 'packs', ...packs], { confine });
    } finally {
      await rm(directory, { recursive: true, force: true });
    }
    await this.#runOrThrow('repair', ['repair', 'index']);
  }

  /**
   * Writes a new index that lacks these packs, for a restic that cannot salvage them. Their files stay for a newer one:
   * restic prunes nothing while a snapshot lacks data.
   */
  async #reindexWithout(packs: readonly string[]): Promise<void> {
    const server = this.server();
    const withoutPacks: RestServer = async (request) => {
      if (request.path !== '/data/') return server(request);
      const { body, status } = await listFolder(server, 'data');
      if (status !== 200) return { status, body };

      const files = (await json(Readable.from(body))) as { name: string }[];
      const listing = Buffer.from(JSON.stringify(files.filter(({ name }) => !packs.includes(name))));
      return { status, headers: { 'content-type': 'application/vnd.x.restic.rest.v2' }, body: [listing] };
    };
    await this.through(withoutPacks).#runOrThrow('repair', ['rebuild-index']);
  }

  /**
   * Returns whether a pack can be read, and its SHA-256 is not its name. The script prints restic's exit code and the
   * sum.
   */
  async #hasChanged(pack: string): Promise<boolean> {
    const script = '{ { "$@"; echo $? >&3; } | sha256sum; } 3>&1';
    const confine = (command: string[]): string[] => ['sh', '-c', script, 'sh', ...command];
    const { output } = await this.#runOrThrow('repair', ['cat', 'pack', '--no-lock', pack], {
      confine,
      hasOutput: true,
    });
    const [code, sum] = String(output).split(/\s/);
    return code === '0' && sum !== pack;
  }

  /** Checks whether a snapshot lacks data after a repair. */
  async lacksData(id: string): Promise<boolean> {
    if (await this.#hasRepairCommand()) return (await this.lostIn(id, 1)).length > 0;

    // To sum up the sizes, restic looks up each blob of the snapshot in the index.
    const ended = await this.#run(['stats', '--mode=raw-data', '--json', '--no-lock', id], { hasOutput: true });
    if (ended.code === 0 && !ended.lines.some(isSkipped)) return false;
    if (ended.isDamaged && !ended.lines.some((line) => serverFailed.test(line))) return true;
    throw this.#explain('examine', ended);
  }

  /**
   * Returns what a snapshot lacks after a repair, up to `maxItems`. The path `/` is all of it. Throws for a restic before
   * version 0.17.
   */
  async lostIn(id: string, maxItems = Infinity): Promise<LostItem[]> {
    if (!(await this.#hasRepairCommand())) {
      const why = `that needs restic ${repairVersion.major}.${repairVersion.minor} or newer, and ${hostname()} has ${await this.#version()}`;
      throw this.#failure('list the damaged files in', why, 'Install a newer restic there; Debian 13 has one');
    }
    const lost: LostItem[] = [];
    const onOutput = (line: string): void => {
      if (lost.length >= maxItems) return;
      const [, path] =
        /^ {2}(?:file|dir) "(.*)": (?:removed missing|replaced with empty|not readable)/.exec(line) ?? [];
      if (path !== undefined) lost.push({ path, pattern: patternOfQuoted(path) });
    };
    const ended = await this.#runOrThrow('examine', ['repair', 'snapshots', '--dry-run', '--no-lock', id], {
      hasOutput: true,
      onOutput,
    });
    if (unreadableIn(ended).length > 0) return [{ path: '/', pattern: '/' }];
    // restic takes a directory for lost even if only the target has failed.
    if (ended.lines.some((line) => isSkipped(line) || serverFailed.test(line))) throw this.#explain('examine', ended);
    return lost;
  }

  async #version(): Promise<string> {
    const { output } = await this.#runOrThrow('read', ['version'], { hasOutput: true });
    return String(output).split(' ')[1] ?? '';
  }

  async #hasRepairCommand(): Promise<boolean> {
    const [major = 0, minor = 0] = (await this.#version()).split('.').map(Number);
    return major > repairVersion.major || minor >= repairVersion.minor;
  }

  /**
   * Deletes these snapshots, and unless `keepsData`, the data that no other one needs. restic deletes no data while a
   * snapshot is damaged.
   */
  async forget(ids: readonly string[], { keepsData = false } = {}): Promise<void> {
    if (ids.length === 0) return;
    const ended = await this.#run(['forget', ...(keepsData ? [] : ['--prune']), ...ids]);
    for (const id of unreadableIn(ended)) if (ids.includes(id)) await this.#deleteUnreadable(id);
    if (ended.code === 0) return;

    const error = this.#explain('delete old backups in', ended);
    if (!(error instanceof ResticDamaged)) throw error;
    this.#options.onDamage?.(error);
  }

  /** Deletes the data that no snapshot needs. Unless it `repacks`, it writes no pack, and those partly in use stay. */
  async prune({ repacks, signal }: { repacks: boolean; signal: AbortSignal }): Promise<void> {
    await this.#runOrThrow('free space in', ['prune', ...(repacks ? [] : ['--max-repack-size=0'])], { signal });
  }

  /** Deletes the file of a snapshot. No command of restic deletes one that it cannot read. */
  async #deleteUnreadable(id: string): Promise<void> {
    const { output } = await this.#runOrThrow('list', ['list', 'snapshots', '--no-lock'], { hasOutput: true });
    const name = String(output)
      .split('\n')
      .find((line) => line.startsWith(id));
    if (name === undefined) return;

    const response = await this.server()({ method: 'DELETE', path: `/snapshots/${name}` });
    await contentOf(response);
    if (response.status !== 200)
      throw this.#failure('delete old backups in', `the target responded with ${response.status}`);
  }

  /** Runs restic, and throws if it fails. `verb` completes the message "could not … the repository". */
  async #runOrThrow(verb: string, args: string[], options?: RunOptions): Promise<Ended> {
    const ended = await this.#run(args, options);
    if (ended.code !== 0) throw this.#explain(verb, ended);
    return ended;
  }

  /**
   * Converts the output of a failed restic to an error, whose class says whether the repository is locked, damaged or
   * unreachable.
   */
  #explain(verb: string, { code, isDamaged, isOutOfSpace, lines }: Ended): PhotonError {
    const errorOutput = lines.join('\n');
    const [, holder, since] =
      /already locked[ a-z]{0,20} by (PID \d+ on \S{1,255})(?: .{0,500})?\nlock was created at (\S+ \S+)/.exec(
        errorOutput,
      ) ?? [];
    const wait = 'If that program has exited, its lock expires after 30 minutes; try again then';
    if (holder) return this.#failure(verb, `${holder} has locked it since ${since}`, wait, RepositoryLocked);
    const [, why, next] = causes.find(([pattern]) => pattern.test(errorOutput)) ?? [];
    if (isDamaged && !why) return this.#failure(verb, 'it is damaged', undefined, ResticDamaged);
    const messageLines = [...new Set(lines)].filter(
      (line) => !/^(Is there a repo|s3:|sftp:|rest:|\t|[\w./-]+\.[\w.()*]{1,200}$)/.test(line),
    );
    const text = why ?? (messageLines.slice(-3).join('; ').slice(0, 500) || `restic exited with ${code ?? 'a signal'}`);
    const isUnfinished = !why && (code === null || verb === 'open' || serverFailed.test(errorOutput));
    // A restore writes to the node's disk, not to the target.
    const mayBeFull = verb !== 'restore from' && (isOutOfSpace || errorOutput.includes(writeFailed));
    const advice = next ?? (mayBeFull ? `If the target is full, ${freeTargetAdvice.text}` : undefined);
    return this.#failure(verb, withoutKeys(text, this.#keys), advice, isUnfinished ? ResticUnfinished : PhotonError);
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

  /** Returns the command line that runs restic at a low priority, with its own ssh command for an SFTP target. */
  async #command(args: string[]): Promise<string[]> {
    const { host_key: hostKey = '', location, type } = this.#repository.storage;
    const { cache, server } = this.#options;
    const caching = cache === undefined ? ['--no-cache'] : [`--cache-dir=${cache}`, '--cleanup-cache'];
    const restic = ['nice', 'ionice', '-t', '-c2', '-n7', ...dependent, await this.program(), ...caching];
    if (type !== 'sftp' || server) return [...restic, ...args];
    const url = new URL(location);
    const flags = pinnedSshFlags(url, hostKey);
    // If ssh ends quickly, restic closes its error output unread. So ssh writes to that of restic. The option allows no
    // double quotes.
    const ssh = `sh -fc 'IFS=; exec ssh $@ 2>&9' sh ${flags} ${url.hostname.replaceAll(/[[\]]/g, '')} -s sftp`;
    return [...withSshKey, 'sh', '-c', 'exec "$@" 9>&2', 'sh', ...restic, `--option=sftp.command=${ssh}`, ...args];
  }

  /** Runs a command. If it meets a lock, removes the stale ones, and runs it once more. */
  async #run(args: string[], options: RunOptions = {}): Promise<Ended> {
    const ended = await this.#runOnce(args, options);
    if (ended.code === 0 || !ended.lines.some((line) => locked.test(line))) return ended;
    await this.#runOnce(['unlock'], { limitMs: answerMs });
    return this.#runOnce(args, options);
  }

  #runOnce(args: string[], options: RunOptions): Promise<Ended> {
    const { server } = this.#options;
    const run = (location: string): Promise<Ended> => this.#runAt(location, args, options);
    return server ? withRestLocation(server, run) : run(resticLocation(this.#repository));
  }

  /** Runs restic once against a repository, and returns its exit code and output. Throws `aborted` after a signal. */
  async #runAt(
    location: string,
    args: string[],
    {
      confine = (same) => same,
      hasOutput,
      input,
      limitMs,
      maxOutputBytes = defaultMaxOutputBytes,
      onOutput,
      onProgress,
      signal: commandSignal,
    }: RunOptions,
  ): Promise<Ended> {
    const { clock = systemClock, server } = this.#options;
    const signal = AbortSignal.any([this.#options.signal ?? [], commandSignal ?? []].flat());
    const [program = '', ...rest] = [...killedFirst, ...dependent, ...confine(await this.#command(args))];
    if (signal.aborted) throw new PhotonError('aborted', 'interrupted');

    const child = spawn(program, rest, { env: this.#environment(location), detached: true, cwd: '/' });
    const ended: Ended = {
      code: null,
      output: Buffer.alloc(0),
      lines: [],
      summary: undefined,
      hasUnread: false,
      isDamaged: false,
      isOutOfSpace: false,
      packs: new Set(),
      unindexedPacks: new Set(),
    };

    const timers: { cancel(): void }[] = [];
    const signalRestic = (name: NodeJS.Signals): void => {
      if (child.pid !== undefined) tryKill(-child.pid, name);
    };
    let isInterrupted = false;
    const interrupt = (): void => {
      if (isInterrupted) return;
      isInterrupted = true;
      signalRestic('SIGINT');
      timers.push(clock.after(cleanUpMs, () => signalRestic('SIGKILL')));
    };
    const killWithReason = (why: string): void => {
      ended.lines.push(why);
      signalRestic('SIGKILL');
    };
    if (limitMs) timers.push(clock.after(limitMs, () => killWithReason(`timed out after ${limitMs / 1000} s`)));

    const chunks: Buffer[] = [];
    let size = 0;
    const outputLines = new LineSplitter(0, false);
    const keepOutput = (chunk: Buffer): void => {
      size += chunk.length;
      if (size > maxOutputBytes) killWithReason('its response is too large');
      else if (onOutput) for (const { text } of outputLines.push(chunk)) onOutput(text);
      else chunks.push(chunk);
    };

    for (const stream of [child.stdout, child.stderr]) {
      const splitter = new LineSplitter(0, false);
      const readMessages = (chunk: Buffer): void => {
        for (const { text } of splitter.push(chunk)) {
          readLine(text, ended, onProgress);
          // A node could not delete the incomplete snapshot afterwards.
          if (server && ended.hasUnread && text.includes('"during":"archival"')) signalRestic('SIGKILL');
          // Retries do not help against a missing bucket or refused keys.
          if (limitMs && text.includes('retrying') && (noBucket.test(text) || refusedKeys.test(text)))
            signalRestic('SIGKILL');
          // Nor against a full target, which an operator can free only after this command.
          if (retryLine.test(text) && targetFull.test(text)) interrupt();
        }
      };
      stream.on('data', hasOutput && stream === child.stdout ? keepOutput : readMessages);
    }

    child.stdin.on('error', () => undefined).end(input);
    signal.addEventListener('abort', interrupt);
    try {
      [ended.code] = (await once(child, 'close')) as [number | null];
    } finally {
      for (const timer of timers) timer.cancel();
      signal.removeEventListener('abort', interrupt);
    }
    if (signal.aborted) throw new PhotonError('aborted', 'interrupted');
    return { ...ended, output: Buffer.concat(chunks) };
  }
}

const isSkipped = (line: string): boolean => /^(Ignoring|could not load snapshot)/.test(line);
const showsDamage = (line: string): boolean => damageSigns.some((sign) => sign.test(line));

/** Returns the ids of the snapshots that restic has skipped because their files are damaged. */
function unreadableIn({ lines }: Ended): string[] {
  return lines
    .filter((line) => isSkipped(line) && showsDamage(line))
    .flatMap((line) => /[ "]([0-9a-f]{8})/.exec(line)?.[1] ?? []);
}

/** Returns the pattern for a path with the escapes of Go. A character that cannot be printed matches any one. */
function patternOfQuoted(path: string): string {
  return path.replaceAll(/\\(?:x.{2}|u.{4}|U.{8}|.)|[*?[]/g, (found) => {
    if (found.length === 1) return `\\${found}`;
    return ['\\\\', '\\"'].includes(found) ? found : '?';
  });
}

/** Handles one line of restic's output: reports progress, or notes in `ended` its summary, errors and damage. */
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
  if (showsDamage(text)) ended.isDamaged = true;
  if (targetFull.test(text)) ended.isOutOfSpace = true;
  const [, pack] =
    /^(?:pack|Pack ID does not match, want) ([0-9a-f]{64})(?!: does not exist| contained in| contains a mix)/.exec(
      text,
    ) ?? [];
  if (pack !== undefined) (text.includes(': not referenced') ? ended.unindexedPacks : ended.packs).add(pack);
  if (text !== '') ended.lines = [...ended.lines, ...text.split('\n')].slice(-40);
}

function messageIn(line: string): Message | undefined {
  return line.startsWith('{') ? (parseJson(line) as Message | undefined) : undefined;
}
