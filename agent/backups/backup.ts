// The task `backup`: saves the volumes of a slot, with a dump or between hooks.
// Guarantees: a failed dump or `before` leaves no snapshot. `after` runs once `before` has begun, even after a failure.
// A snapshot is deleted only after a newer one was saved, which lacks no volume that has ever existed.
import { createHash, type Hash } from 'node:crypto';
import { chmod, lstat, open, stat } from 'node:fs/promises';
import { unusable } from '#agent/volumes/orders/copies.ts';
import type { OrderRun, Progress } from '#agent/volumes/orders/handler.ts';
import { mountBelow } from '#agent/volumes/orders/directory-in-use.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { VolumeOrder } from '#model/core/generated.ts';
import { replicatedVolumeOf } from '#model/volumes/mounts.ts';
import type { OrderVolume } from '#model/volumes/orders.ts';
import {
  dumpMount,
  dumpOf,
  loadOf,
  maxLoadOutput,
  outlastsPause,
  partialCode,
  type Work,
} from '#plan/backups/dumps.ts';
import { reportOfMissing } from '#plan/backups/missing-databases.ts';
import { sparingLastDumps } from '#plan/backups/retention.ts';
import { hookMs } from '#plan/backups/settings.ts';
import { type DatabaseKind, kindOfImage, runsDatabase } from '#plan/volumes/database-detection.ts';
import { sqlitePath } from '#plan/backups/scripts/sqlite.ts';
import {
  specBesideApp,
  configuredFilesOf,
  type DatabaseFiles,
  loadedFilesOf,
  snapshotPathOf,
  withDump,
} from '#plan/backups/one-shots.ts';
import type { UnitSpec } from '#platform/ports.ts';
import { hasTool } from '#platform/system/exec.ts';
import { asFileError } from '#platform/system/files.ts';
import type { BackupOptions, Snapshot } from '#platform/system/restic.ts';
import { type Databases, findDatabases, type SqliteFile, sqliteProblems, undumpedMongo } from './databases.ts';
import { digestOfOtherFiles } from './other-files.ts';
import type { PausedPart } from './pause.ts';
import { dumpInPause, DumpSteps } from './paused-dump.ts';
import type { Shown } from './sandbox.ts';
import { whileSpaceLasts } from './scratch.ts';
import {
  type BackupContext,
  dumpPath,
  isFinished,
  maxListed,
  toSaved,
  Session,
  sqliteFilePrefix,
  tags,
} from './session.ts';
import { copyTogether } from './sqlite.ts';

const startMs = 60_000;
/** A first pass that began longer ago is repeated before a pause, so that little is left to save during it. */
const staleAfterMs = 30_000;
/** Each is an argument of restic, and a part of every list of snapshots. */
const maxSqliteTags = 1000;

interface Attempt extends BackupContext {
  run: OrderRun;
  session: Session;
  /** What the backup lacks, although it succeeds. */
  warnings: string[];
  /** The databases that its dump lacks. */
  missing: string[];
  /** Its share in the pause of its stack. */
  part: PausedPart | undefined;
}

/** What a snapshot has besides the files of the volumes. */
interface Addition {
  tags?: string[];
  shown?: Shown;
  /** Patterns of the files that it replaces. */
  excluded?: string[];
  /** For a dump that has begun during a pause: returns why the snapshot would not be of that instant, or undefined. */
  whyNotOfPause?: () => Promise<string | undefined>;
}

/**
 * Runs one step of a backup order. A backup that stops the app has three: `prepare` saves the files while the app runs,
 * `final` saves them while it is stopped, and `delete` removes old snapshots. Without a step, it saves and then removes
 * old snapshots; if its stack is paused for it, it makes a first pass before.
 */
export async function backUp(context: BackupContext, run: OrderRun): Promise<Progress> {
  const { step } = run.order;
  const session = await Session.open(context, run, 'write');
  using part = context.pauses.join(run);
  const at = { ...context, run, warnings: [], missing: [], session, part };
  if (step === 'delete') return finish(at);

  if (part) await prepareForPause(at, part);
  const saveAll = async (): Promise<number> => (await savePaused(at)) ?? saveContent(at);
  const bytes = step === 'prepare' ? await saveFiles(at, [tags.unfinished]) : await betweenHooks(at, saveAll);
  return {
    ...(step === undefined ? await finish(at) : step === 'final' && (await resultOf(at)).progress),
    total_bytes: bytes,
  };
}

/**
 * Returns the volumes that are not single files of the machine: those have no directory of their own that a restore
 * could replace.
 */
export async function directoriesAmong(volumes: readonly OrderVolume[]): Promise<OrderVolume[]> {
  const isFile = async (source: string) =>
    source.startsWith('/') && (await lstat(source).catch(() => undefined))?.isFile();
  const files = await Promise.all(volumes.map(({ source }) => isFile(source)));
  return volumes.filter((_, at) => !files[at]);
}

const orderTag = ({ order }: OrderRun): string => `order=${order.order_id}`;

const orderTagsOf = (run: OrderRun): string[] =>
  run.order.run === undefined ? [orderTag(run)] : [orderTag(run), tags.run(run.order.run)];

/** Runs `work` between the app's hooks `before` and `after`. The hook `after` also runs after a failure. */
async function betweenHooks(at: Attempt, work: () => Promise<number>): Promise<number> {
  const { after, before } = at.session.app.backup ?? {};
  let bytes = 0;
  let failure: PhotonError | undefined;
  try {
    if (before?.length) await hook(at, 'before', before, at.run.signal);
    bytes = await work();
  } catch (thrown) {
    failure = asPhotonError(thrown);
  }
  // It may undo `before`, so it also runs for an order that was deleted.
  if (after?.length)
    await hook(at, 'after', after).catch((thrown: unknown) => {
      const own = asPhotonError(thrown);
      failure = failure ? new PhotonError(failure.code, `${failure.explain()}. Then ${own.describe()}`) : own;
    });
  if (failure) throw failure;
  return bytes;
}

/** Runs one of the app's backup hooks, within a time limit. */
async function hook(at: Attempt, name: string, command: string[], signal?: AbortSignal): Promise<void> {
  const what = `the hook backup.${name}`;
  const limit = new AbortController();
  const timer = at.clock.after(hookMs, () => limit.abort());
  try {
    await at.session.runOnce(what, await specOf(at, { command }), {
      signal: AbortSignal.any([limit.signal, ...(signal ? [signal] : [])]),
    });
  } catch (thrown) {
    throw limit.signal.aborted
      ? new PhotonError('timeout', `${what} timed out after ${hookMs / 60_000} minutes`)
      : thrown;
  } finally {
    timer.cancel();
  }
}

/**
 * Returns the container spec for a dump or hook, after waiting up to `startMs` for the app to run. In the step `final`
 * the app is stopped, so the container has no network. `unneeded`: a volume that the container does not get.
 */
async function specOf({ clock, run, session, unitOf }: Attempt, work: Work, unneeded?: string): Promise<UnitSpec> {
  const { app } = session;
  const { described: whole, spec } = await session.container();
  const described = { ...whole, volumes: whole.volumes.filter(({ source }) => source !== unneeded) };
  if (run.order.step === 'final') return specBesideApp(spec, work, app, described, undefined);
  for (const untilMs = clock.monotonic() + startMs; !unitOf(app); await clock.sleep(500, run.signal))
    if (clock.monotonic() > untilMs)
      throw new PhotonError(
        'process_failed',
        `its dump or hook needs the app, and ${app.service}/${app.slot} does not run`,
      );
  return specBesideApp(spec, work, app, described, unitOf(app));
}

/**
 * Saves the data of a backup order: its files, or a dump and copies of its databases beside them. Returns the size in
 * bytes.
 */
async function saveContent(at: Attempt): Promise<number> {
  const { run, session, usersOf } = at;
  const { content, step, volumes } = run.order;
  const orderTags = { tags: orderTagsOf(run) };
  if (content !== 'dump') {
    // Without `dump: []`, the slot has no instance. Another service may share its volumes.
    const isStopped =
      step === 'final' || (!session.app.backup?.dump && volumes.every(({ source }) => usersOf(source)?.length === 0));
    return saveFiles(at, isStopped ? [...orderTags.tags, tags.stopped] : orderTags.tags);
  }
  const { dump, load } = session.app.backup ?? {};
  if (dump?.length && load) return saveWithDump(at, [orderTags, await dumpServer(at, [])]);
  if (dump?.length) {
    const found = await databasesOf(at);
    if (found.areInUse || found.sqlite.length > 0)
      at.warnings.push(
        'a restore does not load its dump, and uses changing files of a database. Set backup.load, or remove backup.dump',
      );
    return save(at, [orderTags, await dumpServer(at, [])]);
  }
  const { found, tracked } = await trackSqlite(at);
  if (found.doubtful.length > 0) withoutDump(at, sqliteProblems.doubtful(found.doubtful.map(pathInSnapshot)));
  if (found.mongo.length > 0 && kindOfImage(session.app.run) !== 'mongo')
    withoutDump(at, undumpedMongo(found.mongo.map(pathInSnapshot)));
  return saveWithDump(at, [
    orderTags,
    tracked,
    await dumpServer(at, found.servers),
    await copySqlite(at, found.sqlite),
  ]);
}

/** Saves as `save` does. The snapshot has the tag `paused` only if that is true before and after restic has read it. */
async function saveWithDump(at: Attempt, additions: Addition[]): Promise<number> {
  const { whyNotOfPause } = additions.find((addition) => addition.whyNotOfPause) ?? {};
  if (!whyNotOfPause) return save(at, additions);

  let problem = await whyNotOfPause();
  if (problem === undefined) {
    const bytes = await save(at, [...additions, { tags: [tags.paused] }]);
    problem = await whyNotOfPause();
    if (problem === undefined) return bytes;
  }
  at.warnings.push(problem);
  return save(at, additions);
}

/** Checks whether a part saves its files during the pause. A server without an instance does so too. */
const capturesFiles = ({ part, run }: Attempt): boolean =>
  part !== undefined && (part.saves === 'files' || run.order.content !== 'dump');

/** Saves the files while the app runs, and waits until all parts of the pause have done so. */
async function prepareForPause(at: Attempt, part: PausedPart): Promise<void> {
  const sinceMs = at.clock.monotonic();
  if (capturesFiles(at)) await saveFiles(at, [tags.unfinished]);
  const willPause = await part.afterFirstPass();
  if (willPause && capturesFiles(at) && at.clock.monotonic() - sinceMs > staleAfterMs)
    await saveFiles(at, [tags.unfinished]);
}

/**
 * Saves the files while the stack is paused, and returns their size. SQLite's files need no copy then: with their
 * journal, they are what a crash would leave. Returns undefined if there is no pause, or if it has ended too early.
 */
async function savePaused(at: Attempt): Promise<number | undefined> {
  const { part, run, session } = at;
  if (!part || !capturesFiles(at)) return undefined;

  // All that can be done before the pause.
  const snapshots = await session.restic.snapshots();
  const shown = await shownVolumes(at, snapshots);
  const devices = await Promise.all(shown.map(({ open }) => open(async ({ held }) => (await stat(held)).dev)));
  const snapshotTags = [...orderTagsOf(run), tags.stopped, tags.paused, ...sqliteTagsOf(snapshots)];

  const captured = await part.capture(async (frozen, ended) => {
    // restic skips files with the times of the parent's, and a write through mmap changes no time.
    const readsAll = await frozen.mapsFilesOn(devices.filter((device) => device !== undefined));
    const parent = readsAll ? undefined : snapshots[0]?.id;
    return writeSnapshot(at, shown, { tags: snapshotTags, parent, signal: ended }).catch((thrown: unknown) =>
      ended.aborted ? undefined : Promise.reject(thrown),
    );
  });
  return captured?.isWithin ? captured.result : undefined;
}

/** Saves the volumes without a dump. */
async function saveFiles(at: Attempt, snapshotTags: string[]): Promise<number> {
  // A search would prolong the stop, so the last pass takes the tags of the first one.
  const isTracked = at.run.order.step !== 'final' && !at.session.app.backup?.dump;
  return save(at, [{ tags: snapshotTags }, isTracked ? (await trackSqlite(at)).tracked : {}]);
}

async function databasesOf({ copies, run }: Attempt, wasSqlite?: (file: SqliteFile) => boolean): Promise<Databases> {
  return findDatabases(copies, await directoriesAmong(run.order.volumes), run.signal, wasSqlite);
}

const pathInSnapshot = ({ below, source }: SqliteFile): string => snapshotPathOf(source) + below;

const sqliteTagsOf = ([newest]: readonly Snapshot[]): string[] =>
  newest?.tags.filter((tag) => tag.startsWith(sqliteFilePrefix)) ?? [];

/**
 * Finds the databases, warns of broken SQLite files, and returns as `tracked` a snapshot tag for each SQLite file. By
 * these tags, the next backup notices a file that was a database and no longer is.
 */
async function trackSqlite(at: Attempt): Promise<{ found: Databases; tracked: Addition }> {
  const known = new Set(sqliteTagsOf(await at.session.restic.snapshots()));
  const tagOf = (file: SqliteFile): string => tags.sqliteFile(pathInSnapshot(file));
  const found = await databasesOf(at, (file) => known.has(tagOf(file)));
  if (found.broken.length > 0) at.warnings.push(sqliteProblems.broken(found.broken.map(pathInSnapshot)).explain());
  return { found, tracked: { tags: [...found.broken, ...found.sqlite].slice(0, maxSqliteTags).map(tagOf) } };
}

/** Warns that the backup copies changing files instead of a dump, which is better than no backup. */
function withoutDump({ run, warnings }: Attempt, why: string): Addition {
  run.signal.throwIfAborted();
  warnings.push(`it is a copy of changing files, which may not open: ${why}. Set backup.stop: true, or backup.dump`);
  return {};
}

function shownOf({ copies }: Attempt, volume: OrderVolume): Shown {
  return { path: snapshotPathOf(volume.source), open: (use) => copies.withDirectory(volume, use) };
}

/**
 * Makes consistent copies of SQLite files in a scratch directory, and returns what to add to the snapshot. A failure
 * only warns. The snapshot keeps the originals too, for owners and attributes; restic stores most blocks once.
 */
async function copySqlite(at: Attempt, files: Databases['sqlite']): Promise<Addition> {
  const { clock, run, scratch, session, warnings } = at;
  if (files.length === 0) return {};
  if (!(await hasTool('sqlite3')))
    return withoutDump(at, `${run.order.node_id} lacks the package sqlite3, which copies SQLite`);
  const volumes = run.order.volumes.filter(({ source }) => files.some((file) => file.source === source));
  const paths = files.map(pathInSnapshot);
  try {
    const spool = await scratch.create(
      run.order.order_id,
      { source: '.sqlite', service: session.app.service },
      volumes[0],
    );
    const shown: Shown = { path: sqlitePath, open: (use) => scratch.with(spool, use) };
    const all = [shown, ...volumes.map((volume) => shownOf(at, volume))];
    const { failures, whyApart } = await scratch.with(spool, ({ held }) =>
      whileSpaceLasts({ clock, directories: [held], what: 'the copy of SQLite' }, (full) =>
        copyTogether(paths, { shown: all, signal: AbortSignal.any([run.signal, full]) }),
      ),
    );
    const [failed] = failures;
    if (failed) withoutDump(at, `SQLite could not copy ${failed.path}: ${failed.error}`);
    // `whyApart` says why the files could not be copied at the same moment.
    else if (whyApart !== undefined) warnings.push(`${sqliteProblems.apart}: ${whyApart}. Set backup.stop: true`);
    if (whyApart !== undefined) return { shown, tags: [tags.sqliteApart] };
    return { shown, tags: warnings.length === 0 ? [tags.sqlite] : [] };
  } catch (thrown) {
    return withoutDump(at, asPhotonError(thrown).message);
  }
}

/**
 * Dumps a database server into a scratch directory, and returns what to add to the snapshot: the dump, its tags, and
 * the data files that it replaces. `found`: the data directories in the volumes. An own dump is the app's
 * `backup.dump`. A failed default dump is tolerated only if the last backup had none and the app may not be a server.
 */
async function dumpServer(at: Attempt, found: DatabaseFiles[]): Promise<Addition> {
  const { run, scratch, session } = at;
  const { order_id: id, volumes } = run.order;
  const { app } = session;
  const isOwnDump = !!app.backup?.dump?.length;
  const only = found.length === 1 ? found[0] : undefined;
  const kind = kindOfImage(app.run) ?? only?.kind;
  const part = capturesFiles(at) ? undefined : at.part;
  const work = dumpOf(app, kind, part);
  if (!work) return found.length > 0 ? withoutDump(at, `the volumes have ${found.length} databases`) : {};
  if (!isOwnDump && app.run.image === undefined) return withoutDump(at, 'only a container gets a dump of its database');
  const spool = await scratch.create(id, { source: '.dump', service: app.service }, volumes[0]);
  // A default dump asks the server, and needs none of its files.
  const dumped = await runDump(at, { work, kind, part, spool, unneeded: only?.source }).catch(asPhotonError);
  if (dumped instanceof PhotonError) {
    if (isOwnDump || (await hadDump(session))) throw dumped;
    // Files alone do not prove that the app is their server: it may only store them.
    if (!kindOfImage(app.run)) return withoutDump(at, dumped.message);
    if (!(await isClient(at))) throw dumped;
    run.signal.throwIfAborted();
    return {};
  }
  const shown: Shown = { path: dumpPath, open: (use) => scratch.with(spool, use) };
  const dumpTags = [...(isOwnDump ? [tags.ownDump] : []), ...(dumped.tags ?? [])];
  if (!loadOf(app, kind, isOwnDump)) return { shown, tags: dumpTags };
  if (!kind) return { ...dumped, shown, tags: [...dumpTags, tags.load] };
  // A new server may have created its files only now. A directory that is not in use is not the one of the dump.
  const { areInUse, servers } = await databasesOf(at);
  const configured = configuredFilesOf(kind, app, (await session.container()).described);
  // The load would pass, and a restore would not bring the database back.
  if (!isOwnDump && !(configured ? volumes.some(({ source }) => source === configured.source) : servers.length > 0)) {
    at.warnings.push(
      'it lacks the database, whose data directory is in no volume that is backed up. Include that directory, or set backup.dump: []',
    );
    return {};
  }
  const files = configured ? [configured] : servers.filter((server) => areInUse && server.kind === kind);
  if (files.length > 1)
    throw new PhotonError(
      'conflict',
      `the volumes have ${files.length} data directories, and a dump replaces only one`,
      {
        next: 'Move the others out of the volumes, or set backup.stop: true',
      },
    );
  return {
    ...dumped,
    shown,
    tags: [...dumpTags, tags.load, tags.database(kind)],
    excluded: files.flatMap(loadedFilesOf),
  };
}

interface Dump {
  work: Work;
  kind: DatabaseKind | undefined;
  /** The share in the pause at whose instant it dumps. */
  part: PausedPart | undefined;
  /** The scratch directory that it writes to. */
  spool: string;
  /** A volume that its container does not get. */
  unneeded: string | undefined;
}

/** Runs a dump, and returns the tags of its snapshot. If it has begun within a pause, also returns `whyNotOfPause`. */
async function runDump(at: Attempt, { kind, part, spool, unneeded, work }: Dump): Promise<Addition> {
  const { scratch, session } = at;
  const spec = await specOf(at, work, unneeded);
  const dump = (steps?: DumpSteps): Promise<string[]> =>
    scratch.with(spool, ({ held }) =>
      writeDump(at, 'script' in work ? withDump(spec, spool, false) : spec, work, held, steps),
    );
  if (!part) return { tags: await dump() };

  const haveChanged = await watchOtherFiles(at, kind);
  const steps = outlastsPause(session.app, kind) ? new DumpSteps() : undefined;
  const { isWithin, result } = await dumpInPause(part, steps, () => dump(steps));
  if (!isWithin) return { tags: result };

  const whyNotOfPause = async (): Promise<string | undefined> => {
    if (steps && !steps.isConfirmed)
      return 'its dump may be newer than the pause, because the app has altered or locked a table meanwhile';
    if (await haveChanged())
      return 'files beside its database have changed since the pause. If they are only logs, exclude their volume from backups';
    return undefined;
  };
  return { tags: result, whyNotOfPause };
}

/**
 * Returns a function that checks whether the files beside a server's database have changed since this call. They are in
 * the snapshot of its dump, and so are saved after the pause.
 */
async function watchOtherFiles(at: Attempt, kind: DatabaseKind | undefined): Promise<() => Promise<boolean>> {
  const { copies, run, session } = at;
  const volumes = await directoriesAmong(run.order.volumes);
  // The only volume of an unknown server has its database.
  if (!kind && volumes.length <= 1) return async () => false;

  const configured = kind && configuredFilesOf(kind, session.app, (await session.container()).described);
  const server = { configured, kind, replicated: replicatedVolumeOf(session.app.run)?.source };
  const digest = (): Promise<string> => digestOfOtherFiles(copies, volumes, server, run.signal);
  const before = await digest();
  return async () => (await digest()) !== before;
}

/** Checks whether an app only uses the tools of a database's image: neither its command nor its files show a server. */
async function isClient(at: Attempt): Promise<boolean> {
  const { mongo, servers } = await databasesOf(at);
  return !runsDatabase(at.session.app.run) && servers.length + mongo.length === 0;
}

/** Checks whether the newest finished snapshot has a loadable dump. Copies of changing files must not replace that. */
async function hadDump({ restic }: Session): Promise<boolean> {
  return (await restic.snapshots()).find(isFinished)?.tags.includes(tags.load) === true;
}

/**
 * Runs the dump into `directory`, and returns its snapshot tags: one if a script dumped only a part, else none. It
 * writes files, because restic would save whatever it has read when a pipe ends.
 */
function writeDump(
  { clock, missing, run, session, warnings }: Attempt,
  spec: UnitSpec,
  work: Work,
  directory: string,
  steps: DumpSteps | undefined,
): Promise<string[]> {
  const what = 'the dump';
  return whileSpaceLasts({ clock, directories: [directory], what }, async (full) => {
    const signal = AbortSignal.any([run.signal, full]);
    if ('script' in work) {
      // The image's user is unknown. Only root can reach the directory on the machine.
      await chmod(directory, 0o777);
      let hashOfMissing: Hash | undefined;
      let printed = '';
      const output = async (names: Buffer): Promise<void> => {
        (hashOfMissing ??= createHash('sha256')).update(names);
        if (printed.length < maxLoadOutput) printed += names;
      };
      const streams = steps?.streamsFor(output) ?? { output };
      const partialWarning = await session.runOnce(what, spec, { ...streams, signal, tolerated: partialCode });
      if (partialWarning === undefined) return [];
      warnings.push(partialWarning);
      // A list that was cut has more names than a report takes.
      missing.push(...printed.split('\n').filter(Boolean));
      return hashOfMissing ? [tags.lacks(hashOfMissing.digest('hex'))] : [];
    }
    await using file = await open(`${directory}/${dumpMount.file}`, 'wx', 0o644);
    const output = (bytes: Buffer): Promise<void> =>
      file.writeFile(bytes).catch((thrown: unknown) => Promise.reject(asFileError(thrown)));
    await session.runOnce(what, spec, { signal, output });
    if ((await file.stat()).size > 0) return [];
    throw new PhotonError('process_failed', 'the dump is empty', {
      next: 'Let backup.dump write it to its standard output',
    });
  });
}

/**
 * Returns the volumes of an order that exist. One may be missing only if no app has started with it, and no snapshot
 * has it.
 */
export async function volumesToSave(
  { copies, marks, unitOf }: Pick<BackupContext, 'copies' | 'marks' | 'unitOf'>,
  { app, node_id: node, volumes }: VolumeOrder,
  snapshots: readonly Snapshot[],
): Promise<OrderVolume[]> {
  const existing: OrderVolume[] = [];
  for (const volume of await directoriesAmong(volumes)) {
    const { source } = volume;
    const mark = marks.get(source);
    if (mark) throw new PhotonError('conflict', `the copy of ${source} on ${node} is ${mark.state}`);
    const found = await copies.withDirectory(volume, async ({ real }) => ({ point: await mountBelow(real) }));
    if (found?.point !== undefined)
      throw unusable(source, `another file system is mounted at ${found.point}, and a backup would lack it`);
    if (found) existing.push(volume);
    else if ((app && unitOf(app)) || snapshots.some(({ paths }) => paths.includes(snapshotPathOf(source))))
      throw new PhotonError('not_found', `${source} no longer exists on ${node}`, {
        next: 'Restore it, or remove it from the service',
      });
  }
  return existing;
}

/** Saves the app's volumes and the additions as one snapshot, and returns its size in bytes. */
async function save(at: Attempt, additions: Addition[]): Promise<number> {
  const { run, session } = at;
  const snapshotTags = additions.flatMap((addition) => addition.tags ?? []);
  const excluded = additions.flatMap((addition) => addition.excluded ?? []);
  const snapshots = await session.restic.snapshots();
  if (run.order.step === 'final') snapshotTags.push(...sqliteTagsOf(snapshots));
  const shown = await shownVolumes(at, snapshots);
  // restic skips files with the times of the parent's. A write through mmap changes no time, so that one must be of a
  // stopped app too.
  const isParent = (candidateTags: string[]): boolean =>
    !snapshotTags.includes(tags.stopped) ||
    (candidateTags.includes(tags.stopped) && !candidateTags.includes(tags.paused));
  const parent = snapshots.find((snapshot) => isParent(snapshot.tags))?.id;
  const all = [...shown, ...additions.flatMap((addition) => addition.shown ?? [])];
  return writeSnapshot(at, all, { tags: snapshotTags, parent, excluded });
}

/** Returns the volumes that a snapshot must have. Throws if there is none. */
async function shownVolumes(at: Attempt, snapshots: readonly Snapshot[]): Promise<Shown[]> {
  const { run, session } = at;
  const shown = (await volumesToSave(at, run.order, snapshots)).map((volume) => shownOf(at, volume));
  if (shown.length > 0) return shown;

  const hasSingleFile = (await directoriesAmong(run.order.volumes)).length < run.order.volumes.length;
  if (!hasSingleFile) run.report({ has_no_volumes: true });
  throw new PhotonError('not_found', `${run.order.node_id} has no volume or directory of ${session.app.service}`);
}

/** Saves these directories as one snapshot, and returns its size in bytes. */
async function writeSnapshot({ session }: Attempt, shown: readonly Shown[], settings: BackupOptions): Promise<number> {
  return (await session.save(shown, settings)).bytes;
}

/** Returns all snapshots, the newest one of this order (`own`), and the progress to report. Throws if it has none. */
async function resultOf({ run, session }: Attempt) {
  const all = await session.restic.snapshots();
  const [own, earlier] = all.filter((snapshot) => snapshot.tags.includes(orderTag(run)));
  if (!own) throw new PhotonError('process_failed', 'the repository does not list the new snapshot');

  const snapshots = all.filter(isFinished).slice(0, maxListed).map(toSaved);
  const progress: Progress = { snapshot: toSaved(own), snapshots };
  if (earlier) progress.was_repeated = true;
  return { all, own, progress };
}

/** Deletes old snapshots and returns the result. The backup has succeeded even if the target refuses to delete. */
async function finish(at: Attempt): Promise<Progress> {
  const { all, own, progress } = await resultOf(at);
  await at.session.watchBackup(own.id);

  const { volumes } = at.run.order;
  const earlier = all.filter((snapshot) => snapshot !== own && isFinished(snapshot));
  const forget = sparingLastDumps(at.run.order.forget ?? [], [own, ...earlier].map(toSaved));
  // An earlier snapshot of this order has turned out not to be of the pause.
  const isFailed = (snapshot: Snapshot): boolean =>
    !isFinished(snapshot) || [orderTag(at.run), tags.paused].every((tag) => snapshot.tags.includes(tag));
  const obsolete = (at.session.isAppendOnly ? [] : all)
    .filter((snapshot) => snapshot !== own && (forget.includes(snapshot.id) || isFailed(snapshot)))
    .map(({ id }) => id);
  const directories = await directoriesAmong(volumes);
  const files = volumes.filter((volume) => !directories.includes(volume));
  const problems = [
    ...new Set(at.warnings),
    ...files.map(({ source }) => `${source} is a single file, and was not saved: mount its directory, or exclude it`),
  ];
  await at.session.restic.forget(obsolete).catch((error: PhotonError) => problems.push(error.explain()));
  at.run.signal.throwIfAborted();
  return {
    ...(obsolete.length > 0 ? (await resultOf(at)).progress : progress),
    ...(problems.length > 0 && { problem: problems.join('. ') }),
    ...reportOfMissing([...new Set(at.missing)]),
  };
}
