// The restore of one file or directory into a volume that is in use.
// Guarantees: restic writes only to a scratch directory, in the sandbox. The files that it replaces are kept in a copy
// that is marked as outdated. It changes no file of a database, whose server may have it open.
import { chmod, stat } from 'node:fs/promises';
import { type OpenCopy, unusable } from '#agent/volumes/orders/copies.ts';
import type { OrderRun, Progress } from '#agent/volumes/orders/handler.ts';
import { count } from '#model/core/count.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import type { OrderVolume } from '#model/volumes/orders.ts';
import { outdatedName } from '#model/volumes/slot-volumes.ts';
import { snapshotPathOf } from '#plan/backups/one-shots.ts';
import { runProgram } from '#platform/system/exec.ts';
import type { Snapshot } from '#platform/system/restic.ts';
import { findDatabases, named, sqliteFormat } from './databases.ts';
import { hasEntry, isWayBlocked, mergeFiles, type WithDirectory } from './merge-files.ts';
import { findOrderedSnapshot } from './restore.ts';
import { runOnPaths, type Shown } from './sandbox.ts';
import { whileSpaceLasts } from './scratch.ts';
import { type BackupContext, isFinished, Session, toSaved } from './session.ts';

interface Attempt extends BackupContext {
  run: OrderRun;
  volume: OrderVolume;
  /** In the volume; normalized. */
  path: string;
  live: OpenCopy;
  restored: OpenCopy;
}

/** The limit of a report. */
const maxKept = 8;

const namesOf = (path: string): Buffer[] => path.split('/').flatMap((name) => (name === '' ? [] : [Buffer.from(name)]));

/** Restores the path of an order. Throws `not_found` if no backup has it, and `conflict` if it belongs to a database. */
export async function restorePath(context: BackupContext, run: OrderRun): Promise<Progress> {
  const { copies, marks, scratch } = context;
  const {
    node_id: node,
    order_id: id,
    path,
    volumes: [volume],
  } = run.order;
  if (!volume || !path) throw new PhotonError('invalid_record', 'the order needs a volume and a path');
  const mark = marks.get(volume.source);
  if (mark) throw new PhotonError('conflict', `the copy of ${volume.source} on ${node} is ${mark.state}`);

  const result = await copies.withDirectory(volume, async (live) =>
    scratch.with(await scratch.create(id, volume), (restored) =>
      restoreInto({ ...context, run, volume, path: normalizePath(path.in_volume), live, restored }),
    ),
  );
  if (result) return result;
  throw new PhotonError('not_found', `${volume.source} no longer exists on ${node}`, { next: 'Restore all of it' });
}

async function restoreInto(at: Attempt): Promise<Progress> {
  const { live, restored, volume } = at;
  if ((await stat(live.held)).dev !== (await stat(restored.held)).dev)
    throw unusable(volume.source, 'it is a mount point. Use backup restore --as NAME, and copy the files');

  const liveDatabases = await databasesAtPath(at, live);
  const snapshot = await download(at);
  const databases = [...new Set([...liveDatabases, ...(await databasesAtPath(at, restored))])];
  await leaveOut(at, databases);

  const hasChanged = await merge(at);
  await runProgram('sync', ['-f', live.held]);

  const keptIn = keptBy(at);
  const result: Progress = {
    snapshot: toSaved(snapshot),
    restored_path: { has_changed: hasChanged || keptIn.length > 0, kept_in: keptIn },
  };
  if (databases.length > 0)
    result.problem = `it leaves out ${count(databases.length, 'database')}: ${named(databases)}`;
  return result;
}

function shownOf({ restored, volume }: Attempt): Shown {
  return { path: snapshotPathOf(volume.source), open: (use) => use(restored) };
}

/** Restores the path into the scratch directory, from the first snapshot that has it. Returns that snapshot. */
async function download(at: Attempt): Promise<Snapshot> {
  const { clock, path, restored, run } = at;
  const session = await Session.open(at, run, 'read');
  const { snapshot: first } = await findOrderedSnapshot(session, run);
  const others = (await session.restic.snapshots()).filter((other) => isFinished(other) && other.id !== first.id);
  const fallbacks = run.order.path?.fallbacks.flatMap((id) => others.find((other) => other.id === id) ?? []) ?? [];

  const shown = shownOf(at);
  const included = [normalizePath(shown.path + path)];
  for (const snapshot of [first, ...fallbacks]) {
    if (!snapshot.isUnreadable && !snapshot.paths.includes(shown.path)) continue;
    const space = { clock, directories: [restored.held], what: `the restore of the backup ${snapshot.id}` };
    await whileSpaceLasts(space, (signal) =>
      session.showing([shown], snapshot.id, (options) =>
        session.restic.restore(snapshot.id, included, '/', { ...options, signal }),
      ),
    ).catch((thrown: unknown) => {
      // The controller notes damage for this one.
      run.report({ snapshot: toSaved(snapshot) });
      throw thrown;
    });
    if (await hasEntry(restored.held, namesOf(path))) return snapshot;
  }

  const searched = fallbacks.length > 0 ? ` or in ${count(fallbacks.length, 'earlier one')}` : '';
  // The user knows neither the path in the volume, nor the id of a part of the stack's backup.
  throw new PhotonError('not_found', `it is not in the backup of ${toSaved(first).at}${searched}`, {
    next: 'Choose another backup, or check the path: it takes no wildcards, and must not lead through a symlink',
  });
}

/** Returns the paths of a database: its directory, or its file with the journals that SQLite would have. */
const pathsOfDatabase = (database: string): string[] => ['', ...sqliteFormat.sideFiles].map((end) => database + end);

/** Returns the databases that a directory has below the path. Throws `conflict` if the path is a part of one. */
async function databasesAtPath({ path, run, volume }: Attempt, directory: OpenCopy): Promise<string[]> {
  const { allServers, doubtful, keyValue, mongo, sqlite } = await findDatabases(
    { withDirectory: (_, use) => use(directory) },
    [volume],
    run.signal,
    () => false,
    (searched) => isWithin(path, searched) || isWithin(searched, path),
  );
  const databases = [allServers, mongo, sqlite, doubtful, keyValue].flat().map(({ below }) => normalizePath(below));

  if (databases.flatMap(pathsOfDatabase).some((part) => isWithin(path, part)))
    throw new PhotonError('conflict', 'it belongs to a database, which single files would damage', {
      next: 'Restore all data of the service, without --path. With --as NAME, that fills a new volume instead',
    });
  return databases.filter((database) => isWithin(database, path));
}

/** Deletes these databases from the scratch directory. Throws `conflict` if the rest would still displace one. */
async function leaveOut(at: Attempt, databases: readonly string[]): Promise<void> {
  for (const database of databases)
    if (await isWayBlocked(at.restored.held, namesOf(database)))
      throw new PhotonError(
        'conflict',
        `a file or symlink of the backup would replace the directory of the database ${named([database])}`,
        { next: 'Name a path beside that directory, or restore all data of the service' },
      );

  const shown = shownOf(at);
  const paths = [];
  for (const path of databases.flatMap(pathsOfDatabase))
    if (await hasEntry(at.restored.held, namesOf(path))) paths.push(shown.path + path);
  if (paths.length > 0)
    await runOnPaths(['xargs', '-0', 'rm', '-rf'], paths, { shown: [shown], signal: at.run.signal });
}

/** Moves the restored files into the volume, and returns whether it has changed. */
async function merge(at: Attempt): Promise<boolean> {
  const { live, path, restored, run } = at;
  let name: string | undefined;
  const kept: WithDirectory = async (use) => {
    name ??= await createKept(at);
    return at.scratch.with(name, ({ held }) => use(held));
  };

  try {
    return await mergeFiles({ restored: restored.held, live: live.held, kept }, namesOf(path), run.signal);
  } catch (thrown) {
    if (thrown instanceof PhotonError) throw thrown;
    // The message of such an error has only paths below /proc.
    const cause = (thrown as NodeJS.ErrnoException).code ?? asPhotonError(thrown).message;
    const keptNote = name === undefined ? '' : `. The files that it has replaced are kept in ${name}`;
    throw new PhotonError('process_failed', `could not put all files in place: ${cause}${keptNote}`, {
      next: 'If the app changes these files all the time, stop it. Then try again',
    });
  }
}

/**
 * Creates the volume or directory for the replaced files, and returns its name. Inside the volume they could do harm: a
 * web server sends the text of a script that has another ending.
 */
async function createKept({ clock, run, scratch, volume }: Attempt): Promise<string> {
  const { source } = volume;
  const name = outdatedName(source.startsWith('/') ? normalizePath(source) : source, clock.now());
  await scratch.createMarked({ source: name, state: 'outdated', order: run.order.order_id }, volume);
  // The directories in it lack the modes that have protected these files.
  await scratch.with(name, ({ held }) => chmod(held, 0o700));
  return name;
}

/** Returns the copies with the files that this order has replaced, including those of an interrupted attempt. */
function keptBy({ marks, run }: Attempt): string[] {
  const own = marks.list().filter(({ order, state }) => order === run.order.order_id && state === 'outdated');
  return own.map(({ source }) => source).slice(-maxKept);
}
