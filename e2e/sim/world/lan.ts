// The local network of the simulated machines, with the rule of multicast DNS: a name belongs to its first holder.
import type { Announcement, LocalNetwork, Responder } from '#agent/core/local-network.ts';
import type { Life } from '#agent/testing/simulated/gate.ts';

export class SimulatedLan {
  /** The address of each name. */
  readonly names = new Map<string, string>();
  /** Addresses of the machines whose responder fails. */
  readonly failing = new Set<string>();

  /** For one run of an agent, with which its names end. */
  port(address: string, life: Life): LocalNetwork {
    const held = new Set<string>();
    let hasEnded = false;
    const release = (hosts: Iterable<string>): Promise<void> => {
      for (const host of hosts) if (held.delete(host)) this.names.delete(host);
      return Promise.resolve();
    };
    life.onEnd(() => {
      hasEnded = true;
      void release(held);
    });
    const announce = (host: string): Announcement => {
      if (!hasEnded && !this.names.has(host) && !this.failing.has(address)) {
        held.add(host);
        this.names.set(host, address);
      }
      const state = held.has(host) ? 'announced' : 'conflict';
      return {
        state: () =>
          this.failing.has(address) ? Promise.reject(new Error('the responder has failed')) : Promise.resolve(state),
        withdraw: () => release([host]),
      };
    };
    const responder: Responder = { announce: (host) => Promise.resolve(announce(host)), close: () => release(held) };
    const card = { name: 'eth0', cidrs: [`${address}/16`], isEthernet: true, hasCard: true, hasDefaultRoute: true };
    return {
      interfaces: () => Promise.resolve([card]),
      hasAvahi: () => Promise.resolve(false),
      open: () => Promise.resolve(responder),
    };
  }
}
