// The tasks `archive` and `replay`, and the restore of a time: the work on the archive of a PostgreSQL server (ADR 34).
// Guarantees: a replay has no network, and writes only to scratch directories. No symlink of the server leads restic
// out of its volume.
import { constants } from 'node:fs';
import { chown, mkdir, open, stat } from 'node:fs/promises';
import { type OpenCopy, unusable } from '#agent/volumes/orders/copies.ts';
import type { OrderRun, Progress } from '#agent/volumes/orders/handler.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import type { OrderVolume } from '#model/volumes/orders.ts';
import type { ArchiveWork } from '#plan/backups/archives.ts';
import { archiveScript } from '#plan/backups/dumps.ts';
import { specBesideApp, specForLoad, withDump } from '#plan/backups/one-shots.ts';
import { archiveScripts, spoolPath } from '#plan/backups/scripts/archive.ts';
import { surplusOfArchive } from '#plan/backups/second-writer.ts';
import type { UnitSpec } from '#platform/ports.ts';
import { runProgram } from '#platform/system/exec.ts';
import { findDatabases } from './databases.ts';
import { checkReplaceable, reportingCause } from './restore.ts';
import type { Shown } from './sandbox.ts';
import { requireSpace, whileSpaceLasts } from './scratch.ts';
import { type BackupContext, cacheOf, Session } from './session.ts';

/** In snapshots. */
const paths = { base: '/base', wal: '/wal' };
/** Of a snapshot of WAL. */
const tags = { base: 'base=', until: 'until=' };
const maxFound = 200;
const maxOutputLength = 1000;

interface Attempt extends BackupContext {
  run: OrderRun;
  work: ArchiveWork;
  session: Session;
  /** Has the data of the server. */
  volume: OrderVolume;
}

/** Opens the repository for an order on an archive, and returns the context in which the order runs. */
async function attemptOf(context: BackupContext, run: OrderRun): Promise<Attempt> {
  const { archive: work, task, volumes } = run.order;
  if (!work) throw new PhotonError('invalid_record', `an order of the task ${task} needs the field archive`);
  // The sandbox shows it to restic, which may not have run on this node yet.
  await mkdir(cacheOf(context.config), { recursive: true, mode: 0o700 });
  const isAppendEnough = work.work === 'wal' && !work.is_retry;
  const writeAccess = isAppendEnough ? 'append' : 'write';
  const session = await Session.open(context, run, task === 'archive' ? writeAccess : 'read');
  return {
    ...context,
    run,
    work,
    session,
    volume: volumes[0] ?? { source: work.source, service: session.app.service },
  };
}

/** Runs the work that an order on a PostgreSQL archive (base backups and WAL) names, and returns its result. */
export async function workOnArchive(context: BackupContext, run: OrderRun): Promise<Progress> {
  const works = { find, base: saveBase, wal: saveWal, prune, verify: replayAside, restore: replayAside };
  const work = (): Promise<Progress> => attemptOf(context, run).then((at) => works[at.work.work](at));
  return run.order.archive?.work === 'verify' ? reportingCause(run, work) : work();
}

const asOwner = (spec: UnitSpec): UnitSpec => ({ ...spec, user: spec.user ?? 'postgres' });

/** Returns the server's container, and where it has the data. During a rollout, it may still have another volume. */
async function containerOf({ session, work }: Attempt) {
  const container = await session.container();
  const target = container.described.volumes.find(({ source }) => source === work.source)?.target;
  if (target === undefined) throw unusable(work.source, `${session.app.service} does not mount it`);
  return { ...container, target };
}

const scratchFor = ({ run, scratch, volume }: Attempt, name: string): Promise<string> =>
  scratch.create(run.order.order_id, { source: name, service: volume.service }, volume);

const shownOf = ({ scratch }: Attempt, path: string, name: string): Shown => ({
  path,
  open: (use) => scratch.with(name, use),
});

/**
 * Runs a script in the network of the server, and returns the values of its lines `NAME VALUE`. `dump`: a scratch
 * directory for it.
 */
async function runBeside(
  at: Attempt,
  name: 'base' | 'wal' | 'replace',
  { after, dump, signal = at.run.signal }: Beside,
) {
  const { run, session, unitOf, work } = at;
  const { app } = session;
  const { described, spec } = await containerOf(at);
  const unit = unitOf(app);
  if (!unit) throw new PhotonError('process_failed', `${app.service}/${app.slot} does not run`);
  const { database, kept_as: kept, segment } = work;
  const script = archiveScript(archiveScripts[name], app.run, {
    after,
    database,
    kept,
    order: run.order.order_id,
    segment,
    trusted: run.order.trusted_databases?.join('\n'),
  });
  const beside = asOwner(specBesideApp(spec, script, app, described, unit));
  let printed = '';
  const output = async (bytes: Buffer): Promise<void> =>
    void (printed = (printed + String(bytes)).slice(-maxOutputLength));
  const what = { base: 'pg_basebackup', wal: 'the fetch of the WAL', replace: `the load of ${database}` }[name];
  await session.runOnce(what, dump === undefined ? beside : withDump(beside, dump, false), { signal, output });
  return new Map([...printed.matchAll(/^(\w+)(?: ([ -~]*))?$/gm)].map(([, key, value = '']) => [key, value]));
}

type Beside = Partial<{ after: string | undefined; dump: string; signal: AbortSignal }>;

/**
 * Calls `use` with the directory at the path segments `below` in the running server's data directory. Each segment is
 * opened through its parent's descriptor (`held`), so that no symlink is followed.
 */
async function withData<T>(
  { copies, run, volume }: Attempt,
  below: readonly string[],
  use: (copy: OpenCopy) => Promise<T>,
) {
  const [server, other] = (await findDatabases(copies, [volume], run.signal)).servers;
  if (!server || other) throw unusable(volume.source, 'it must have exactly one data directory in use');
  const descend = async (copy: OpenCopy, [name, ...rest]: readonly string[]): Promise<T> => {
    if (name === undefined) return use(copy);
    await using handle = await open(`${copy.held}/${name}`, constants.O_DIRECTORY | constants.O_NOFOLLOW).catch(() =>
      Promise.reject(unusable(volume.source, `its ${name} is no directory`)),
    );
    return await descend({ real: `${copy.real}/${name}`, held: `/proc/${process.pid}/fd/${handle.fd}` }, rest);
  };
  return copies.withDirectory(volume, (copy) => descend(copy, [...server.below.split('/').filter(Boolean), ...below]));
}

/** Saves one directory as a restic snapshot, and returns the snapshot's id and time. */
async function save(
  { clock, session }: Attempt,
  shown: Shown,
  more: { tags?: string[]; parent?: string | undefined } = {},
) {
  const { id } = await session.save([shown], more);
  return { id, at: timestamp(clock.now()), content: 'files' } as const;
}

/** Makes a base backup in a scratch directory and saves it. Returns its snapshot and its first WAL segment. */
async function saveBase(at: Attempt): Promise<Progress> {
  const { clock, config, run, scratch, work } = at;
  // Before version 0.17.1, restic keeps each snapshot in its cache, even after a controller has deleted it.
  await runProgram('find', [cacheOf(config), '-path', '*/snapshots/*', '-type', 'f', '-mmin', '+120', '-delete']).catch(
    () => undefined,
  );
  const dump = await scratchFor(at, '.base');
  const printed = await scratch.with(dump, async ({ held }) => {
    // A restore gives its volume the same owner.
    await withData(at, spoolPath.slice(0, 1), (wal) => stat(wal.held).then(({ gid, uid }) => chown(held, uid, gid)));
    return whileSpaceLasts({ clock, directories: [held], what: 'the base backup' }, (full) =>
      runBeside(at, 'base', { after: work.after, dump, signal: AbortSignal.any([run.signal, full]) }),
    );
  });
  const segment = printed.get('segment') ?? '';
  if (!/^[0-9A-F]{24}$/.test(segment))
    throw new PhotonError('process_failed', 'the base backup names no start of its WAL');
  return { snapshot: await save(at, shownOf(at, paths.base, dump)), archive: { segment } };
}

/**
 * Fetches the WAL that follows `after`, and returns the values that the script printed. Without `after`, it only
 * discards WAL to free space. It also does so if the disk is full even at the retry, and then adds the value `gap`.
 */
async function fetchWal(at: Attempt, after: string | undefined): ReturnType<typeof runBeside> {
  const { clock, copies, run, volume, work } = at;
  const directory = after && (await copies.withDirectory(volume, async ({ real }) => real));
  return whileSpaceLasts({ clock, directories: directory ? [directory] : [], what: 'the fetch of the WAL' }, (full) =>
    runBeside(at, 'wal', { after, signal: AbortSignal.any([run.signal, full]) }),
  ).catch(async (thrown: unknown) => {
    if (!work.is_retry || asPhotonError(thrown).code !== 'disk_full') throw thrown;
    return (await fetchWal(at, undefined)).set('gap', 'the disk of the node is full');
  });
}

/** Fetches new WAL and saves it as a snapshot. If there is none, returns only the problem that caused a gap, if any. */
async function saveWal(at: Attempt): Promise<Progress> {
  const { clock, session, work } = at;
  // Only a retry checks that the snapshots in the order still exist.
  const listed = work.is_retry ? (await session.restic.snapshots()).map(({ id }) => id) : undefined;
  const exists = (id = ''): boolean => listed?.includes(id) ?? true;
  const hasBases = (work.bases ?? []).every(exists);
  const printed = await fetchWal(at, hasBases ? work.after : undefined);
  const untilMs = Number(printed.get('until'));
  const problem = hasBases ? printed.get('gap') : 'the target lacks its base backup';
  if (!(untilMs > 0)) return problem === undefined ? {} : { problem };
  const until = timestamp(Math.min(untilMs, clock.now()));
  const snapshot = await save(
    at,
    { path: paths.wal, open: (use) => withData(at, spoolPath, use) },
    {
      tags: [tags.until + until, ...(work.bases ?? []).map((id) => tags.base + id)],
      parent: exists(work.wal) ? work.wal : undefined,
    },
  );
  return { snapshot, archive: { until, is_large: printed.has('large') } };
}

/** Lists the base backups in the repository that have their WAL. */
async function find({ clock, session }: Attempt): Promise<Progress> {
  const all = await session.restic.snapshots();
  const found = all
    .filter((snapshot) => snapshot.paths.includes(paths.base) && snapshot.atMs > 0 && snapshot.atMs <= clock.now())
    .flatMap(({ atMs, id }) => {
      const wal = all.find((snapshot) => snapshot.tags.includes(tags.base + id));
      const untilMs = parseTimestamp(
        wal?.tags.find((tag) => tag.startsWith(tags.until))?.slice(tags.until.length) ?? '',
      );
      return wal && untilMs ? { id, at: timestamp(atMs), wal: { id: wal.id, until: timestamp(untilMs) } } : [];
    });
  return { archive: { found: found.slice(0, maxFound) } };
}

/**
 * Deletes the surplus snapshots of an archive in a directory. If a snapshot to keep is missing, another node may have
 * it: then it deletes nothing, and reports that.
 */
async function prune({ session: { restic }, work }: Attempt): Promise<Progress> {
  const { keep = [] } = work;
  const all = await restic.snapshots();
  const missing = keep.filter((id) => !all.some((snapshot) => snapshot.id === id));
  if (missing.length > 0) return { archive: { missing } };

  const { hasSecondWriter, surplus } = surplusOfArchive(all, { ...work, keep });
  await restic.forget(surplus);
  return { archive: { missing, ...(hasSecondWriter && { has_second_writer: true }) } };
}

/**
 * Restores a base backup into the scratch directory `data`, and replays its WAL up to the order's time. Returns the
 * size of both, and as `dump` the scratch directory with the WAL and any dump that the replay wrote.
 */
async function replay(at: Attempt, data: string): Promise<{ dump: string; bytes: number }> {
  const { clock, run, scratch, session, work } = at;
  const { app, restic } = session;
  const { at: time, snapshot = '' } = run.order;
  const dump = await scratchFor(at, '.wal');
  const { described, spec, target: volume } = await containerOf(at);
  const parts = [
    { id: snapshot, shown: shownOf(at, paths.base, data) },
    { id: work.wal ?? '', shown: shownOf(at, paths.wal, dump) },
  ];
  const directories = await Promise.all([data, dump].map((name) => scratch.with(name, async ({ real }) => real)));
  const bytes = (await restic.sizeOf(snapshot)) + (await restic.sizeOf(work.wal ?? ''));
  await requireSpace(directories, bytes, `the base backup ${snapshot} with its WAL`);
  const script = archiveScript(archiveScripts.replay, app.run, { at: time, database: work.database, volume });
  const replaying = withDump(
    asOwner(specForLoad(spec, script, described, new Map([[work.source, data]]))),
    dump,
    false,
  );
  await whileSpaceLasts({ clock, directories, what: 'the replay' }, async (signal) => {
    for (const { id, shown } of parts)
      await session.showing([shown], id, (options) => restic.restore(id, [shown.path], '/', { ...options, signal }));
    await session.runOnce(`the replay to ${time}`, replaying, { signal: AbortSignal.any([run.signal, signal]) });
  });
  return { dump, bytes };
}

/** Verifies a base backup, or restores one database from it into the running server. */
async function replayAside(at: Attempt): Promise<Progress> {
  const { clock, run, scratch, work } = at;
  const { dump } = await replay(at, await scratchFor(at, '.base'));
  if (work.database === undefined) return {};
  await scratch.with(dump, ({ held }) =>
    whileSpaceLasts({ clock, directories: [held], what: `the load of ${work.database}` }, (full) =>
      runBeside(at, 'replace', { dump, signal: AbortSignal.any([run.signal, full]) }),
    ),
  );
  return {};
}

/** Runs the step `prepare` of a restore to a point in time. */
export async function replayInto(context: BackupContext, run: OrderRun): Promise<Progress> {
  const { at: time = '', node_id: node, order_id: id, snapshot = '' } = run.order;
  const at = await attemptOf(context, run);
  await checkReplaceable(context, at.volume, node);
  const data = await context.scratch.create(id, at.volume);
  const { bytes } = await replay(at, data);
  await context.scratch.with(data, ({ real }) => runProgram('sync', ['-f', real]));
  return { snapshot: { id: snapshot, at: time, content: 'stopped' }, total_bytes: bytes };
}
