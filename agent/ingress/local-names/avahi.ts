// Lets the machine's Avahi answer for names. It uses D-Bus, because `avahi-publish` announces on all interfaces.
// Guarantees: the names end with this process. No call waits without a limit.
import { connect } from 'node:net';
import dbus from '@homebridge/dbus-native';
import type { Lan } from '#plan/ingress/node/local-names-interface.ts';
import type { Announcement, Responder } from '#agent/core/local-network.ts';

/** The package declares only some of its functions. */
interface Bus {
  connection: { on(event: 'error', handler: (error: Error) => void): void };
  invoke(message: object, done: (error: { message: string } | null, result: unknown) => void): void;
}

const timeoutMs = 10_000;
// From Avahi's defs.h.
const ipv4 = 0;
const noReverse = 16;
const groupStates = ['pending', 'pending', 'announced', 'conflict'] as const;

/** Returns a responder that announces `.local` names through Avahi's D-Bus interface. */
export function openAvahi({ address }: Lan, interfaceIndex: number): Responder {
  const stream = connect('/run/dbus/system_bus_socket');
  const bus = (dbus as unknown as { createClient(options: object): Bus }).createClient({
    stream,
    authMethods: ['EXTERNAL'],
  });
  let failure: Error | undefined;
  bus.connection.on('error', (error) => (failure = error));
  const call = (path: string, member: string, args: object = {}): Promise<unknown> =>
    new Promise((resolve, reject) => {
      const timer = setTimeout(
        () => reject(new Error(`could not reach Avahi: ${failure?.message ?? 'timed out'}`)),
        timeoutMs,
      ).unref();
      const to = {
        destination: 'org.freedesktop.Avahi',
        interface: `org.freedesktop.Avahi.${path === '/' ? 'Server' : 'EntryGroup'}`,
      };
      // The flag keeps D-Bus from starting an Avahi that the operator has stopped.
      bus.invoke({ ...to, path, member, flags: 2, ...args }, (error, result) => {
        clearTimeout(timer);
        if (error) reject(new Error(`Avahi refused ${member}: ${error.message}`));
        else resolve(result);
      });
    });
  const announce = async (host: string): Promise<Announcement> => {
    // Avahi announces the machine's own name by itself, and refuses it a second time.
    if (String(await call('/', 'GetHostNameFqdn')).toLowerCase() === host)
      return { state: () => Promise.resolve('announced'), withdraw: () => Promise.resolve() };
    const group = String(await call('/', 'EntryGroupNew'));
    const withdraw = async (): Promise<void> => void (await call(group, 'Free'));
    try {
      await call(group, 'AddAddress', { signature: 'iiuss', body: [interfaceIndex, ipv4, noReverse, host, address] });
    } catch (thrown) {
      if (/collision/i.test(String(thrown))) return { state: () => Promise.resolve('conflict'), withdraw };
      throw thrown;
    }
    await call(group, 'Commit');
    const state: Announcement['state'] = async () =>
      groupStates[Number(await call(group, 'GetState'))] ??
      Promise.reject(new Error(`Avahi could not register ${host}`));
    return { state, withdraw };
  };
  return { announce, close: () => Promise.resolve(void stream.destroy()) };
}
