// Answers multicast DNS in this process, on a machine without Avahi.
// Guarantees: reads only the packets that `packetGuard` admits, and announces no name but the requested one.
import type { RemoteInfo } from 'node:dgram';
import { getResponder } from '@homebridge/ciao';
import { sha256Hex } from '#model/core/digest.ts';
import { installPorts } from '#model/install/installation.ts';
import type { Lan } from '#plan/ingress/node/local-names-interface.ts';
import { packetGuard } from './packet-guard.ts';
import type { Announcement, Responder } from '#agent/core/local-network.ts';

/** A private part of ciao. */
interface Server {
  handleMessage: (name: string, packet: Buffer, sender: RemoteInfo, family: string) => void;
  bindInterface: (name: string, family: string) => Promise<void>;
  getBoundInterfaceNames(): Iterable<string>;
}

const maxLabelLength = 63;

/** Opens an mDNS responder on one interface with the library ciao. A guard filters the packets that it receives. */
export function openCiao({ address, name, subnet }: Lan): Responder {
  const responder = getResponder({ interface: name, disableIpv6: true });
  const { server } = responder as unknown as { server: Server };
  const handle = server.handleMessage.bind(server);
  const bind = server.bindInterface.bind(server);
  const guard = packetGuard(subnet);
  server.handleMessage = (at, packet, sender, family) =>
    guard(packet, sender, () => handle(at, packet, sender, family));
  // Its second socket, for loopback, would receive and drop the queries to the node's address.
  server.bindInterface = (device, family) => (device === name ? bind(device, family) : Promise.resolve());
  const answer = responder.handleQuery.bind(responder);
  responder.handleQuery = (query, sender) => {
    try {
      answer(query, sender);
    } catch {
      // ciao would print each query that it cannot answer, with the sender's text, into the agent's log.
    }
  };
  const announce = (host: string): Announcement => {
    const service = responder.createService({
      name: host.length > maxLabelLength ? sha256Hex(host).slice(0, 16) : host,
      hostname: host,
      type: 'http',
      port: installPorts.routes,
      restrictedAddresses: [address],
      disabledIpv6: true,
    });
    let state: 'pending' | 'announced' | 'conflict' = 'pending';
    let failure: Error | undefined;
    const fail = (thrown: Error): void => void (failure = thrown);
    // After a conflict, ciao would continue under another name.
    service.on('hostname-change', () => {
      state = 'conflict';
      service.destroy().catch(fail);
    });
    service.advertise().then(() => {
      if (state === 'pending') state = 'announced';
      if (![...server.getBoundInterfaceNames()].includes(name))
        fail(new Error(`could not listen at UDP port 5353 of ${name}`));
    }, fail);
    return {
      state: () => (failure ? Promise.reject(failure) : Promise.resolve(state)),
      withdraw: () => service.destroy(),
    };
  };
  return {
    announce: (host) => Promise.resolve(announce(host)),
    close: () => responder.shutdown().catch(() => undefined),
  };
}
