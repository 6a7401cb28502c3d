// Decides what a name means: a service of this cluster, nothing, or a name for the resolvers of the machine.
import type { Answer } from 'dns-packet';
import { calledName } from '#model/core/address.ts';
import { trialHost } from '#model/network/trial.ts';
import type { Target } from '#mesh-agent/discovery/discovery.ts';
import { partOfHost, serviceOfHost } from './host-names.ts';
import { type AddressTable, noStack, type StackNames } from './address-table.ts';
import type { ComposeName } from './compose-names.ts';
import { answerTo, parseQuery, type Query, rcodes } from './dns-message.ts';

/** Programs ask again after this time, so that a moved name is found soon. */
const ttlS = 5;
/** How long a missing name may be remembered: it may be created now. */
const missingTtlS = 1;

type Known = Pick<AddressTable, 'clusterId' | 'isKnown' | 'addressOf'>;

export interface Local {
  /** For the metrics. */
  result: 'service' | 'absent' | 'unknown';
  answer: Buffer;
}

/** The container that asks. */
export interface Asker {
  service: string;
  address: string;
}

/**
 * Answers a name of the cluster; undefined for others. `own`: names of the caller's stack; undefined if they are not
 * loaded yet.
 */
export function answerLocally(
  query: Query,
  table: Known,
  own: StackNames | undefined,
  asker?: Asker,
): Local | undefined {
  const isMesh = /\.mesh\.?$/i.test(query.name);
  const scope = { clusterId: table.clusterId, own: own ?? noStack };
  const part = partOfHost(query.name, scope.own);
  // A subset may have the name of the cluster.
  const service =
    part !== undefined && table.addressOf(part) !== undefined ? part : (serviceOfHost(query.name, scope) ?? part);
  if (service === undefined && !isMesh) return undefined;
  // As with Docker, a container of a stack can listen at its own name, and reach itself there before it is ready.
  if (asker && service === asker.service && own && own !== noStack && !isMesh)
    return { result: 'service', answer: found(query, asker.address) };
  const address = service === undefined || !own ? undefined : table.addressOf(service);
  if (address !== undefined) return { result: 'service', answer: found(query, address) };
  if (service !== undefined && !(own && table.isKnown))
    return { result: 'unknown', answer: answerTo(query, rcodes.failed) };
  return isMesh
    ? { result: 'absent', answer: answerTo(query, rcodes.noSuchName, { authorities: [missing('mesh')] }) }
    : undefined;
}

/**
 * Answers a name of Docker Compose; undefined if no container has it. `target`: the service, for the name of a replica.
 * That of the only replica leads to the virtual address, which all machines reach, and which survives an update.
 */
export function answerComposeName(
  query: Query,
  { service, slot }: ComposeName,
  { asker, table, target }: { table: Known; asker: Asker | undefined; target: Target | undefined },
): Local | undefined {
  const serviceAddress = asker?.service === service ? asker.address : table.addressOf(service);
  const answer = (address: string | undefined): Local | undefined =>
    address === undefined ? undefined : { result: 'service', answer: found(query, address) };
  if (slot === undefined) return answer(serviceAddress);
  const slotAddress = table.addressOf(calledName({ service, part: String(slot) }));
  if (slotAddress !== undefined) return answer(slotAddress);
  if (!target?.known) return { result: 'unknown', answer: answerTo(query, rcodes.failed) };
  const { containers } = target;
  const isOnly = slot === 0 && containers.size === (containers.has(0) ? 1 : 0);
  return answer(isOnly ? serviceAddress : containers.get(slot));
}

/**
 * Returns the answer to the query of `doctor`, whose container belongs to no service; undefined for any other packet.
 */
export function answerTrial(packet: Buffer, dnsAddress: string): Buffer | undefined {
  const query = parseQuery(packet);
  return typeof query === 'object' && query.name === trialHost ? found(query, dnsAddress) : undefined;
}

function found(query: Query, address: string): Buffer {
  if (query.type !== 'A' && query.type !== 'ANY')
    return answerTo(query, rcodes.noError, { authorities: [missing(query.name)] });
  return answerTo(query, rcodes.noError, { answers: [{ type: 'A', name: query.name, ttl: ttlS, data: address }] });
}

/** Says how long the absence may be cached (RFC 2308). */
function missing(zone: string): Answer {
  const times = { serial: 1, refresh: missingTtlS, retry: missingTtlS, expire: missingTtlS, minimum: missingTtlS };
  return { type: 'SOA', name: zone, ttl: missingTtlS, data: { mname: 'mesh', rname: 'mesh', ...times } };
}
