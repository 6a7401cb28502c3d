// Keeps a program from writing to a cluster whose format it does not understand.
// Guarantees: reads the meta record before each transaction, so the refusal ends as soon as the format returns. Reads
// are never refused.
import { PhotonError } from '#model/core/errors.ts';
import { formatIn, formatVersion, isUnsupportedFormat, formatError } from '#model/store/format.ts';
import { keyOf } from '#model/core/keys.ts';
import type { Store } from '#platform/ports.ts';
import { withTransact } from './overriding.ts';

/**
 * Returns the format that the meta record names; undefined if none. Throws `store_unsupported` if this program does not
 * support it, unless it is newer and `mayBeNewer` is set, and `store_*` if the store does not respond.
 */
export async function checkClusterFormat(
  store: Pick<Store, 'get'>,
  clusterId: string,
  mayBeNewer = false,
): Promise<number | undefined> {
  const key = keyOf(clusterId, 'cluster');
  const format = formatIn((await store.get(key)).kv?.value ?? '');
  if (isUnsupportedFormat(format) && !(mayBeNewer && format > formatVersion))
    throw formatError('store_unsupported', 'the cluster', format, key);
  return format;
}

function refuseChange(key: string, before: number | undefined, after: number | undefined): void {
  // A new record, or one that a user wrote without the field, may get any format that this program supports.
  if (before === undefined ? !isUnsupportedFormat(after) : after === before) return;
  throw new PhotonError('invalid_record', '$.format changes only with an upgrade', {
    where: key,
    expected: `format: ${before ?? formatVersion}`,
    next: 'Nothing was changed. Keep that field as it was',
  });
}

export interface FormatExceptions {
  /** Keys that may be written in a newer format too. */
  exceptPrefix?: string;
  /** The cluster may get this program's format, if it has the one before. */
  mayRaiseFormat?: boolean;
}

/**
 * Returns the same store, whose transactions throw `store_unsupported` if the cluster has an unsupported format, and
 * `invalid_record` if they would change or remove its `format`.
 */
export function withFormatGuard(
  store: Store,
  clusterId: string,
  { exceptPrefix, mayRaiseFormat }: FormatExceptions = {},
): Store {
  const metaKey = keyOf(clusterId, 'cluster');
  return withTransact(store, async (guards, operations) => {
    if (operations.length > 0) {
      const isExcepted = exceptPrefix !== undefined && operations.every(({ key }) => key.startsWith(exceptPrefix));
      const format = await checkClusterFormat(store, clusterId, isExcepted);
      const meta = operations.find(({ key }) => key === metaKey);
      // An empty value is no record: it only tests the permission to write.
      if (meta?.type === 'put' && meta.value !== '')
        refuseChange(
          metaKey,
          mayRaiseFormat && format === formatVersion - 1 ? formatVersion : format,
          formatIn(meta.value),
        );
    }
    return store.transact(guards, operations);
  });
}
