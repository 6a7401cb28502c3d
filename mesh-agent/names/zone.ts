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
 * Answers a query for a name of the cluster with the service's virtual address. Returns undefined if the name is for
 * the machine's resolvers. An unknown name under `.mesh` gets NXDOMAIN, and a possible service gets SERVFAIL while the
 * addresses are not loaded. `stackNames`: the short names of the caller's stack, `noStack` if it has no stack, or
 * undefined if they are not loaded yet.
 */
export function answerLocally(
  query: Query,
  table: Known,
  stackNames: StackNames | undefined,
  asker?: Asker,
): Local | undefined {
  const isMesh = /\.mesh\.?$/i.test(query.name);
  const scope = { clusterId: table.clusterId, own: stackNames ?? noStack };
  // `db.NAME.mesh` can mean a subset or slot of `db`, or `db` in the cluster NAME. An existing subset or slot wins.
  const part = partOfHost(query.name, scope.own);
  const partExists = part !== undefined && table.addressOf(part) !== undefined;
  const service = partExists ? part : (serviceOfHost(query.name, scope) ?? part);
  if (service === undefined && !isMesh) return undefined;

  // As with Docker, a container of a stack can listen at its own name, and reach itself there before it is ready.
  const isInStack = stackNames !== undefined && stackNames !== noStack;
  if (asker && service === asker.service && isInStack && !isMesh)
    return { result: 'service', answer: addressAnswer(query, asker.address) };

  const address = service === undefined || !stackNames ? undefined : table.addressOf(service);
  if (address !== undefined) return { result: 'service', answer: addressAnswer(query, address) };
  if (service !== undefined && !(stackNames && table.isKnown))
    return { result: 'unknown', answer: answerTo(query, rcodes.failed) };
  return isMesh
    ? { result: 'absent', answer: answerTo(query, rcodes.noSuchName, { authorities: [negativeCacheRecord('mesh')] }) }
    : undefined;
}

/**
 * Answers a name of Docker Compose; undefined if no container has it. A container that asks for its own service gets
 * its own address. The name of a replica leads to its slot's virtual address if there is one, and else to its
 * container, which `target` lists. That of the only replica leads to the service instead, whose virtual address all
 * machines reach, and which survives an update.
 */
export function answerComposeName(
  query: Query,
  { service, slot }: ComposeName,
  { asker, table, target }: { table: Known; asker: Asker | undefined; target: Target | undefined },
): Local | undefined {
  const serviceAddress = asker?.service === service ? asker.address : table.addressOf(service);
  const answer = (address: string | undefined): Local | undefined =>
    address === undefined ? undefined : { result: 'service', answer: addressAnswer(query, address) };
  if (slot === undefined) return answer(serviceAddress);
  const slotAddress = table.addressOf(calledName({ service, part: String(slot) }));
  if (slotAddress !== undefined) return answer(slotAddress);
  if (!target?.known) return { result: 'unknown', answer: answerTo(query, rcodes.failed) };
  const { containers } = target;
  const isOnlyReplica = slot === 0 && containers.size === (containers.has(0) ? 1 : 0);
  return answer(isOnlyReplica ? serviceAddress : containers.get(slot));
}

/**
 * Returns the answer to the query of `doctor`, whose container belongs to no service; undefined for any other packet.
 */
export function answerTrial(packet: Buffer, dnsAddress: string): Buffer | undefined {
  const query = parseQuery(packet);
  return typeof query === 'object' && query.name === trialHost ? addressAnswer(query, dnsAddress) : undefined;
}

/**
 * Returns the response for a name that has this IPv4 address. A query of another type, such as AAAA, gets no records.
 */
function addressAnswer(query: Query, address: string): Buffer {
  if (query.type !== 'A' && query.type !== 'ANY')
    return answerTo(query, rcodes.noError, { authorities: [negativeCacheRecord(query.name)] });
  return answerTo(query, rcodes.noError, { answers: [{ type: 'A', name: query.name, ttl: ttlS, data: address }] });
}

/** Returns the SOA record that says how long a missing name or record may be cached (RFC 2308). */
function negativeCacheRecord(zone: string): Answer {
  const times = { serial: 1, refresh: missingTtlS, retry: missingTtlS, expire: missingTtlS, minimum: missingTtlS };
  return { type: 'SOA', name: zone, ttl: missingTtlS, data: { mname: 'mesh', rname: 'mesh', ...times } };
}
