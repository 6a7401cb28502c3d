// Keeps the instances to which tunnels lead up to date.
import type { WebSocket } from 'ws';
import type { ServiceInstance } from '#model/core/generated.ts';
import { follow } from '#ops/core/stream.ts';
import { withAgents } from '#ops/core/agents.ts';
import { type TunnelDestination, Tunnels } from '#ops/network/tunnels.ts';
import type { ListedRecord } from '#ops/records/get.ts';
import { recordOfDocument } from '#ops/store/read.ts';
import type { Context } from '#cli/core/context.ts';
import { printStoreEvent } from '#cli/output/wait.ts';

/**
 * Calls `use` with tunnels to the destination, while a watch keeps its instances up to date. When either ends, the
 * other is aborted. Throws `api_denied` if the user has no access, or loses it meanwhile.
 */
export async function withTunnels(
  context: Context,
  destination: TunnelDestination,
  use: (tunnels: Tunnels<WebSocket>, signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const selection = { kind: 'instance', ids: [destination.service] };
  const instances = new Map<string, ServiceInstance>();
  const updateInstance = ({ key, record, valid }: Partial<Omit<ListedRecord, 'kind'>> & { key: string }): void => {
    if (valid && record) instances.set(key, recordOfDocument('instance', record));
    else instances.delete(key);
  };
  for (const record of await context.ops.listRecords(selection)) updateInstance(record);
  const stop = new AbortController();
  const signal = AbortSignal.any([context.signal, stop.signal]);
  const ended = await Promise.allSettled(
    [
      withAgents(context, (agents) =>
        use(new Tunnels({ agents, destination, instances: () => [...instances.values()] }), signal),
      ),
      follow(context.ops.watchRecords(selection, { signal }), (event) =>
        event.type === 'store' ? printStoreEvent(context, event) : updateInstance(event),
      ),
    ].map((part) => part.finally(() => stop.abort())),
  );
  for (const result of ended) if (result.status === 'rejected') throw result.reason;
}
