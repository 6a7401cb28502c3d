// The stream of changes, as server-sent events.
// Guarantees: after an event with the id N, a client has seen every change up to the revision N, or a `reset`. It names
// only records that the user may read. The stream of a client that is more than `maxBacklogBytes` behind ends.
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { type ChangeNotice, changesPath } from '#api/user-protocol.ts';
import { PhotonError } from '#model/core/errors.ts';
import { clusterPrefix, keyOf, parseKey } from '#model/core/keys.ts';
import { kindOf } from '#ops/store/kinds.ts';
import type { WatchEvent } from '#platform/ports.ts';
import { withSharedWatch } from '#store/shared-watch.ts';
import { contextFor } from './context.ts';
import type { OperationsOptions } from './operations.ts';
import { ResponseStream } from './response-stream.ts';

const maxBacklogBytes = 256 * 1024;

/** Adds the route that streams notices of changed records as server-sent events. */
export function addChangesRoute(app: FastifyInstance, options: OperationsOptions): void {
  const { callers, clock, clusterId } = options;
  const prefix = clusterPrefix(clusterId);
  const shared = { ...options, store: withSharedWatch(options.store, prefix) };
  // All streams get the same objects.
  const notices = new WeakMap<WatchEvent, ChangeNotice | undefined>();
  const noticeOf = (event: WatchEvent): ChangeNotice | undefined => {
    if (!notices.has(event)) notices.set(event, describe(clusterId, event));
    return notices.get(event);
  };
  app.get(changesPath, { onRequest: callers.admit }, async (request, reply) => {
    const { signal, store } = contextFor(shared, callers.of(request));
    const { kinds, seen: lastSeenRevision } = readQuery(request);
    const { revision: newest } = await store.get(keyOf(clusterId, 'cluster'));
    if (signal.aborted) return;
    const stream = new ResponseStream(reply, { type: 'text/event-stream', keepAlive: ':\n\n' }, clock);
    const send = (event: 'changes' | 'reset', revision: number, data: ChangeNotice[]): void => {
      if (
        stream.write(`event: ${event}\nid: ${revision}\ndata: ${JSON.stringify(data)}\n\n`) ||
        stream.backlog <= maxBacklogBytes
      )
        return;
      // The client must get what was written: it would otherwise resume before the same large events, for ever.
      stream.end();
      void stream.drained();
    };
    // A later revision is from a store that was restored since.
    const isResumed = lastSeenRevision !== undefined && lastSeenRevision <= newest;
    const start = isResumed ? lastSeenRevision : newest;
    stream.write('retry: 1000\n\n');
    send(isResumed ? 'changes' : 'reset', start, []);
    const watch = store.watch(prefix, start + 1, {
      onEvents: (events, revision) => {
        const changes = events.flatMap((event) => noticeOf(event) ?? []).filter(({ kind }) => kinds?.has(kind) ?? true);
        if (changes.length > 0) send('changes', revision, changes);
      },
      onEnd: ({ reason }) => {
        // Without an id, the client starts again with a `reset`.
        if (reason === 'compacted') stream.write('id\n\n');
        stream.end();
      },
    });
    signal.addEventListener('abort', () => watch.cancel());
  });
}

function describe(clusterId: string, { key, type }: WatchEvent): ChangeNotice | undefined {
  const parsed = parseKey(clusterId, key);
  return (
    parsed && {
      type: type === 'put' ? 'changed' : 'deleted',
      kind: parsed.kind,
      id: Object.values(parsed.ids).join('/'),
    }
  );
}

/** Parses the kinds that a client follows, and the last revision that it has seen. Throws `invalid_argument`. */
function readQuery({ headers, query }: FastifyRequest): { kinds: Set<string> | undefined; seen: number | undefined } {
  const { after, kinds } = query as { after?: unknown; kinds?: unknown };
  const seen = headers['last-event-id'] ?? after;
  if (seen !== undefined && (typeof seen !== 'string' || !/^\d{1,15}$/.test(seen)))
    throw new PhotonError('invalid_argument', 'is not valid', {
      where: 'Last-Event-ID',
      expected: 'the id of an event',
    });
  const names = [kinds].flat().flatMap((kind) => (typeof kind === 'string' ? kind.split(',') : []));
  return {
    kinds: kinds === undefined ? undefined : new Set(names.map((name) => kindOf(name, 'kinds'))),
    seen: seen === undefined ? undefined : Number(seen),
  };
}
