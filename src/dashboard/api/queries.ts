// Reads through operations. Each query names the records that it depends on, and live.ts repeats it when one of them
// changes.
import {
  keepPreviousData,
  notifyManager,
  type Query,
  QueryCache,
  QueryClient,
  useQuery,
  type UseQueryResult,
} from '@tanstack/react-query';
import { useSyncExternalStore } from 'react';
import { call, statusOf } from './client.ts';
import type { InputOf, Kind, OperationName, RecordOf, ResultOf } from './types.ts';

/** A kind, or a kind with the first parts of an id: `instance/web`. */
export type Watched = Kind | `${Kind}/${string}`;

export const queries: QueryClient = new QueryClient({
  queryCache: new QueryCache({
    onError(error, { queryKey: [name] }) {
      if (statusOf(error) === 401 && name !== 'whoAmI')
        void queries.invalidateQueries({ queryKey: ['whoAmI'] }, { cancelRefetch: false });
    },
  }),
  // The browser may count as offline while it reaches the cluster. The interval is for answers that depend on the time.
  defaultOptions: {
    queries: { retry: false, networkMode: 'always', refetchInterval: 30_000 },
    mutations: { networkMode: 'always' },
  },
});

const subscribe = (notify: () => void) => queries.getQueryCache().subscribe(notifyManager.batchCalls(notify));

/** Returns whether a query of the page has failed for another reason than its input or the user's roles. */
export function useHasFailed(): boolean {
  const hasFailed = ({ state: { error } }: Query): boolean =>
    error !== null && ![400, 401, 403, 404, 409, 413, 422].includes(statusOf(error) ?? 0);
  return useSyncExternalStore(subscribe, () => queries.getQueryCache().findAll({ type: 'active' }).some(hasFailed));
}

interface Reading {
  /** Default: every record. */
  watch?: readonly Watched[];
  enabled?: boolean;
  /** For answers that change without a record, such as usage. */
  everyMs?: number;
  /** Shows the answer for the previous input until the new one has arrived. */
  keepsPrevious?: boolean;
}

function optionsOf<N extends OperationName>(
  name: N,
  input: InputOf<N>,
  { enabled = true, everyMs, keepsPrevious, watch }: Reading,
) {
  return {
    queryKey: [name, input],
    queryFn: ({ signal }: { signal: AbortSignal }) => call(name, input, { signal }),
    meta: { watch },
    enabled,
    ...(keepsPrevious && { placeholderData: keepPreviousData }),
    ...(everyMs !== undefined && { refetchInterval: everyMs }),
  };
}

/** Returns the result of an operation that changes nothing, kept up to date. */
export function useOperation<N extends OperationName>(
  name: N,
  input: InputOf<N>,
  reading: Reading = {},
): UseQueryResult<ResultOf<N>> {
  return useQuery(optionsOf(name, input, reading));
}

const validRecords = (listed: ResultOf<'listRecords'>): unknown =>
  listed.flatMap(({ record, valid }) => (valid ? [record] : []));

/**
 * Returns the valid records of a kind, or those whose id starts with these parts. Invalid ones are among the problems.
 */
export function useRecords<K extends Kind>(
  kind: K,
  id?: string,
  reading?: Pick<Reading, 'everyMs'>,
): UseQueryResult<RecordOf<K>[]> {
  const [input, watched]: [InputOf<'listRecords'>, Watched] =
    id === undefined ? [{ kind }, kind] : [{ kind, ids: [id] }, `${kind}/${id}`];
  return useQuery({
    ...optionsOf('listRecords', input, { ...reading, watch: [watched] }),
    select: validRecords,
  }) as UseQueryResult<RecordOf<K>[]>;
}

const serverKinds = [
  'service',
  'service-status',
  'database-change',
  'archive',
  'backup',
  'backup-target',
  'liveness',
] as const;

/** Returns all database servers, with those of compose files. Pages share this query, and so its watched kinds. */
export function useAllServers() {
  return useOperation('listDatabases', {}, { watch: serverKinds });
}

const managedServers = (servers: ResultOf<'listDatabases'>) => servers.filter(({ unmanaged }) => !unmanaged);

/** Returns the database servers on which the cluster creates databases. */
export function useServers(enabled = true) {
  return useQuery({ ...optionsOf('listDatabases', {}, { watch: serverKinds, enabled }), select: managedServers });
}
