// Reads the records that doctor needs. Reads each kind separately, because nodes and operators have different permissions.
import { listensAt } from '#platform/system/procfs.ts';
import { isLoopback } from '#model/address.ts';
import { PhotonError } from '#model/errors.ts';
import type { Kind, RecordByKind } from '#model/kinds.ts';
import type { StoreAccessFacts, StoreFacts } from '#plan/doctor/facts.ts';
import { isKnown, type Known } from '#plan/doctor/finding.ts';
import { adviceOn } from '#model/reasons/advice.ts';
import { editCommand } from '#model/reasons/commands.ts';
import type { StoreAccess } from '#store/etcd/access.ts';
import type { Context } from '#cli/context.ts';
import { idsOfFound, listKind, readOne } from '#ops/records/read.ts';
import { known } from './collect.ts';
import { processesGiven } from './machine.ts';

/** `nodeId`: the id of this machine's node. */
export async function gatherStore(context: Context, nodeId: string | undefined): Promise<StoreFacts> {
  const broken: string[] = [];
  const access = known(() => accessTo(context));
  const people = known(() => withAccess(context, (one) => one.people(context.operator)));
  const all = <K extends Kind>(kind: K, ...ids: string[]): Promise<Known<RecordByKind[K][]>> =>
    known(() => recordsOf(context, kind, ids, broken));
  const [meta, authorities, revoked, nodes, controllers, alive, issued, nodeCertificates, everywhere] = await Promise.all([
    known(() => recordOf(context, 'cluster')),
    known(() => recordOf(context, 'ca')),
    all('revoked-certificate'),
    all('node'),
    all('controller'),
    known(async () => new Set((await listKind(context, 'liveness')).flatMap((found) => idsOfFound(found)))),
    all('issued-certificate'),
    all('node-certificate'),
    all('assignment'),
  ]);
  // A node may read only its own assignments.
  const assignments = isKnown(everywhere) || nodeId === undefined ? everywhere : await all('assignment', nodeId);
  const assigned = isKnown(assignments)
    ? { value: new Set(assignments.value.map(({ node_id: node, service }) => `${node}/${service}`)) }
    : assignments;
  const isOwn = await servesOneUser(context.endpoints);
  const records = { meta, authorities, revoked, nodes, controllers, alive, issued, nodeCertificates, assigned, broken };
  return { ...records, access: await access, people: await people, isOwn };
}

/** Whether the store runs on this machine with --same-user, as the store of `dev` does. With TLS the flag has no effect. */
export async function servesOneUser(endpoints: readonly string[]): Promise<boolean> {
  const stores = await processesGiven('--same-user');
  return endpoints.every((endpoint) => {
    const url = URL.parse(endpoint);
    return (
      url?.protocol === 'http:' && isLoopback(url.hostname) && stores.some(({ pid }) => listensAt(Number(pid), Number(url.port || 80)))
    );
  });
}

/** Facts that the store reports to every client: its members, and whether authentication is on. */
export function accessTo(context: Context): Promise<StoreAccessFacts> {
  return withAccess(context, async (access) => ({ isOn: await access.isOn(), ...(await access.members()) }));
}

async function withAccess<T>({ clusterId, connection }: Context, read: (access: StoreAccess) => Promise<T>): Promise<T> {
  // Loaded on demand, because the etcd client is most of ctl's code.
  const { openStoreAccess } = await import('#store/etcd/access.ts');
  const access = openStoreAccess(clusterId, connection);
  try {
    return await read(access);
  } finally {
    access.close();
  }
}

async function recordsOf<K extends Kind>(context: Context, kind: K, ids: readonly string[], broken: string[]): Promise<RecordByKind[K][]> {
  const found = await listKind(context, kind, ids);
  for (const one of found) if (!one.ok) broken.push(one.invalid.key);
  return found.flatMap((one) => (one.ok ? [one.entry.record as RecordByKind[K]] : []));
}

async function recordOf<K extends Kind>(context: Context, kind: K): Promise<RecordByKind[K] | undefined> {
  const found = await readOne(context, kind, []);
  if (found && !found.ok)
    throw new PhotonError('invalid_record', 'the record is invalid', {
      where: found.invalid.key,
      next: adviceOn('invalid_record', { edit: editCommand(kind) }),
    });
  return found?.entry.record as RecordByKind[K] | undefined;
}
