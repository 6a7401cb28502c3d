// The contexts of commands: the operations and the output, and for commands with direct access also the store.
// Guarantees: if the store does not respond within the timeout, a call fails with an error that names the endpoints.
import type { WebSocket } from 'ws';
import { commandLine } from '#model/core/advice.ts';
import type { Clock, Random, Store } from '#platform/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { AgentsContext, ChannelsContext } from '#ops/core/agents.ts';
import type { DnsContext } from '#ops/ingress/dns.ts';
import type { KeysContext } from '#ops/secrets/master-key.ts';
import type { FormatExceptions } from '#store/format-guard.ts';
import type { StoreOptions } from '#store/options.ts';
import type { Operations } from './operations.ts';
import type { Terminal } from '#platform/terminal.ts';
import type { InstallContext } from '#install/context.ts';

export type OutputFormat = 'table' | 'wide' | 'json' | 'yaml';

/** For commands that work on the whole store instead of one cluster. */
export interface StoreContext {
  store: Store;
  endpoints: readonly string[];
  /** Endpoints and credentials of the store. */
  connection: StoreOptions;
  output: OutputFormat;
  terminal: Terminal;
  clock: Clock;
}

/** For commands that work through the API too; there, `endpoints` is empty. */
export interface Context extends Omit<StoreContext, 'store' | 'connection'>, ChannelsContext<WebSocket> {
  ops: Operations;
  clusterId: string;
  random: Random;
}

/** For commands that need the store itself. */
export interface DirectContext extends InstallContext, StoreContext, AgentsContext<WebSocket>, KeysContext, DnsContext {
  ops: Operations;
  over(connection: StoreOptions, exceptions?: FormatExceptions): DirectContext;
}

/** Wraps a store so that each call but a watch fails after `timeoutMs`. Its errors name the endpoints, with advice. */
export function limitStore(store: Store, endpoints: readonly string[], timeoutMs: number, clock: Clock): Store {
  const where = endpoints.join(', ');
  const hint =
    endpoints.length > 1
      ? `Most of its members must run. To see which ones do: ${commandLine('listControlPlane')}`
      : 'Check that the store runs and that --endpoints names it';
  const timeoutError = (): PhotonError =>
    new PhotonError('store_timeout', `the store did not respond within ${timeoutMs / 1000} s`, { where, next: hint });
  const withTimeout = async <T>(call: Promise<T>): Promise<T> => {
    const { promise, reject } = Promise.withResolvers<never>();
    const timer = clock.after(timeoutMs, () => reject(timeoutError()));
    try {
      return await Promise.race([call, promise]);
    } catch (thrown) {
      if (thrown instanceof PhotonError && thrown.code.startsWith('store_') && !thrown.where?.includes(where)) {
        const { code, expected, message, next = hint } = thrown;
        throw new PhotonError(code, message, { where, expected, next, cause: thrown });
      }
      throw thrown;
    } finally {
      timer.cancel();
    }
  };
  return {
    get: (key) => withTimeout(store.get(key)),
    list: (prefix, options) => withTimeout(store.list(prefix, options)),
    transact: (guards, operations) => withTimeout(store.transact(guards, operations)),
    watch: (prefix, fromRevision, handlers) => store.watch(prefix, fromRevision, handlers),
    leaseGrant: (ttlS) => withTimeout(store.leaseGrant(ttlS)),
    leaseKeepAlive: (lease) => withTimeout(store.leaseKeepAlive(lease)),
    leaseTimeToLive: (lease) => withTimeout(store.leaseTimeToLive(lease)),
    leaseRevoke: (lease) => withTimeout(store.leaseRevoke(lease)),
    compact: (revision) => withTimeout(store.compact(revision)),
    close: () => store.close(),
  };
}
