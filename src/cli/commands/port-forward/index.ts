// port-forward SERVICE|INSTANCE [LOCAL[:REMOTE]…]: leads ports of this machine to an app, through the agent of its node.
// Guarantees: listens on loopback only.
import { exitCodes, PhotonError } from '#model/errors.ts';
import { prefixOf } from '#model/keys.ts';
import type { Service } from '#model/generated.ts';
import { openMirror } from '#store/mirror.ts';
import { Agents } from '#cli/agents.ts';
import { reportStaleStore } from '#cli/apply/wait.ts';
import { silentLog } from '#platform/silent-log.ts';
import type { Context } from '#cli/context.ts';
import { parseIds } from '#ops/records/kinds.ts';
import { checkExists, entryOf, findRecords, idsOfFound, listKind, notFound, readOne } from '#ops/records/read.ts';
import { type Destination, Forwarder } from './forwarder.ts';
import { type PortPair, parsePorts } from './ports.ts';

export async function portForward(context: Context, [subject = '', ...ports]: readonly string[]): Promise<number> {
  const pairs: PortPair[] = ports.length === 0 ? [{ local: 0 }] : ports.map(parsePorts);
  const { clock, clusterId, random, signal, store, terminal } = context;
  // Reads once first: an unreachable store fails at once.
  await checkExists(context);
  const destination = await destinationOf(context, subject);
  const own = await ownPort(context, destination.service, pairs);
  const mirror = openMirror(store, [prefixOf(clusterId, 'instance', destination.service)], { clock, random, log: silentLog });
  const stopped = new Promise<false>((resolve) => signal.addEventListener('abort', () => resolve(false), { once: true }));
  const stale = reportStaleStore(context, mirror);
  let agents: Agents | undefined;
  let forwarder: Forwarder | undefined;
  try {
    if (!(await Promise.race([mirror.ready.then(() => true), stopped]))) return exitCodes.done;
    agents = await Agents.open(context);
    forwarder = new Forwarder({ context, agents, mirror, destination });
    const opened = openPorts(forwarder, pairs, own);
    for (const [local, remote] of (await Promise.race([opened, stopped])) || [])
      terminal.out(`localhost:${local} → ${destination.instance ?? destination.service}${remote === undefined ? '' : `:${remote}`}\n`);
    await stopped;
    return exitCodes.done;
  } finally {
    forwarder?.close();
    stale.cancel();
    mirror.close();
    await agents?.close();
  }
}

/** Returns each local port with the port of the app. `own`: the service's. */
async function openPorts(
  forwarder: Forwarder,
  pairs: readonly PortPair[],
  own: number | undefined,
): Promise<[number, number | undefined][]> {
  const opened: [number, number | undefined][] = [];
  for (const { local, remote = own } of pairs) {
    const asked = remote === own ? undefined : remote;
    opened.push([await forwarder.listen(local, asked), remote]);
    await forwarder.check(asked);
  }
  return opened;
}

/** Parses `db`, `service/db`, `db-0-k3f9x2`, `db/db-0-k3f9x2` and `instance/db-0-k3f9x2`. */
async function destinationOf(context: Context, text: string): Promise<Destination> {
  const isPlain = !text.includes('/');
  if (isPlain || text.startsWith('service/')) {
    const ids = parseIds('service', text);
    const [service = ''] = ids;
    if (await readOne(context, 'service', ids)) return { service };
    const instances = isPlain ? await listKind(context, 'instance') : [];
    const found = instances.map(idsOfFound).find((one) => one[1] === text);
    if (found?.[0] === undefined) throw notFound(context, 'service', ids, await listKind(context, 'service'));
    return { service: found[0], instance: text };
  }
  const { found, one } = await findRecords(context, 'instance', parseIds('instance', text));
  const [service = '', instance = ''] = found[0] ? idsOfFound(found[0]) : [];
  if (one) return { service, instance };
  throw new PhotonError('invalid_argument', `${JSON.stringify(text)} names several instances`, { expected: 'SERVICE or INSTANCE' });
}

/**
 * The port that callers of the service reach; undefined if its record is unreadable, or if it has none. Throws if it has none and a pair
 * needs it.
 */
async function ownPort(context: Context, name: string, pairs: readonly PortPair[]): Promise<number | undefined> {
  const found = await readOne(context, 'service', [name]);
  const service = found && (entryOf(found)?.record as Service | undefined);
  const port = service?.ports[service.protocol];
  if (service && port === undefined && pairs.some(({ remote }) => remote === undefined))
    throw new PhotonError('invalid_argument', `the service ${name} has no port`, {
      next: `If its app listens on one, name it: photoncloud-ctl port-forward ${name} :PORT`,
    });
  return port;
}
