// Ids of records for completion in a shell.
// Guarantees: never fails, and by default waits less than a second for the store. Keeps ids for some seconds in files
// that only this user can read. If the store does not respond, returns the last known ones.
import { readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { makeDirectory } from '#platform/system/files.ts';
import { systemClock } from '#platform/time/clock.ts';
import { parseDuration } from '#model/core/duration.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';
import type { Service } from '#model/core/generated.ts';
import { parseKey, prefixOf } from '#model/core/keys.ts';
import { isServiceSecret, secretName } from '#model/secrets/secrets.ts';
import { chooseApi } from '#cli/api/logins.ts';
import type { Context, StoreContext } from '#cli/core/context.ts';
import { cacheDirectory } from '#platform/user-directories.ts';
import { clusterOf, type Environment, type GlobalFlags, resolveSettings } from '#cli/core/options.ts';
import type { Records } from './line.ts';
import { sha256Hex } from '#model/core/digest.ts';

export interface Openers {
  open: (flags: GlobalFlags) => Promise<StoreContext>;
  openApi: (flags: GlobalFlags, signal: AbortSignal) => Promise<(Context & { close: () => Promise<void> }) | undefined>;
}

const freshMs = 10_000;
/** For a distant store, users can set PHOTONCLOUD_COMPLETION_TIMEOUT. */
const storeTimeout = '800ms';

/** A shell would execute parts of other ids, and anyone who can write to the store can choose them. */
const harmless = /^[\w.:@%+,/-]+$/;

/** Returns the ids to complete, from a cache, the API or the store. Returns none after any failure. */
export async function idsOf(
  records: Records,
  flags: GlobalFlags,
  env: Environment,
  { open, openApi }: Openers,
): Promise<string[]> {
  const timeout = env['PHOTONCLOUD_COMPLETION_TIMEOUT'] ?? storeTimeout;
  const digestOf = (value: object): string => sha256Hex(JSON.stringify(value)).slice(0, 16);
  try {
    const chosen = await chooseApi(flags, env);
    if (chosen)
      return await cached(join(cacheDirectory(env), `ids-${digestOf(chosen)}-${records}`), async () => {
        const api = await openApi(flags, AbortSignal.timeout(parseDuration(timeout, 'PHOTONCLOUD_COMPLETION_TIMEOUT')));
        try {
          return api ? (await ask(api, records)).filter((id) => harmless.test(id)) : [];
        } finally {
          await api?.close();
        }
      });
    const settings = await resolveSettings(flags, env);
    const clusterId = clusterOf(settings);
    return await cached(join(cacheDirectory(env), `ids-${clusterId}-${digestOf(settings)}-${records}`), async () => {
      const { store } = await open({ ...flags, timeout });
      try {
        return (await read(store, clusterId, records)).filter((id) => harmless.test(id));
      } finally {
        void store.close();
      }
    });
  } catch {
    return [];
  }
}

async function ask({ ops }: Context, records: Records): Promise<string[]> {
  if (records === 'stack') return (await ops.listStacks()).map(({ stack }) => stack);
  if (records === 'secret')
    return (await ops.listSecrets({})).map(({ name, stack }) => (stack ? `${stack}/${name}` : name));
  return (await ops.listRecords({ kind: records })).map(({ id }) => id);
}

/** Reads the ids of records from the store. Stacks and jobs need the values of services; all others only the keys. */
async function read(store: StoreContext['store'], clusterId: string, records: Records): Promise<string[]> {
  const needsValues = records === 'job' || records === 'stack';
  const kind = needsValues ? 'service' : records;
  const { kvs } = await store.list(prefixOf(clusterId, kind), { keysOnly: !needsValues });
  const serviceIn = (kv: (typeof kvs)[number]): Service | undefined => parseRecord(clusterId, 'service', kv);
  if (records === 'stack') return [...new Set(kvs.flatMap((kv) => serviceIn(kv)?.stack ?? []))];
  const keys = (records === 'job' ? kvs.filter((kv) => serviceIn(kv)?.kind === 'job') : kvs).map(({ key }) =>
    parseKey(clusterId, key),
  );
  const ids = keys.flatMap((key) => (key?.kind === kind ? [Object.values(key.ids)] : []));
  if (kind !== 'secret') return ids.map((all) => all.join('/'));
  return ids.flatMap(([scope = '', name = '']) =>
    isServiceSecret({ scope, name }) ? secretName({ scope, name }) : [],
  );
}

/**
 * Returns the lines of the cache file if it is recent, or else calls `load` and saves its lines. If `load` fails, saves
 * the old lines again, so that the next completion does not wait either.
 */
async function cached(file: string, load: () => Promise<string[]>): Promise<string[]> {
  const writtenAtMs = statSync(file, { throwIfNoEntry: false })?.mtimeMs;
  const cached = writtenAtMs === undefined ? [] : readFileSync(file, 'utf8').split('\n').filter(Boolean);
  if (writtenAtMs !== undefined && Math.abs(systemClock.now() - writtenAtMs) < freshMs) return cached;
  const lines = await load().catch(() => cached);
  try {
    makeDirectory(dirname(file));
    writeFileSync(`${file}.${process.pid}`, lines.join('\n'), { mode: 0o600 });
    renameSync(`${file}.${process.pid}`, file);
  } catch {
    // Without a cache, completion is only slower.
  }
  return lines;
}
