// The task `replace`: one database of a running server gets the data of one database in a dump.
// Guarantees: the server's image sees no other database of that dump, and none of its passwords, because the dump may
// be from the server of another stack.
import { writeFile } from 'node:fs/promises';
import type { OrderRun, Progress } from '#agent/volumes/orders/handler.ts';
import { PhotonError } from '#model/core/errors.ts';
import {
  bareRolesOf,
  databaseKinds,
  dumpMount,
  replacementOf,
  selectDatabase,
  unloadedCode,
} from '#plan/backups/dumps.ts';
import { specBesideApp, specForLoad, withDump } from '#plan/backups/one-shots.ts';
import type { DatabaseKind } from '#plan/volumes/database-detection.ts';
import { findOrderedSnapshot } from './restore.ts';
import { whileSpaceLasts } from './scratch.ts';
import { type BackupContext, dumpPath, giveToContainer, Session, tags, toSaved } from './session.ts';

/** What a container gets of a dump. */
interface DumpPart {
  entry?: string;
  /** The names of the files that are restored. */
  files: string[];
  /** The files that are written in place of those of the dump, by their names. */
  texts: Record<string, string>;
}

/** Runs an order of the task `replace`. Throws `not_found` if its backup has no dump of the database. */
export async function replaceDatabase(context: BackupContext, run: OrderRun): Promise<Progress> {
  const { clock, scratch, unitOf } = context;
  const { database, order_id: id, trusted_databases: trusted } = run.order;
  if (!database) throw new PhotonError('invalid_record', 'an order of the task replace needs the field database');

  const session = await Session.open(context, run, 'read');
  const { app, restic } = session;
  const { snapshot } = await findOrderedSnapshot(session, run);
  const kind = databaseKinds.find((candidate) => snapshot.tags.includes(tags.database(candidate)));
  const hasDump = kind && snapshot.tags.includes(tags.load) && !snapshot.tags.includes(tags.ownDump);
  const read = async (name: string): Promise<string> => String(await restic.read(snapshot.id, `${dumpPath}/${name}`));
  const part = hasDump ? await findPart(kind, database.original, read) : undefined;
  const scripts = kind && part && replacementOf(kind, app.run, database, { entry: part.entry, trusted });
  if (!scripts) throw new PhotonError('not_found', `the backup ${snapshot.id} has no dump of ${database.original}`);

  const { described, spec } = await session.container();
  const volume = { source: database.source, service: app.service };
  const dump = await scratch.create(id, { ...volume, source: '.dump' }, volume);
  const directory = await scratch.with(dump, async ({ real }) => real);
  const what = `the load of ${database.name}`;

  await whileSpaceLasts({ clock, directories: [directory], what }, async (diskFull) => {
    const signal = AbortSignal.any([run.signal, diskFull]);
    const paths = part.files.map((name) => `${dumpPath}/${name}`);
    await session.showing([{ path: dumpPath, open: (use) => scratch.with(dump, use) }], snapshot.id, (options) =>
      restic.restore(snapshot.id, paths, '/', { ...options, signal }),
    );
    for (const [name, text] of Object.entries(part.texts))
      await scratch.with(dump, async ({ held }) => {
        await writeFile(`${held}/${name}`, text, { flag: 'wx' });
        await giveToContainer(context, `${held}/${name}`);
      });

    if (scripts.extract) {
      const data = await scratch.create(id, { ...volume, source: '.data' }, volume);
      const scratchServer = specForLoad(spec, scripts.extract, described, new Map([[database.source, data]]));
      await session.runOnce(what, withDump(scratchServer, dump, false), { signal });
    }

    const unit = unitOf(app);
    if (!unit) throw new PhotonError('process_failed', `${app.service}/${app.slot} does not run`);
    const beside = specBesideApp(spec, scripts.replace, app, described, unit);
    run.report({ may_be_replaced: true });
    const errors = await session.runOnce(what, withDump(beside, dump, false), { signal, tolerated: unloadedCode });
    if (errors === undefined) return;

    run.report({});
    throw new PhotonError('process_failed', `${what} failed: ${errors}`);
  });
  return { snapshot: toSaved(snapshot) };
}

/** Returns the part of a dump that has this database, or undefined if there is none. `read` returns one of its files. */
export async function findPart(
  kind: DatabaseKind,
  database: string,
  read: (name: string) => Promise<string>,
): Promise<DumpPart | undefined> {
  if (kind !== 'postgres' && kind !== 'mysql') return { files: [dumpMount.file], texts: {} };

  const selection = selectDatabase(kind, await read('databases'), database);
  if (!selection || kind === 'mysql') return selection && { ...selection, texts: {} };

  const roles = bareRolesOf(await read('globals.sql'));
  return { ...selection, texts: { databases: `${selection.entry} ${database}\n`, 'globals.sql': roles } };
}
