// The tasks `verify` and `restore`: both fill scratch directories from a snapshot, load its dump, and put its copies of
// SQLite in place.
// Guarantees: neither changes a volume before the step `commit`, which sets the existing copy aside and renames. A
// directory inside another one of the same restore gets the data of its own backup.
import { constants, createReadStream } from 'node:fs';
import { chmod, copyFile, lstat, rename, rm, stat, writeFile } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { withRegularFile } from '#agent/grants/host-paths.ts';
import { type OpenCopy, unusable } from '#agent/volumes/orders/copies.ts';
import type { OrderRun, Progress } from '#agent/volumes/orders/handler.ts';
import { mountBelow } from '#agent/volumes/orders/directory-in-use.ts';
import { commandLine } from '#model/core/advice.ts';
import { asPhotonError, type ErrorCode, PhotonError } from '#model/core/errors.ts';
import { imagesOfOrder, type OrderVolume } from '#model/volumes/orders.ts';
import { restoreCommand } from '#model/core/commands.ts';
import { count } from '#model/core/count.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import { parseTimestamp } from '#model/core/time.ts';
import {
  databaseKinds,
  dumpMount,
  failuresIn,
  loadLimitMs,
  loadOf,
  type LoadRights,
  maxLoadOutput,
  partialCode,
} from '#plan/backups/dumps.ts';
import { maxMissing, reportOfMissing, shownName } from '#plan/backups/missing-databases.ts';
import { joinWarnings } from '#model/backups/backups.ts';
import { isUncheckable, sqlite, sqlitePath } from '#plan/backups/scripts/sqlite.ts';
import { specForLoad, snapshotPathOf, withDump } from '#plan/backups/one-shots.ts';
import { isInside } from '#plan/volumes/holds.ts';
import { runProgram } from '#platform/system/exec.ts';
import { type LostItem, ResticDamaged, ResticUnfinished, type Snapshot } from '#platform/system/restic.ts';
import { unlessMissing } from '#platform/system/files.ts';
import { directoriesAmong } from './backup.ts';
import { findDatabases, type SqliteFile, sqliteProblems, undumpedMongo } from './databases.ts';
import { runOnEach, type Shown } from './sandbox.ts';
import { requireSpace, scratchOf, whileSpaceLasts, withDirectory } from './scratch.ts';
import { type BackupContext, dumpPath, giveToContainer, isFinished, toSaved, Session, tags } from './session.ts';

/** In the first volume: a dump that the service has no `load` for. */
const unloadedDump = 'photoncloud.dump';

/** In the first volume: the paths that a restore has left out. */
const lostList = 'photoncloud.damaged';

const checkOuterEveryMs = 50;

const failsIfTrusted = (database: string): string => `${shownName(database)} does not load even if it is trusted`;

/** The directories of a snapshot that are no volumes. */
const addedPaths = [sqlitePath, dumpPath];

/**
 * Returns a function that gives each volume's path in a snapshot. If a snapshot with a loadable dump has one volume,
 * and the order too, they match whatever their names are: `db upgrade` gives a database a new volume.
 */
function pathsIn(
  { paths, tags: snapshotTags }: Snapshot,
  volumes: readonly OrderVolume[],
): (volume: OrderVolume) => string {
  const saved = paths.filter((path) => !addedPaths.includes(path));
  const solePath =
    snapshotTags.includes(tags.load) && saved.length === 1 && volumes.length === 1 ? saved[0] : undefined;
  return ({ from, source }) => solePath ?? snapshotPathOf(from ?? source);
}

/** Failures of the node, which any backup would meet. */
const nodeErrorCodes: readonly ErrorCode[] = [
  'api_denied',
  'disk_full',
  'engine_failed',
  'image_missing',
  'policy_refused',
  'timeout',
];

export const verify = (context: BackupContext, run: OrderRun): Promise<Progress> =>
  reportingCause(run, () => checkBackup(context, run));

/** A dump has loaded only in part. `missing`: the databases that have not; empty if more than those has failed. */
class PartlyLoaded extends PhotonError {
  readonly missing: readonly string[];

  constructor(message: string, missing: readonly string[]) {
    super('process_failed', message);
    this.missing = missing;
  }
}

/** Runs a verification or a replay. Before it throws, it reports whether the backup may be the cause. */
export async function reportingCause(run: OrderRun, check: () => Promise<Progress>): Promise<Progress> {
  try {
    return await check();
  } catch (thrown) {
    const missing = thrown instanceof PartlyLoaded ? thrown.missing : [];
    run.report({ inconclusive: isInconclusive(thrown), ...reportOfMissing(missing) });
    throw thrown;
  }
}

const isInconclusive = (thrown: unknown): boolean =>
  thrown instanceof ResticUnfinished || nodeErrorCodes.includes(asPhotonError(thrown).code);

/**
 * Verifies a backup: checks the repository, restores the backup into scratch volumes, and checks its databases. A
 * database that the load skips as untrusted, because it would run the app's code, is then loaded alone.
 */
async function checkBackup(context: BackupContext, run: OrderRun): Promise<Progress> {
  const session = await Session.open(context, run, 'read');
  await session.restic.check().catch((thrown: unknown) => {
    if (!(thrown instanceof ResticDamaged)) throw thrown;
    // Only the restore shows whether this backup needs the damaged part.
    run.report({ is_damaged: true });
  });
  const { snapshot } = await findOrderedSnapshot(session, run);
  const pathOf = pathsIn(snapshot, run.order.volumes);
  // Also the volumes that the app no longer has.
  const known = run.order.volumes.filter((volume) => snapshot.paths.includes(pathOf(volume)));
  const others = snapshot.paths.filter(
    (path) => !addedPaths.includes(path) && !known.some((volume) => pathOf(volume) === path),
  );
  const gone = others.map((path, at) => ({ volume: { source: `.gone-${at}`, service: session.app.service }, path }));
  const volumes = [...known.map((volume) => ({ volume, path: pathOf(volume) })), ...gone];
  const filled = await fill(context, run, session, snapshot, { volumes, isScratch: true });
  const { problem, ...result } = filled.result;
  const partial = `the dump loads only in part: ${problem}`;
  if (problem !== undefined && filled.untrusted.length === 0)
    throw new PartlyLoaded(partial, filled.areAll ? filled.missing : []);
  const checked = await checkFiles(run, session, snapshot, { ...filled, result });

  // The app's code may take over such a load, and read the whole dump. So each database gets a new container and new
  // volumes, and only its exit code counts.
  for (const [index, database] of filled.untrusted.entries()) {
    await context.scratch.remove((order) => order === run.order.order_id);
    const alone = await fill(context, run, session, snapshot, { volumes, isScratch: true, trusted: [database] });
    // The later ones have not been shown to load either.
    if (alone.result.problem !== undefined)
      throw new PartlyLoaded(`${partial}. ${failsIfTrusted(database)}`, filled.untrusted.slice(index));
  }
  return checked;
}

/**
 * Checks the databases among the restored files, and returns the result of the verification, in which `opened` means
 * that they are proven to open. Throws if a SQLite file is damaged. `copied`: the SQLite files that were restored from
 * a consistent copy. `shown`: the restored volumes.
 */
async function checkFiles(
  run: OrderRun,
  session: Session,
  snapshot: Snapshot,
  { copied, result, shown }: Awaited<ReturnType<typeof fill>>,
): Promise<Progress> {
  const isLoaded = snapshot.tags.includes(tags.load);
  if (session.app.backup?.dump) return { ...result, opened: isLoaded };
  const { broken, doubtful, files, mongo, servers } = await databasesIn(shown, run.signal, new Set(snapshot.tags));
  if (broken.length > 0) throw sqliteProblems.broken(broken);
  const failures = await runOnEach(sqlite.check, files, { shown, signal: run.signal });
  const damaged = failures.find(({ error }) => !isUncheckable(error));
  if (damaged)
    throw new PhotonError('process_failed', `${damaged.path} fails SQLite's integrity_check: ${damaged.error}`, {
      next: "Check the app's own database. If the app only stores this file, set backup.dump: []",
    });
  if (doubtful.length > 0) return { ...result, opened: false, problem: sqliteProblems.doubtful(doubtful) };
  if (snapshot.tags.includes(tags.sqliteApart)) return { ...result, opened: false, problem: sqliteProblems.apart };
  const hasMongoDump = snapshot.tags.includes(tags.database('mongo'));
  if (mongo.length > 0 && !hasMongoDump && !snapshot.tags.includes(tags.stopped))
    return { ...result, opened: false, problem: undumpedMongo(mongo) };
  // A copy of changing files can pass the check, and yet lack transactions.
  const isConsistent = snapshot.tags.includes(tags.stopped) || files.every((file) => copied.has(file));
  const hasOnlySqlite = files.length > 0 && servers.length === 0;
  return { ...result, opened: isConsistent && failures.length === 0 && (isLoaded || hasOnlySqlite) };
}

/**
 * Finds the databases in restored volumes. `files`: those of SQLite, by their shown paths. `known`: the tags of their
 * snapshot.
 */
async function databasesIn(shown: readonly Shown[], signal: AbortSignal, known = new Set<string>()) {
  const pathOf = ({ below, source }: SqliteFile): string => source + below;
  const found = await findDatabases(
    { withDirectory: async ({ source }, use) => shown.find(({ path }) => path === source)?.open(use) },
    shown.map(({ path }) => ({ source: path, service: '' })),
    signal,
    (file) => known.has(tags.sqliteFile(pathOf(file))),
  );
  return {
    servers: found.servers,
    mongo: found.mongo.map(pathOf),
    files: found.sqlite.map(pathOf),
    broken: found.broken.map(pathOf),
    doubtful: found.doubtful.map(pathOf),
  };
}

/** Replaces the restored SQLite files with the consistent copies of the snapshot, and returns their paths. */
async function restoreSqlite(shown: readonly Shown[], signal: AbortSignal): Promise<Set<string>> {
  const { files } = await databasesIn(
    shown.filter(({ path }) => path === sqlitePath),
    signal,
  );
  const originals = files.map((file) => file.slice(sqlitePath.length));
  const [failed] = await runOnEach(sqlite.restore, originals, { shown, signal });
  if (failed) throw new PhotonError('process_failed', `could not restore ${failed.path}: ${failed.error}`);
  return new Set(originals);
}

/**
 * Runs the step `prepare` of a restore: pulls the images, checks that each volume can be replaced, and fills scratch
 * directories from the snapshot. The result names volumes and databases that the backup lacks, and newer snapshots.
 */
export async function prepareRestore(context: BackupContext, run: OrderRun): Promise<Progress> {
  const { copies, marks, pullImage } = context;
  const session = await Session.open(context, run, 'read');
  const { newer, snapshot } = await findOrderedSnapshot(session, run);
  const volumes = await directoriesAmong(run.order.volumes);
  const pathOf = pathsIn(snapshot, volumes);
  const absent = volumes.filter((volume) => !snapshot.paths.includes(pathOf(volume)));
  const absentNames = absent
    .flatMap(({ from, is_excluded: isExcluded, source }) => (isExcluded ? [] : (from ?? source)))
    .join(', ');
  if (absent.length === volumes.length)
    throw new PhotonError('not_found', `the backup ${snapshot.id} has none of the volumes ${absentNames}`);
  for (const image of run.order.images ?? imagesOfOrder(run.order)) await pullImage(run, image);
  // A current copy stays if the backup does not have its volume.
  const untouchedSources = absent.flatMap(({ source }) => (marks.get(source) ? [] : source));
  const replaced = volumesOfMove(context, run).flatMap(({ volume }) =>
    untouchedSources.includes(volume.source) ? [] : volume,
  );
  const toFill = [];
  for (const volume of volumes.filter(({ source }) => !untouchedSources.includes(source))) {
    await checkReplaceable(context, volume, run.order.node_id);
    // The commit of an outer directory would take along a scratch directory inside it.
    const beside = replaced.find((candidate) => isInside(volume.source, candidate.source));
    if (beside) await copies.withDirectory(beside, (copy) => checkMovable(beside, copy));
    toFill.push({ volume, path: pathOf(volume), beside });
  }
  const filling = { volumes: toFill, trusted: run.order.trusted_databases };
  const { missing, result } = await fill(context, run, session, snapshot, filling).catch((thrown: unknown) => {
    run.report({ snapshot: toSaved(snapshot), inconclusive: isInconclusive(thrown) });
    throw thrown instanceof ResticDamaged
      ? withOffer(thrown, run, `${session.app.service}/${session.app.slot}`, snapshot)
      : thrown;
  });
  // The step `commit` must find a way to each inner directory.
  for (const { volume } of toFill) await withInner(context, run, volume, async () => undefined);
  const problems = [
    result.problem ?? [],
    absentNames !== '' ? `the backup ${snapshot.id} does not have ${absentNames}` : [],
  ].flat();
  return {
    ...result,
    ...(newer.length > 0 && { snapshots: newer.map(toSaved) }),
    ...(problems.length > 0 && { problem: problems.join('; ') }),
    ...(missing.length > 0 && { missing_databases: missing.slice(0, maxMissing).map(shownName) }),
  };
}

/** Returns the error of a damaged backup with advice on how the user can continue. */
function withOffer(
  { code, message }: ResticDamaged,
  { order }: OrderRun,
  slot: string,
  { id }: Snapshot,
): ResticDamaged {
  const next = order.skips_damaged
    ? 'The repository needs a repair first, which the controller starts within an hour. Then run the command again'
    : `Restore another backup, or only the undamaged files of this one, into a new volume: ${restoreCommand(slot).text} ${id} --skip-damaged --as NAME`;
  return new ResticDamaged(code, message, { next });
}

/**
 * Throws if a restore must not, or cannot, set aside what the node has under this name. Another program's volume needs
 * a grant.
 */
export async function checkReplaceable(
  { copies, marks }: Pick<BackupContext, 'copies' | 'marks'>,
  volume: OrderVolume,
  node: string,
): Promise<void> {
  if (volume.must_be_empty && !marks.get(volume.source) && (await copies.hasData(volume)))
    throw new PhotonError('conflict', `${volume.source} on ${node} is not empty`, {
      next: 'Move its files away, or choose another node',
    });
  await copies.withDirectory(volume, (copy) => checkMovable(volume, copy));
}

/** Throws unless a restore can rename the directory, because the step `commit` has no way back. */
async function checkMovable({ source }: OrderVolume, { held, real }: OpenCopy): Promise<void> {
  if (!source.startsWith('/')) return;
  const [own, parent, entry] = await Promise.all([stat(held), stat(dirname(real)), lstat(source)]);
  if (own.dev !== parent.dev || !entry.isDirectory())
    throw unusable(
      source,
      'a restore renames it, and it is a mount point or a symlink. Mount its disk at a directory above it, or use backup restore --as NAME and copy the files',
    );
  const point = await mountBelow(real);
  if (point !== undefined)
    throw unusable(source, `a restore renames it, and another file system is mounted at ${point}. Unmount that`);
}

/** Returns the volumes of all restore orders that have the same owner as this one, each before those inside it. */
function volumesOfMove({ ordersOf }: BackupContext, run: OrderRun): { order: string; volume: OrderVolume }[] {
  return ordersOf(run.order.owner)
    .flatMap(({ order_id: order, task, volumes }) =>
      task === 'restore' ? volumes.map((volume) => ({ order, volume })) : [],
    )
    .sort((a, b) => outerFirst(a.volume, b.volume));
}

const outerFirst = (a: OrderVolume, b: OrderVolume): number => a.source.length - b.source.length;

/**
 * Calls `use` for each volume of the restore that is nested in `outer`, innermost first. `use` gets the volume's path
 * in the scratch directory of `outer`, and whether it has a scratch directory of its own. Creates the parents of that
 * path, and throws if one is a symlink.
 */
async function withInner(
  context: BackupContext,
  run: OrderRun,
  outer: OrderVolume,
  use: (path: string, hasScratch: boolean) => Promise<unknown>,
): Promise<void> {
  const name = scratchNameOf(context, run.order.order_id, outer);
  for (const { order, volume } of volumesOfMove(context, run).reverse()) {
    if (!isInside(volume.source, outer.source)) continue;
    const path = name + normalizePath(volume.source).slice(normalizePath(outer.source).length);
    const root = await withDirectory(name, async ({ real }) => real);
    const visit = async ({ held, real }: OpenCopy): Promise<void> => {
      if (real !== root + dirname(path).slice(name.length))
        throw unusable(volume.source, 'a backup has a symlink on the way to it');
      await use(`${held}/${basename(path)}`, await hasScratch(context, order, volume));
    };
    await withDirectory(dirname(path), visit, true);
  }
}

/** A forged time must not make the report invalid. */
const latestMs = Date.UTC(9999, 0);

/**
 * Returns the snapshot with the id, else the newest one until `at`, and some newer ones. An id without `at` has no
 * substitute.
 */
export function chooseSnapshot(all: readonly Snapshot[], id: string | undefined, at: string | undefined) {
  // Users see times in whole seconds.
  const beforeMs = at === undefined ? Number.POSITIVE_INFINITY : (parseTimestamp(at) ?? 0) + 1000;
  const byTime = id === undefined || at !== undefined ? all.find((snapshot) => snapshot.atMs < beforeMs) : undefined;
  const snapshot = all.find((snapshot) => snapshot.id === id) ?? byTime;
  if (!snapshot) return undefined;
  const newer = all.filter(({ atMs }) => atMs > snapshot.atMs).slice(0, 3);
  return { snapshot, newer: newer.map((snapshot) => ({ ...snapshot, atMs: Math.min(snapshot.atMs, latestMs) })) };
}

/** Returns the snapshot that an order names by id or time, or else the newest. Throws if it is missing or damaged. */
export async function findOrderedSnapshot(
  { app, isAppendOnly, restic }: Session,
  { order: { at, node_id: node, path, snapshot: id } }: OrderRun,
) {
  const all = (await restic.snapshots()).filter(isFinished);
  const named = all.find((snapshot) => snapshot.id === id);
  // An unreadable one may be the newest.
  const unreadable = (named ? [named] : all).find((snapshot) => snapshot.isUnreadable);
  if (unreadable)
    throw new ResticDamaged(
      'process_failed',
      `the backup ${unreadable.id} is damaged: restic cannot read its snapshot`,
      {
        next: `Name another one of: ${commandLine('listBackups')}`,
      },
    );
  const found = chooseSnapshot(all, id, at);
  if (found) return found;
  const which = id ?? (at && `of ${at} or earlier`) ?? 'yet';
  // A single path is restored only on the node that has the data.
  const elsewhere =
    isAppendOnly || path
      ? ''
      : `. This is the directory of ${node}: for a backup that another node has made, restore with --to NODE`;
  throw new PhotonError('not_found', `${app.service}/${app.slot} has no backup ${which}`, {
    next: `See: ${commandLine('listBackups')}${elsewhere}`,
  });
}

/**
 * `path`: where the snapshot has the volume, if it does. `beside`: the outermost directory of the restore that contains
 * it.
 */
type Filled = { volume: OrderVolume; path: string; beside?: OrderVolume | undefined };

/** A volume of a restore, with the name of its scratch directory. */
type ScratchPlace = Filled & { name: string };

/** What the steps of `fill` share. */
interface Filling {
  context: BackupContext;
  run: OrderRun;
  session: Session;
  snapshot: Snapshot;
  places: readonly ScratchPlace[];
  /** The real paths of the scratch directories. */
  directories: string[];
}

/**
 * Restores a snapshot into scratch directories, and loads its dump if it has one. In the returned object, `shown` opens
 * the directories of `volumes`, `copied` has the SQLite files that came from a consistent copy, `result.problem` names
 * the databases that failed to load and the skipped files, and the other fields are those of `LoadFailures`.
 */
async function fill(
  context: BackupContext,
  run: OrderRun,
  session: Session,
  snapshot: Snapshot,
  { volumes, ...rights }: { volumes: Filled[] } & LoadRights,
) {
  const { scratch } = context;
  const lost = run.order.skips_damaged ? await lostIn(session, snapshot, run) : [];
  const places = await createPlaces(context, run, session, snapshot, volumes);
  // restic cannot measure a snapshot that lacks a directory.
  const bytes = lost.length > 0 ? 0 : await session.restic.sizeOf(snapshot.id);
  const directories = await Promise.all(places.map(({ name }) => scratch.with(name, async ({ real }) => real)));
  await requireSpace(directories, bytes, `the backup ${snapshot.id}`);

  const filling = { context, run, session, snapshot, places, directories };
  const shown = places.map(({ name, path }) => ({
    path,
    open: <T>(use: (copy: OpenCopy) => Promise<T>) => scratch.with(name, use),
  }));
  const copied = await restoreFiles(filling, shown, lost);

  // A part of a dump would load as a wrong database.
  const hasDump = snapshot.paths.includes(dumpPath) && !lost.some(isInDump);
  const needsLoad = hasDump && snapshot.tags.includes(tags.load);
  const loadFailure = needsLoad ? await loadDump(filling, rights, bytes) : undefined;

  // The first volume gets the list of skipped files, and a dump that is not loaded.
  const first = places[0]?.name ?? '';
  const skipped = lost.length > 0 ? await scratch.with(first, (to) => listLost(lost, to)) : undefined;
  if (hasDump && !needsLoad)
    await withDumpFile(filling, (file) => scratch.with(first, (to) => copyDumpInto(context, file, to)));
  if (run.order.task === 'restore') await runProgram('sync', ['-f', ...directories]);

  const result: { snapshot: ReturnType<typeof toSaved>; total_bytes: number; problem?: string } = {
    snapshot: toSaved(snapshot),
    total_bytes: bytes,
  };
  const problem = joinWarnings(loadFailure?.problem, skipped);
  if (problem !== undefined) result.problem = problem;
  return { copied, result, shown: shown.slice(0, volumes.length), ...failuresIn(loadFailure?.output ?? '') };
}

/** Creates a scratch directory for each volume, and then for the dump and the SQLite copies that the snapshot has. */
async function createPlaces(
  { scratch }: BackupContext,
  run: OrderRun,
  { app }: Session,
  snapshot: Snapshot,
  volumes: readonly Filled[],
): Promise<ScratchPlace[]> {
  const added = addedPaths
    .filter((path) => snapshot.paths.includes(path))
    .map((path): Filled => ({ volume: { source: `.${basename(path)}`, service: app.service }, path }));

  const places: ScratchPlace[] = [];
  for (const volume of [...volumes, ...added]) {
    if (!/^\/(dump|sqlite|volumes\/[\w%][\w%.-]*)$/.test(volume.path))
      throw new PhotonError('conflict', `no agent has written ${snapshot.id}`);
    const beside = added.includes(volume) ? volumes[0]?.volume : volume.beside;
    places.push({ ...volume, name: await scratch.create(run.order.order_id, volume.volume, beside) });
  }
  return places;
}

/** Restores the files of the snapshot, except the `lost` ones, and puts its SQLite copies in place. */
function restoreFiles(
  { context, directories, places, run, session, snapshot }: Filling,
  shown: Parameters<typeof restoreSqlite>[0],
  lost: Awaited<ReturnType<typeof lostIn>>,
) {
  const paths = places.map(({ path }) => path);
  const otherPaths = snapshot.paths.filter((path) => !paths.includes(path));
  const excluded = lost.length > 0 ? [...otherPaths, ...lost.map(({ pattern }) => pattern)] : undefined;

  // The free space that was checked may be on another of these disks, and other orders may use it too.
  const what = `the restore of the backup ${snapshot.id}`;
  return whileSpaceLasts({ clock: context.clock, directories, what }, async (signal) => {
    await session.showing(shown, snapshot.id, (options) =>
      session.restic.restore(snapshot.id, paths, '/', { ...options, excluded, signal }),
    );
    return restoreSqlite(shown, AbortSignal.any([run.signal, signal]));
  });
}

/** Returns the name of the scratch directory with the dump. */
function dumpPlaceOf({ places }: Filling): string {
  return places.find(({ path }) => path === dumpPath)?.name ?? '';
}

/** Calls `use` with the path of the restored dump. Throws `process_failed` if that is no regular file. */
async function withDumpFile<T>(filling: Filling, use: (file: string) => Promise<T>): Promise<T> {
  const used = await filling.context.scratch.with(dumpPlaceOf(filling), ({ held }) =>
    withRegularFile(`${held}/${dumpMount.file}`, async (file) => ({ result: await use(file.held) })),
  );
  if (!used) throw new PhotonError('process_failed', `the backup ${filling.snapshot.id} has no dump`);
  return used.result;
}

/**
 * Loads the dump into the scratch directories, in a container of the app. If it loads only in part or times out,
 * returns that problem with the container's output. Throws for any other failure.
 */
async function loadDump(
  filling: Filling,
  rights: LoadRights,
  bytes: number,
): Promise<{ problem: string; output: string } | undefined> {
  const { context, directories, places, run, session, snapshot } = filling;
  const { clock } = context;
  const { app } = session;
  const what = 'the load of the dump';
  let printed = '';
  const output = async (chunk: Buffer): Promise<void> => {
    printed = (printed + String(chunk)).slice(0, maxLoadOutput);
  };

  const problem = await whileSpaceLasts({ clock, directories, what }, async (diskFull) => {
    const kind = databaseKinds.find((kind) => snapshot.tags.includes(tags.database(kind)));
    const isOwnDump = snapshot.tags.includes(tags.ownDump);
    const work = loadOf(app, kind, isOwnDump, rights);
    if (!work)
      throw new PhotonError('unsupported', `${app.service} has no command that loads its dump`, {
        next: 'Set backup.load',
      });

    const { described, spec: appSpec } = await session.container();
    // The app of a restore into new volumes mounts the saved ones, and that of a clone the new ones.
    const scratchNames = new Map(
      places.flatMap(({ name, volume: { from, source } }) => [
        [source, name] as const,
        [from ?? source, name] as const,
      ]),
    );
    const spec = specForLoad(appSpec, work, described, scratchNames);
    const timeout = new AbortController();
    const signal = AbortSignal.any([run.signal, diskFull, timeout.signal]);
    if ('command' in work)
      return withDumpFile(filling, (file) => session.runOnce(what, spec, { signal, input: createReadStream(file) }));

    const limitMs = loadLimitMs(rights, bytes);
    const timer = limitMs === undefined ? undefined : clock.after(limitMs, () => timeout.abort());
    try {
      const streams = isOwnDump ? {} : { output, tolerated: partialCode };
      return await session.runOnce(what, withDump(spec, dumpPlaceOf(filling), true), { signal, ...streams });
    } catch (thrown) {
      if (timeout.signal.aborted) return `${what} timed out`;
      throw loadErrorOf(asPhotonError(thrown), printed, rights);
    } finally {
      timer?.cancel();
    }
  });
  return problem === undefined ? undefined : { problem, output: printed };
}

/**
 * Returns the error to report for a failed load: without details for the check of a trusted database, and as
 * `policy_refused` if `printed`, the load's output, names untrusted databases.
 */
function loadErrorOf(error: PhotonError, printed: string, { isScratch, trusted }: LoadRights): PhotonError {
  if (error.code !== 'process_failed') return error;
  // Its errors could have the data of other apps.
  if (isScratch && trusted) return new PhotonError(error.code, trusted.map(failsIfTrusted).join());
  // This is no fault of the backup.
  return failuresIn(printed).untrusted.length > 0 ? new PhotonError('policy_refused', error.message) : error;
}

const isInDump = ({ path }: LostItem): boolean => isWithin(path, dumpPath);

/**
 * Returns the damaged paths of a snapshot, which a restore must leave out. Throws if all is damaged. A restore in place
 * also throws if the dump or a whole volume is, because the app would start without its data.
 */
async function lostIn({ restic }: Session, { id, paths }: Snapshot, { order }: OrderRun): Promise<LostItem[]> {
  const lost = await restic.lostIn(id);
  const isLost = (volume: string): boolean => lost.some(({ path }) => isWithin(volume, path));
  if (paths.every(isLost))
    throw new PhotonError('process_failed', `all of the backup ${id} is damaged`, { next: 'Restore another backup' });
  const isInPlace = order.volumes.some(({ from }) => from === undefined);
  if (isInPlace && (lost.some(isInDump) || paths.some(isLost)))
    throw new PhotonError('process_failed', `the dump or a whole volume of the backup ${id} is damaged`, {
      next: 'Restore another backup, or only the other files of this one, with --as NAME',
    });
  return lost;
}

/** Writes the paths into a restored volume, and returns a summary. */
async function listLost(lost: readonly LostItem[], { held }: OpenCopy): Promise<string> {
  const paths = lost.map(({ path }) => path);
  await rm(`${held}/${lostList}`, { force: true });
  await writeFile(`${held}/${lostList}`, `${paths.join('\n')}\n`, { flag: 'wx', mode: 0o600 });
  return `it lacks ${count(lost.length, 'damaged path')}, which ${lostList} in the volume lists, such as ${paths[0]}`;
}

/** Copies a dump that no command loads into a restored volume, for the user to load. */
async function copyDumpInto(context: BackupContext, file: string, { held }: OpenCopy): Promise<void> {
  await rm(`${held}/${unloadedDump}`, { force: true });
  await copyFile(file, `${held}/${unloadedDump}`, constants.COPYFILE_EXCL);
  await chmod(`${held}/${unloadedDump}`, 0o600);
  await giveToContainer(context, `${held}/${unloadedDump}`);
}

/**
 * Runs the step `commit` of a restore: waits until no app uses the volumes, sets each one's current data aside, and
 * renames its scratch directory into its place, outer volumes first. Meanwhile a mark keeps apps from starting on it. A
 * volume without a scratch directory was committed by an earlier attempt.
 */
export async function commitRestore(context: BackupContext, run: OrderRun): Promise<undefined> {
  const { clock, copies, marks } = context;
  const { order_id: order, volumes } = run.order;
  const due: OrderVolume[] = [];
  for (const volume of volumes.toSorted(outerFirst)) if (await hasScratch(context, order, volume)) due.push(volume);
  // The mark `outdated` says which order may delete the files later.
  for (const { source } of due)
    if (marks.get(source)?.state !== 'outdated') await marks.set({ source, state: 'incoming', order });
  await copies.unused(run, due);
  for (const volume of due) {
    const { source } = volume;
    for (const outer of volumesOfMove(context, run).filter((moved) => isInside(source, moved.volume.source)))
      while (await hasScratch(context, outer.order, outer.volume)) await clock.sleep(checkOuterEveryMs, run.signal);
    // This backup has the inner directories only as changing files, which their own commits would set aside and keep.
    await withInner(
      context,
      run,
      volume,
      async (path, isRestored) => isRestored && runProgram('rm', ['-rf', '--one-file-system', path]),
    );
    await copies.setAside(volume, order);
    await marks.set({ source, state: 'incoming', order });
    await withScratch(context, order, volume, async (from, withOwn) => {
      await withOwn((to) => rename(from, to));
      await runProgram('sync', ['-f', dirname(from)]);
    });
  }
  for (const { source } of volumes) if (marks.has({ source, state: 'incoming', order })) await marks.remove(source);
}

const isDirectory = async (path: string): Promise<boolean> =>
  (await unlessMissing(lstat(path), undefined))?.isDirectory() ?? false;

async function hasScratch(context: BackupContext, order: string, volume: OrderVolume): Promise<boolean> {
  return (await withScratch(context, order, volume, isDirectory)) === true;
}

/** Returns the name of a volume's scratch directory. Its mark says whether it is beside an outer directory. */
function scratchNameOf({ marks }: BackupContext, order: string, { source }: OrderVolume): string {
  const name = scratchOf(order, source);
  return marks.list().find((mark) => basename(mark.source) === basename(name))?.source ?? name;
}

/**
 * Calls `use` with the path of a volume's scratch directory, and with `withOwn`, which prepares the volume's real
 * location and passes its path to `move`. Returns undefined if the volume has no scratch directory.
 */
async function withScratch<T>(
  context: BackupContext,
  order: string,
  volume: OrderVolume,
  use: (from: string, withOwn: (move: (to: string) => Promise<void>) => Promise<void>) => Promise<T>,
): Promise<T | undefined> {
  const { marks, named } = context;
  const { source } = volume;
  const name = scratchNameOf(context, order, volume);
  if (!marks.get(name)) return undefined;
  if (source.startsWith('/'))
    return withDirectory(dirname(name), ({ held }) =>
      use(`${held}/${basename(name)}`, (move) =>
        withDirectory(dirname(source), (parent) => move(`${parent.held}/${basename(source)}`), true),
      ),
    );
  const from = await named?.directoryOf(name);
  if (from === undefined) return undefined;
  return use(from, async (move) => {
    await named?.create(source, (await named.list(new Set([name]))).find((volume) => volume.name === name)?.pool);
    const to = await named?.directoryOf(source);
    if (to === undefined) throw unusable(source, 'it is no directory on the machine of the agent');
    await move(to);
  });
}
