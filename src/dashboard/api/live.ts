// Follows the one stream of changes, and repeats the queries that they concern.
// Guarantees: a query runs once at a time however many changes arrive, and once more after the last. After a gap, all
// are repeated.
import type { Query } from '@tanstack/react-query';
import { useEffect, useState } from 'react';
import { type ChangeNotice, changesPath } from '#api/user-protocol.ts';
import { readLines, send, statusOf } from './client.ts';
import { queries, type Watched } from './queries.ts';

const gatherMs = 200;
/** On a cluster that changes all the time, an open page must not keep the controller busy. */
const restMs = 500;
const retryMs = 1000;
/** A browser drops its connections at each change of the network: a first retry needs no warning. */
const graceMs = 2000;
/** The controller writes more often than this, also without changes. */
const silenceMs = 40_000;

const outdated = new Set<Query>();
let timer: ReturnType<typeof setTimeout> | undefined;

/**
 * Refetches the outdated queries that are idle and were not fetched just now, and schedules itself again for the rest.
 */
function refresh(): void {
  // An answer that is on its way may be older than the change.
  const idle = new Set(
    [...outdated].filter(
      ({ state }) => state.fetchStatus === 'idle' && Math.abs(Date.now() - state.dataUpdatedAt) >= restMs,
    ),
  );
  for (const query of idle) outdated.delete(query);
  void queries.invalidateQueries({
    predicate: (query) => idle.has(query),
    refetchType: document.hidden ? 'none' : 'active',
  });
  timer = outdated.size > 0 ? setTimeout(refresh, gatherMs) : undefined;
}

/**
 * Marks the queries that watch the changed records as outdated, and refreshes them soon. Without notices, it marks all.
 */
export function noteChanges(notices?: readonly ChangeNotice[]): void {
  const paths = notices?.map(({ id, kind }) => `${kind}/${id}/`);
  for (const query of queries.getQueryCache().getAll()) {
    const watch = query.meta?.['watch'] as readonly Watched[] | undefined;
    if (!paths || !watch || watch.some((watched) => paths.some((path) => path.startsWith(`${watched}/`))))
      outdated.add(query);
  }
  timer ??= setTimeout(refresh, gatherMs);
}

/** Reads the server's stream of changes, and passes them on until it ends or stays silent for too long. */
async function readChanges(stop: AbortSignal, onOpen: () => void): Promise<void> {
  const silence = new AbortController();
  const startSilenceTimer = () => setTimeout(() => silence.abort(), silenceMs);
  let silenceTimer = startSilenceTimer();
  try {
    const response = await send(changesPath, { signal: AbortSignal.any([stop, silence.signal]) });
    onOpen();
    noteChanges();
    let event = '';
    await readLines(response, (line) => {
      clearTimeout(silenceTimer);
      silenceTimer = startSilenceTimer();
      const [, field, value = ''] = /^(event|data): ?(.*)/s.exec(line) ?? [];
      if (field === 'event') event = value;
      if (field === 'data') noteChanges(event === 'changes' ? (JSON.parse(value) as ChangeNotice[]) : undefined);
    });
  } finally {
    clearTimeout(silenceTimer);
  }
}

export type Connection = 'connecting' | 'live' | 'disconnected';

/** Follows the stream of changes while the component is shown, and reconnects. Returns the state of the connection. */
export function useLiveUpdates(): Connection {
  const [connection, setConnection] = useState<Connection>('connecting');
  useEffect(() => {
    const stop = new AbortController();
    let disconnectTimer: ReturnType<typeof setTimeout> | undefined;
    const onOpen = (): void => {
      clearTimeout(disconnectTimer);
      disconnectTimer = undefined;
      setConnection('live');
    };
    void (async () => {
      while (!stop.signal.aborted) {
        await readChanges(stop.signal, onOpen).catch((error: unknown) => {
          if (statusOf(error) === 401) void queries.invalidateQueries({ queryKey: ['whoAmI'] });
        });
        setConnection((last) => (last === 'live' ? 'connecting' : last));
        disconnectTimer ??= setTimeout(() => setConnection('disconnected'), graceMs);
        await new Promise((resolve) => setTimeout(resolve, retryMs));
      }
    })();
    return () => stop.abort();
  }, []);
  return connection;
}
