// Deletes a node and all keys that it has written, revokes its certificates, and revokes tokens and approvals for its
// id.
import { type Advice, advise, commandFor, commandName, warningFields, type WithActions } from '#model/core/advice.ts';
import { intentOf, nodeStateOf } from '#model/nodes/defaults.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { JoinToken } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import type { Revocation } from '#model/access/revocation.ts';
import { tokenState } from '#plan/nodes/join-admission.ts';
import { nodeDeleted, revocationsOf } from '#plan/certificates/revocation.ts';
import type { Write } from '#store/commit.ts';
import { deleteNodeKeys } from '#store/node-keys.ts';
import { commitAudited, type OwnAct, retryOnConflict } from '#ops/store/audited-commit.ts';
import { type AgentsContext, withAgents } from '#ops/core/agents.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readVolumes } from '#ops/volumes/read.ts';
import { type Found, listKind, readEntries, readExisting, readOne, readRecords } from '#ops/store/read.ts';
import { revocationWrites } from '#ops/certificates/revocation-records.ts';
import { refuseNodeInUse, refuseStoreMember } from '#ops/write/node-in-use.ts';
import { hostsOfController } from '#model/nodes/controller-hosts.ts';
import { type DrainStarted, startDrain } from './intent.ts';
import { idOf } from '#ops/store/kinds.ts';
import type { WaitEvent, WaitResult } from '#ops/store/wait-rows.ts';
import { modRevisionOf, recordsIn, keyAndRevisionOf, recordIn } from '#plan/core/entries.ts';
import { followActivity } from '#ops/activities/follow.ts';

/** Writes in one transaction; leaves room for their audit records. */
const maxAtOnce = 100;

/** The result of deleting a node. */
export interface NodeDeleted extends WithActions {
  kind: 'node';
  id: string;
  action: 'deleted';
  /** The number of revoked certificates. */
  revoked: number;
  /** For `waitEnforced`; absent if the node had neither a certificate nor a place in the WireGuard mesh. */
  revocation?: Revocation;
  warnings?: string[];
}

/**
 * Deletes a node. Throws `invalid_argument`, `not_found`, and `unsupported` if its machine has one of several members
 * of the store. Without `force`, it refuses a node that has instances, data or the only controller, or whose agent runs
 * while it is not draining.
 * @role operator, changes
 */
export async function deleteNode(
  context: OpContext,
  { node, force }: { node: string; force?: boolean },
): Promise<NodeDeleted> {
  const id = idOf('node', node);
  await refuseStoreMember(context, await readExisting(context, 'node', [id]));
  return retryOnConflict(() => deleteOnce(context, id, { force: force === true, action: 'node_deleted' }));
}

export type LeaveEvent = ({ type: 'draining' } & DrainStarted) | WaitEvent;

/** Without the outcome `done`, the node still exists and still drains. */
export type NodeLeft =
  (NodeDeleted & { outcome: 'done' }) | (WaitResult & { outcome: Exclude<WaitResult['outcome'], 'done'> });

/**
 * Drains a node, waits until it is empty, and deletes it. Throws as `drainNode` and `deleteNode`.
 * @role operator, changes
 */
export async function* leaveNode(
  context: AgentsContext,
  input: { node: string; timeoutMs: number },
): AsyncGenerator<LeaveEvent, NodeLeft> {
  const node = idOf('node', input.node);
  const found = await readExisting(context, 'node', [node]);
  await refuseStoreMember(context, found);
  if ((await controllersOn(context, found)) === 'all') throw onlyController(node);
  const started = await startDrain(context, input);
  yield { type: 'draining', ...started };
  const drain = { kind: 'drain', name: idOf('node', input.node), timeoutMs: input.timeoutMs } as const;
  const { activity: _activity, outcome, ...rest } = yield* followActivity(context, drain);
  if (outcome !== 'done') return { outcome, ...rest };
  // The agent responds only until its certificate is revoked.
  const dataWarnings = await warnOfData(context, node);
  const deleted = await retryOnConflict(() => deleteOnce(context, started.id, { force: false, action: 'node_left' }));
  const warnings = [...dataWarnings, ...(deleted.warnings ?? [])];
  return { ...deleted, ...(warnings.length > 0 && warningFields(warnings)), outcome };
}

/** Returns a warning that names the volumes on a drained node, or says that they are unknown. */
async function warnOfData(context: AgentsContext, node: string): Promise<string[]> {
  const unknown = (why: string): string[] => [`could not list the volumes that stay on its machine: ${why}`];
  try {
    const { problems, rows } = await withAgents(context, (agents) => readVolumes(context, agents));
    const problem = problems.get(node);
    if (problem !== undefined) return unknown(problem);
    const names = rows.flatMap(({ mark, node_id: id, volume }) =>
      id === node ? `${volume} (${mark ?? 'unused'})` : [],
    );
    return names.length === 0
      ? []
      : [`no service uses this data any more, and it stays on its machine: ${names.join(', ')}`];
  } catch (thrown) {
    if (!(thrown instanceof PhotonError)) throw thrown;
    return unknown(thrown.message);
  }
}

/**
 * Makes one attempt to delete a node with all keys that it wrote, and to revoke its certificates, join tokens and
 * approvals. Without `force`, it refuses a node that is in use. `action` is the name for the audit log.
 */
async function deleteOnce(
  context: OpContext,
  node: string,
  { force, action }: { force: boolean; action: string },
): Promise<NodeDeleted> {
  const { clusterId, store } = context;
  const found = await readExisting(context, 'node', [node]);
  const livenessKey = keyOf(clusterId, 'liveness', node);
  const alive = (await store.get(livenessKey)).kv !== undefined;
  const controllers = await controllersOn(context, found);
  if (!force) {
    if (controllers === 'all') throw onlyController(node);
    await refuseNodeInUse(context, node, found);
    if (alive) refuseUnlessDraining(node, found);
  }
  const [{ revocations, records: certificateDeletions }, admissions] = await Promise.all([
    planCertificateRemoval(context, node),
    planAdmissionRemoval(context, node),
  ]);
  // A machine with a controller stays in the WireGuard mesh, so its peer is not revoked.
  const wireguardPeers = controllers === 'none' ? await readEntries(context, 'peer') : [];
  const ownPeers = wireguardPeers.filter(({ record }) => record.type === 'node' && record.name === node);
  const keysToEnforce = [...revocations, ...ownPeers].map(({ key }) => key);
  const subject = `node/${node}`;
  const auditEntries: OwnAct[] = [...admissions.acts, { action, subject }];
  if (revocations.length > 0)
    auditEntries.unshift({ action: 'certificate_revoked', subject, reason: action, count: revocations.length });
  // A write without a value is a deletion.
  const writes = [
    ...admissions.writes,
    ...revocations,
    ...certificateDeletions,
    { key: keyOf(clusterId, 'node', node), expect: modRevisionOf(found) },
  ];
  // Deletes the node's record last, so that the operator can repeat the command after a failure.
  while (writes.length > maxAtOnce)
    await commitAudited(
      context,
      { writes: writes.splice(0, maxAtOnce) },
      auditEntries.splice(0, auditEntries.length - 1),
    );
  // The guard (`modRevision: 0` means absent) fails the deletion if a stopped agent has started meanwhile.
  await commitAudited(
    context,
    { writes, guards: alive || force ? [] : [{ key: livenessKey, modRevision: 0 }] },
    auditEntries,
  );
  // In a secured store, the controller deletes what the node writes until its permissions end.
  await deleteNodeKeys(store, clusterId, node, [{ key: keyOf(clusterId, 'node', node), modRevision: 0 }]);
  const closedAdmissions = admissions.acts.map((act) => act.subject);
  const warnings = warningsAfter(node, closedAdmissions, alive);
  if (controllers !== 'none')
    warnings.push(
      'its machine still runs a controller, and perhaps the store. Before you uninstall it, read docs/guides/add-machines.md#remove-or-replace-a-machine',
    );
  return {
    kind: 'node',
    id: node,
    action: 'deleted',
    revoked: revocations.length,
    ...(keysToEnforce.length > 0 && { revocation: { keys: keysToEnforce } }),
    ...(warnings.length > 0 && warningFields(warnings)),
  };
}

/** Returns the writes that revoke a node's open join tokens and delete its approvals, with their audit entries. */
async function planAdmissionRemoval(context: OpContext, node: string): Promise<{ writes: Write[]; acts: OwnAct[] }> {
  const { clock } = context;
  const [tokens, machines] = await Promise.all([
    readEntries(context, 'join-token'),
    readEntries(context, 'waiting-machine'),
  ]);
  const open = tokens.filter(({ record }) => record.node_id === node && tokenState(record, clock.now()) === 'open');
  // A machine that asks again needs a new approval.
  const approved = machines.filter(({ record }) => record.node_id === node && record.decision === 'approved');
  return {
    writes: [
      ...open.map(({ key, modRevision, record }) => {
        const revoked: JoinToken = { ...record, revoked_at: timestamp(clock.now()) };
        return { key, value: encodeRecord(revoked), expect: modRevision };
      }),
      ...approved.map(({ key, modRevision }) => ({ key, expect: modRevision })),
    ],
    acts: [
      ...open.map(({ record }) => ({
        action: 'token_revoked',
        subject: `token/${record.token_id}`,
        reason: nodeDeleted,
      })),
      ...approved
        .filter(({ record }) => (record.used ?? []).length === 0)
        .map(({ record }) => ({
          action: 'machine_rejected',
          subject: `machine/${record.machine_id}`,
          reason: nodeDeleted,
        })),
    ],
  };
}

/** Returns the writes that revoke all certificates of a node and its services, and those that delete their records. */
async function planCertificateRemoval(
  context: OpContext,
  node: string,
): Promise<{ revocations: Write[]; records: Write[] }> {
  const { clock, operator } = context;
  const [binding, all] = await Promise.all([
    readOne(context, 'node-certificate', [node]),
    listKind(context, 'issued-certificate'),
  ]);
  const issued = all.filter((entry) => (entry.ok ? entry.ids : entry.invalid.ids)['node_id'] === node);
  const nodeCertificates = binding ? [binding] : [];
  const revocation = { reason: nodeDeleted, by: operator, atMs: clock.now() };
  const revoked = [
    // The node's own key gets no new certificate. Services can get new ones, because another machine may join under
    // this id.
    ...revocationsOf({ nodes: recordsIn(nodeCertificates), issued: [] }, { ...revocation, reissue: false }),
    ...revocationsOf({ nodes: [], issued: recordsIn(issued) }, { ...revocation, reissue: true }),
  ];
  return {
    revocations: await revocationWrites(context, revoked),
    records: [...issued, ...nodeCertificates].map((entry) => ({
      key: keyAndRevisionOf(entry).key,
      expect: modRevisionOf(entry),
    })),
  };
}

/** Returns whether none, some or all of the running controllers are on the machine of a node. */
async function controllersOn(context: OpContext, found: Found<'node'>): Promise<'none' | 'some' | 'all'> {
  const ip = recordIn(found)?.ip;
  const running = await readRecords(context, 'controller');
  const here = running.filter((controller) => hostsOfController(controller).some((host) => host === ip));
  if (here.length === 0) return 'none';
  return here.length < running.length ? 'some' : 'all';
}

function onlyController(node: string): PhotonError {
  return new PhotonError(
    'unsupported',
    'its machine has the only running controller, so the cluster cannot work without it',
    {
      where: `node/${node}`,
      next: advise`First add other machines with ${commandName('addControlPlane')}, and remove this one from the control plane. To keep the machine only for its controller, drain it, then run: ${commandFor('deleteNode', { node, force: true })}`,
    },
  );
}

function refuseUnlessDraining(node: string, found: Found<'node'>): void {
  const record = recordIn(found);
  if (record && (intentOf(record) === 'draining' || nodeStateOf(record) === 'draining')) return;
  throw new PhotonError('unsupported', 'its agent is running, and can get new instances at any time', {
    where: `node/${node}`,
    next: advise`Drain and delete it: ${commandFor('leaveNode', { node })}; or use --force`,
  });
}

/** Returns the warnings after a deletion. `closed`: the tokens and approvals for this id that were revoked. */
function warningsAfter(node: string, closed: readonly string[], alive: boolean): (string | Advice)[] {
  const warnings: (string | Advice)[] = [];
  if (closed.length > 0) warnings.push(`no machine can join as node/${node} any more with ${closed.join(', ')}`);
  if (alive)
    warnings.push(
      advise`its agent is still running, but changes nothing any more. To join again, it needs a new token. To stop it, run on its machine: sudo ${commandFor('uninstall')}`,
    );
  return warnings;
}
