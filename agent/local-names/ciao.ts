// Answers multicast DNS in this process, on a machine without Avahi.
// Guarantees: reads only packets from the subnet of the local network, and announces no name but the requested one.
import type { RemoteInfo } from 'node:dgram';
import { getResponder } from '@homebridge/ciao';
import { sha256Hex } from '#model/digest.ts';
import { installPorts } from '#model/installation.ts';
import { isInSubnet, type Lan } from '#plan/node/lan.ts';
import type { Announcement, Responder } from './responder.ts';

/** A private part of ciao. */
interface Server {
  handleMessage: (name: string, packet: Buffer, sender: RemoteInfo, family: string) => void;
  getBoundInterfaceNames(): Iterable<string>;
}

const longestLabel = 63;

export function openCiao({ address, name, subnet }: Lan): Responder {
  const responder = getResponder({ interface: name, disableIpv6: true });
  const { server } = responder as unknown as { server: Server };
  // Its sockets listen at all addresses, so it would answer containers and the internet.
  const handle = server.handleMessage.bind(server);
  server.handleMessage = (...args) => {
    if (isInSubnet(args[2].address, subnet)) handle(...args);
  };
  const announce = (host: string): Announcement => {
    const service = responder.createService({
      name: host.length > longestLabel ? sha256Hex(host).slice(0, 16) : host.replaceAll('.', '-'),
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
      if (![...server.getBoundInterfaceNames()].includes(name)) fail(new Error(`could not listen at UDP port 5353 of ${name}`));
    }, fail);
    return { state: () => (failure ? Promise.reject(failure) : Promise.resolve(state)), withdraw: () => service.destroy() };
  };
  return { announce: (host) => Promise.resolve(announce(host)), close: () => responder.shutdown().catch(() => undefined) };
}
