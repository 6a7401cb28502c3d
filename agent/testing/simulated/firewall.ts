// A simulated firewall: the tables of all agents on a machine, and its local networks.
import type { Firewall } from '#platform/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Life } from './gate.ts';
import type { SimulatedMachine } from './machine.ts';
import type { FirewallView, SidecarFailure } from '#plan/core/node/network-view.ts';
import { tableScript } from '#plan/network/nftables/table.ts';

export class SimulatedFirewall {
  /** Why agents may not use it. */
  refusal: string | undefined;
  /** Another network of the machine that uses virtual addresses. */
  conflict: string | undefined;
  /** Undefined: Docker has no chain for the rules of others. */
  forwarding: 'closed' | 'open' | undefined;
  isDockerFlushed = false;
  /** Returns a failure if another firewall keeps a container from its sidecar. */
  sidecarFailureOf: (pid: number) => SidecarFailure | undefined = () => undefined;
  /** Text of each table, by name. */
  readonly tables = new Map<string, string>();
  readonly local = new Set<string>();
  hosts = '127.0.0.1 localhost\n';
  /** Files by path: the machine's own, and those of the agents. */
  readonly resolvConf = new Map([['/etc/resolv.conf', 'search corp.example\nnameserver 10.0.0.2\n']]);
  readonly #host: SimulatedMachine;
  readonly #locks = new Map<number, Life>();
  readonly #subscribers = new Set<{ life: Life; table: string; tell: () => void }>();

  constructor(host: SimulatedMachine) {
    this.#host = host;
  }

  /** Deletes all tables, like a restart of the nftables service. */
  flush(): void {
    const names = [...this.tables.keys()];
    this.tables.clear();
    names.forEach((name) => this.#removed(name));
  }

  #removed(name: string): void {
    for (const { life, table, tell } of this.#subscribers) if (life.alive && table === name) tell();
  }

  port(life: Life, table: string): Firewall {
    const pass = <T>(call: string, effect: () => T): Promise<T> =>
      this.#host.gate.pass(life, `filter.${call}`, 'filter_failed', () => {
        if (this.refusal !== undefined) throw new PhotonError('filter_failed', this.refusal);
        return effect();
      });
    let written: FirewallView['written'];
    let script: string | undefined;
    return {
      view: (range) =>
        pass('view', () => {
          const text = this.tables.get(table);
          return {
            table: text === undefined ? 'absent' : text === script ? 'current' : 'changed',
            ...(written && { written }),
            isLocal: this.local.has(range),
            ...(this.forwarding && { forwarding: this.forwarding }),
            ...(this.isDockerFlushed && { isDockerFlushed: true }),
            ...(this.conflict !== undefined && { conflict: this.conflict }),
          };
        }),
      write: (rules, range) =>
        pass('write', () => {
          this.tables.set(table, (script = tableScript(table, rules)));
          if (range !== undefined) this.local.add(range);
          written = { rules, ...(range !== undefined && { range }) };
        }),
      remove: (range) =>
        pass('remove', () => {
          if (this.tables.delete(table)) this.#removed(table);
          if (this.tables.size === 0) this.local.delete(range);
        }),
      subscribe: (onRemoval) => {
        const subscriber = { life, table, tell: onRemoval };
        this.#subscribers.add(subscriber);
        return { cancel: () => void this.#subscribers.delete(subscriber) };
      },
      restoreDockerChains: () => pass('restoreDockerChains', () => void (this.isDockerFlushed = false)),
      allowLocalCalls: () => pass('allowLocalCalls', () => void (this.forwarding = 'open')),
      probeLocalCall: () => pass('probeLocalCall', () => this.forwarding === 'open'),
      probeSidecar: (pid) => Promise.resolve(this.sidecarFailureOf(pid)),
      localConnections: () => Promise.resolve([]),
      notedCalls: () => Promise.resolve({ passed: [], refused: [] }),
      resetConnections: () => Promise.resolve(),
      ensureCgroups: (names) => Promise.resolve(new Map(names.map((name) => [name, { path: name, id: '1' }]))),
      isFree: (port, address = '0.0.0.0') => Promise.resolve(!this.#host.holderOf(address, port)),
      lockPort: (port) => {
        if (this.#locks.get(port)?.alive) return Promise.resolve(undefined);
        this.#locks.set(port, life);
        return Promise.resolve({ cancel: () => void this.#locks.delete(port) });
      },
      readHosts: () => Promise.resolve(this.hosts),
      writeHosts: (text) => pass('writeHosts', () => void (this.hosts = text)),
      readResolvConf: (path) => Promise.resolve(this.resolvConf.get(path)),
      writeResolvConf: (path, text) => pass('writeResolvConf', () => void this.resolvConf.set(path, text)),
    };
  }
}
