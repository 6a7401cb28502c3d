// node list --pending, node approve|reject MACHINE_ID: manages machines that ask to join without a token.
import { encodeRecord } from '#model/entry.ts';
import { exitCodes, PhotonError } from '#model/errors.ts';
import type { WaitingMachine } from '#model/generated.ts';
import { keyOf } from '#model/keys.ts';
import { timestamp } from '#model/time.ts';
import { type JoinRefusal, checkNodeId, nodeIdOf, nodeOfMachine } from '#plan/security/node-admission.ts';
import { isMachine, shownMachines } from '#plan/security/waiting-machines.ts';
import type { Write } from '#store/commit.ts';
import { commitAudited, retryOnConflict } from '#ops/audit/commit.ts';
import { readValid } from '#ops/records/change.ts';
import { printChange } from '#cli/output/result.ts';
import type { Context } from '#cli/context.ts';
import { type NewNodeOptions, readClaimedNode, validated } from './join-target.ts';
import { entryOf, type Found, listKind } from '#ops/records/read.ts';
import { count } from '#model/count.ts';
import { printRecords } from '#cli/output/view.ts';

/**
 * Prints the machines that can still join: undecided ones, and approved ones that have not joined yet. `text`: only machines whose id, host
 * name, address or key begins with it.
 */
export async function listPending(context: Context, text?: string): Promise<number> {
  const { output, terminal } = context;
  const pending = (await listKind(context, 'waiting-machine')).filter((found) => {
    const machine = machineOf(found);
    const canJoin = machine?.decision !== 'rejected' && (machine?.used ?? []).length === 0;
    return canJoin && (text === undefined || (machine !== undefined && isMachine(machine, text)));
  });
  const machines = pending.flatMap((found) => machineOf(found) ?? []);
  const isWhole = text !== undefined || output === 'json' || output === 'yaml';
  const { shown, hidden } = isWhole ? { shown: machines, hidden: [] } : shownMachines(machines);
  const byMachine = new Map(pending.map((found) => [machineOf(found), found]));
  const found = [...shown.flatMap((machine) => byMachine.get(machine) ?? []), ...pending.filter((one) => !machineOf(one))];
  await printRecords(context, 'waiting-machine', found, { single: false });
  for (const [sender, number] of hidden)
    terminal.err(
      `${count(number, 'more machine')} from ${sender}. To find one by its key or host name: photoncloud-ctl node list --pending KEY\n`,
    );
  return exitCodes.done;
}

const machineOf = (found: Found): WaitingMachine | undefined => entryOf(found)?.record as WaitingMachine | undefined;

/** Approves a machine under a node id, and creates the node's record if there is none. */
export async function approveMachine(context: Context, machineId: string, newNode: NewNodeOptions): Promise<number> {
  const { clock, operator, clusterId } = context;
  const { roles, labels, replace } = newNode;
  const settled = await retryOnConflict(async () => {
    const { key, modRevision, record } = await readUndecided(context, machineId);
    const nodeId = newNode.node ?? record.node_id ?? nodeIdOf(record.hostname) ?? machineId;
    const nodeKey = keyOf(clusterId, 'node', nodeId);
    const named = newNode.node !== undefined || record.node_id !== undefined || replace;
    const claimed = await readClaimedNode(context, nodeId);
    const refusal = checkNodeId({ nodeId: named ? nodeId : undefined, replace }, nodeId, claimed);
    if (refusal) throw refusalOf(refusal, nodeId, machineId);
    const extra = { ...(roles.length > 0 && { roles }), ...(Object.keys(labels).length > 0 && { labels }) };
    const approved = validated('waiting-machine', {
      ...record,
      decision: 'approved',
      decided_at: timestamp(clock.now()),
      decided_by: operator,
      node_id: nodeId,
      ...extra,
      ...(replace && { replace }),
    });
    const writes: Write[] = [{ key, value: encodeRecord(approved), expect: modRevision }];
    // An existing node record stays unchanged.
    if (!claimed.declared) {
      const node = validated('node', nodeOfMachine(nodeId, record, newNode, 'pending'));
      writes.push({ key: nodeKey, value: encodeRecord(node), expect: 0 });
    }
    const act = { action: 'machine_approved', subject: `machine/${machineId}`, reason: `as node/${nodeId}` };
    return { nodeId, modRevision: await commitAudited(context, { writes }, [act]) };
  });
  const action = `approved: it joins as node/${settled.nodeId}`;
  printChange(
    context,
    { kind: 'waiting-machine', id: machineId, changed: true, mod_revision: settled.modRevision },
    { done: action, already: '' },
  );
  return exitCodes.done;
}

export async function rejectMachine(context: Context, machineId: string): Promise<number> {
  const { clock, operator } = context;
  const settled = await retryOnConflict(async () => {
    const { key, modRevision, record } = await readUndecided(context, machineId);
    if (record.decision === 'rejected') return { changed: false, modRevision };
    const rejected: WaitingMachine = { ...record, decision: 'rejected', decided_at: timestamp(clock.now()), decided_by: operator };
    const write = { key, value: encodeRecord(rejected), expect: modRevision };
    const act = { action: 'machine_rejected', subject: `machine/${machineId}` };
    return { changed: true, modRevision: await commitAudited(context, { writes: [write] }, [act]) };
  });
  printChange(
    context,
    { kind: 'waiting-machine', id: machineId, changed: settled.changed, mod_revision: settled.modRevision },
    { done: 'rejected', already: 'is rejected already' },
  );
  return exitCodes.done;
}

/** Reads a machine that has not joined yet: until then, an operator can change the decision. */
async function readUndecided(context: Context, machineId: string): ReturnType<typeof readValid<'waiting-machine'>> {
  const entry = await readValid(context, 'waiting-machine', [machineId]);
  const [use] = entry.record.used ?? [];
  if (!use) return entry;
  throw new PhotonError('already_exists', `has already joined as node/${use.node_id}`, {
    where: `waiting-machine/${machineId}`,
    next: `To remove it: photoncloud-ctl node leave ${use.node_id}`,
  });
}

function refusalOf(refusal: JoinRefusal, nodeId: string, machineId: string): PhotonError {
  const again = `photoncloud-ctl node approve ${machineId}`;
  const [message, next] =
    refusal === 'node_alive'
      ? ['its agent is running', `Choose another id: ${again} --node ID`]
      : refusal === 'node_joined_before'
        ? ['a machine has joined with it', `If the new machine replaces it: ${again} --node ${nodeId} --replace`]
        : ['its record exists already', `If the record is for this machine: ${again} --node ${nodeId}`];
  return new PhotonError('identity_taken', `this id is taken: ${message}`, { where: `node/${nodeId}`, next });
}
