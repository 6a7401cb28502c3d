// Lists, approves and rejects machines that ask to join without a token.
import { advise, commandFor } from '#model/core/advice.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { WaitingMachine } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { type JoinRefusal, checkNodeId, nodeIdOf, nodeOfMachine } from '#plan/nodes/join-admission.ts';
import { isMachine, shownMachines } from '#plan/nodes/waiting-machines.ts';
import type { Write } from '#store/commit.ts';
import { commitAudited, retryOnConflict } from '#ops/store/audited-commit.ts';
import { type Changed, readValid, validated } from '#ops/store/change.ts';
import type { OpContext } from '#ops/core/context.ts';
import {
  grantFields,
  type NewNodeOptions,
  readClaimedNode,
  refuseIgnoredOptions,
} from '#ops/certificates/join-target.ts';
import { listKind, printable } from '#ops/store/read.ts';
import { idOf } from '#ops/store/kinds.ts';
import { recordIn } from '#plan/core/entries.ts';

/**
 * Returns the documents of the machines that can still join: undecided ones, and approved ones that have not joined
 * yet. `match`: only machines whose id, host name, address or key begins with it. Those that `shownMachines` chooses
 * come first, so that no crowd hides one.
 * @role viewer
 */
export async function listPendingMachines(
  context: OpContext,
  { match }: { match?: string | undefined },
): Promise<Record<string, unknown>[]> {
  const pending = (await listKind(context, 'waiting-machine')).filter((found) => {
    const machine = recordIn(found);
    const canJoin = machine?.decision !== 'rejected' && (machine?.used ?? []).length === 0;
    return canJoin && (match === undefined || (machine !== undefined && isMachine(machine, match)));
  });
  const { shown: prioritized } = shownMachines(pending.flatMap((found) => recordIn(found) ?? []));
  const ranks = new Map<unknown, number>(prioritized.map((machine, at) => [machine, at]));
  return pending
    .sort((a, b) => (ranks.get(recordIn(a)) ?? ranks.size) - (ranks.get(recordIn(b)) ?? ranks.size))
    .map(printable);
}

/**
 * Approves a machine under the id `node_id`, and creates the node's record if there is none. Throws `invalid_argument`,
 * `not_found`, `invalid_record`, `already_exists` if the machine has joined, `identity_taken`, and `conflict` unless it
 * has the SHA-256 in `key`.
 * @role operator, changes
 */
export async function approveMachine(
  context: OpContext,
  input: NewNodeOptions & { machine: string; key?: string | undefined },
): Promise<Changed & { node_id: string }> {
  const { clock, operator, clusterId } = context;
  const machineId = idOf('waiting-machine', input.machine);
  const requested = input.node === undefined ? undefined : idOf('node', input.node);
  const { roles = [], labels = {}, replace = false } = input;
  return retryOnConflict(async () => {
    const { key, modRevision, record } = await readUndecided(context, machineId);
    if (input.key !== undefined && input.key.replace(/^sha256:/, '') !== record.key_sha256)
      throw new PhotonError('conflict', 'it has another key than the one that you have compared; nothing was written', {
        where: `waiting-machine/${machineId}`,
        next: advise`Compare its present key: ${commandFor('listPendingMachines')}`,
      });
    const nodeId = requested ?? record.node_id ?? nodeIdOf(record.hostname) ?? machineId;
    const nodeKey = keyOf(clusterId, 'node', nodeId);
    const isIdExplicit = requested !== undefined || record.node_id !== undefined || replace;
    const claimed = await readClaimedNode(context, nodeId);
    const refusal = checkNodeId({ nodeId: isIdExplicit ? nodeId : undefined, replace }, nodeId, claimed);
    if (refusal) throw takenIdError(refusal, nodeId, machineId);
    await refuseIgnoredOptions(context, nodeId, input);
    const approved = validated('waiting-machine', {
      ...record,
      decision: 'approved',
      decided_at: timestamp(clock.now()),
      decided_by: operator,
      node_id: nodeId,
      ...grantFields(input),
    });
    const writes: Write[] = [{ key, value: encodeRecord(approved), expect: modRevision }];
    // An existing node record stays unchanged.
    if (!claimed.declared) {
      const node = validated('node', nodeOfMachine(nodeId, record, { roles, labels }, 'pending'));
      writes.push({ key: nodeKey, value: encodeRecord(node), expect: 0 });
    }
    const act = { action: 'machine_approved', subject: `machine/${machineId}`, reason: `as node/${nodeId}` };
    const written = await commitAudited(context, { writes }, [act]);
    return { kind: 'waiting-machine', id: machineId, changed: true, mod_revision: written, node_id: nodeId };
  });
}

/**
 * Rejects a machine. Throws `invalid_argument`, `not_found`, `invalid_record`, and `already_exists` if it has joined.
 * @role operator, changes
 */
export async function rejectMachine(context: OpContext, input: { machine: string }): Promise<Changed> {
  const { clock, operator } = context;
  const machineId = idOf('waiting-machine', input.machine);
  const subject = { kind: 'waiting-machine', id: machineId } as const;
  return retryOnConflict(async () => {
    const { key, modRevision, record } = await readUndecided(context, machineId);
    if (record.decision === 'rejected') return { ...subject, changed: false, mod_revision: modRevision };
    const rejected: WaitingMachine = {
      ...record,
      decision: 'rejected',
      decided_at: timestamp(clock.now()),
      decided_by: operator,
    };
    const write = { key, value: encodeRecord(rejected), expect: modRevision };
    const act = { action: 'machine_rejected', subject: `machine/${machineId}` };
    return { ...subject, changed: true, mod_revision: await commitAudited(context, { writes: [write] }, [act]) };
  });
}

/** Reads a machine that has not joined yet: until then, an operator can change the decision. */
async function readUndecided(context: OpContext, machineId: string): ReturnType<typeof readValid<'waiting-machine'>> {
  const entry = await readValid(context, 'waiting-machine', [machineId]);
  const [use] = entry.record.used ?? [];
  if (!use) return entry;
  throw new PhotonError('already_exists', `has already joined as node/${use.node_id}`, {
    where: `waiting-machine/${machineId}`,
    next: advise`To remove it: ${commandFor('leaveNode', { node: use.node_id })}`,
  });
}

function takenIdError(refusal: JoinRefusal, nodeId: string, machineId: string): PhotonError {
  const approve = (options: { node: string; replace?: true }) =>
    commandFor('approveMachine', { machine: machineId, ...options });
  const [message, next] =
    refusal === 'node_alive'
      ? ['its agent is running', advise`Choose another id: ${approve({ node: 'ID' })}`]
      : refusal === 'node_joined_before'
        ? [
            'a machine has joined with it',
            advise`If the new machine replaces it: ${approve({ node: nodeId, replace: true })}`,
          ]
        : ['its record exists already', advise`If the record is for this machine: ${approve({ node: nodeId })}`];
  return new PhotonError('identity_taken', `this id is taken: ${message}`, { where: `node/${nodeId}`, next });
}
