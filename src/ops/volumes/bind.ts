// Records which node has the data of a slot, if no record says so, or if the record names a copy that can't be used.
// Guarantees: changes no file. No slot leaves a copy on which it can start, or a silent node that the operator has not
// declared off.
// Without `force`, no slot is bound to a node whose agent has not confirmed its data.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { isMachineFile, runOfSlot } from '#model/volumes/mounts.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import { isImageVolume, maxSources } from '#model/volumes/slot-volumes.ts';
import { timestamp } from '#model/core/time.ts';
import { changeOf, commitAudited, commitWrite } from '#ops/store/audited-commit.ts';
import { type AgentsContext, withAgents, withTimeLimit } from '#ops/core/agents.ts';
import { namedVolumesOf, volumesWithData } from '#plan/volumes/unrecorded.ts';
import { type Changed, readValid, validated } from '#ops/store/change.ts';
import { idOf, parseWholeIds } from '#ops/store/kinds.ts';
import { readOne } from '#ops/store/read.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import type { Volume } from '#model/core/generated.ts';
import type { Entry } from '#model/store/entry.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { groupOfSlot } from '#plan/moves/group.ts';
import { adoptableOn, conflictsOn, dataFactsOf, mayAdopt, missingOf, whyUnusable } from '#plan/volumes/adoption.ts';
import { withNewCopies } from '#plan/volumes/copies.ts';
import { isCopyOfDatabase } from '#plan/volumes/copy-ids.ts';
import { withDatabases } from '#plan/volumes/database-ids.ts';
import type { SlotId } from '#plan/volumes/shared.ts';
import { activeMoveOf } from '#plan/volumes/move-record.ts';
import { desiredDisks } from '#plan/volumes/pools.ts';
import { answerMs } from './read.ts';

interface Binding {
  slot: string;
  node: string;
  /** States that the node which the record names is off. */
  machineIsOff?: boolean | undefined;
  /** Binds even if the node cannot be asked, or if a volume of a slot without a record is empty there. */
  force?: boolean | undefined;
}

/** `warnings`: the volumes that have no data on the node, or that could not be checked. */
export type Bound = Changed & { warnings: string[] };

/**
 * Lets `SERVICE/SLOT` start on this node only. Throws `not_found`, and `invalid_argument` if it has no volume, if the
 * node does not confirm its data, or if it is bound and can't adopt a copy there.
 * @role operator for stacks, changes
 */
export async function bindVolume(context: AgentsContext, input: Binding): Promise<Bound> {
  const id = input.slot;
  const node = idOf('node', input.node);
  const [service = '', slot = ''] = parseWholeIds('volume', id);
  const [{ record }, nodeEntry] = await Promise.all([
    readValid(context, 'service', [service]),
    readValid(context, 'node', [node]),
  ]);
  const subject = { run: record.run, slot: Number(slot) };
  const declaredSources = volumesWithData(runOfSlot(subject.run, subject.slot)).map(({ source }) => source);
  if (declaredSources.length === 0 && subject.run?.image_volumes === undefined)
    throw new PhotonError('invalid_argument', `service/${service} has no volume with data`);
  const imageVolumes = (nodeEntry.record.unrecorded_volumes ?? []).filter((name) => isImageVolume(name, subject));
  const sources = [...new Set([...declaredSources, ...imageVolumes])].slice(0, maxSources);
  // A slot that has a volume record is bound already, and can only switch to another copy.
  if (await readOne(context, 'volume', [service, slot]))
    return adopt(context, { service, slot: subject.slot }, { ...input, node });
  const sourcesToCheck = sources.filter(
    (source) => imageVolumes.includes(source) || namedVolumesOf(subject).includes(source),
  );
  const { empty, warnings } = await checkData(context, { ...input, node }, sourcesToCheck);
  if (empty.length > 0 && !input.force)
    throw refusalOf(id)(
      `${empty.join(', ')} is missing or empty on node ${node}`,
      advise`See where its data is: ${commandFor('listVolumes')}. To start without it: ${commandFor('bindVolume', { slot: id, node, force: true })}`,
    );
  const volume = validated('volume', {
    service,
    slot,
    node_id: node,
    sources,
    created_at: timestamp(context.clock.now()),
  });
  const write = { key: keyOf(context.clusterId, 'volume', service, slot), expect: 0, value: encodeRecord(volume) };
  const revision = await commitWrite(context, write);
  return { kind: 'volume', id, changed: true, mod_revision: revision, warnings };
}

/**
 * Asks a node's agent which of these volumes are missing or empty there: the node's record has only names, and may be a
 * minute old. Returns them, with a warning for each. If the agent cannot be asked, throws `invalid_argument`, or with
 * `force` returns only a warning.
 */
async function checkData(
  context: AgentsContext,
  binding: Binding,
  names: string[],
): Promise<{ empty: string[]; warnings: string[] }> {
  const { node } = binding;
  if (names.length === 0) return { empty: [], warnings: [] };
  try {
    const found = await withAgents(context, (agents) =>
      withTimeLimit(context, answerMs, (signal) => agents.volumes(node, signal)),
    );
    const empty = names.filter((name) => !found.some((volume) => volume.source === name && !volume.is_empty));
    return {
      empty,
      warnings: empty.map(
        (name) => `node ${node} reports no data in ${name}, so the app may start with an empty volume`,
      ),
    };
  } catch (thrown) {
    if (context.signal.aborted) throw thrown;
    const problem = `could not check that node ${node} has data in ${names.join(', ')}: ${asPhotonError(thrown).message}`;
    // An agent may serve no API, and its data must remain usable.
    if (binding.force) return { empty: [], warnings: [problem] };
    throw refusalOf(binding.slot)(
      problem,
      advise`Try again once its agent responds. If you have checked the data on that machine: ${commandFor('bindVolume', { ...binding, force: true })}`,
    );
  }
}

/**
 * Binds a slot that is bound already, and all slots that share its data, to the copy of that data on `binding.node`.
 * The next app that starts there reports the copy's identity. Throws if the node has no data in these volumes.
 */
async function adopt(context: AgentsContext, slot: SlotId, binding: Binding): Promise<Bound> {
  const { tables } = (await readSnapshot(context)).snapshot;
  const { adopted, records } = recordsToAdopt(tables, slot, binding);
  // A node reports a bind mount only while it has files.
  const named = adopted.filter((source) => !source.startsWith('/'));
  const { empty, warnings } = await checkData(context, binding, named);
  // An app may leave one of several volumes empty, but not that of its database.
  if (
    empty.length === adopted.length ||
    records.some(({ record }) => empty.some((name) => isCopyOfDatabase(record, name)))
  )
    throw refusalOf(binding.slot)(
      `${empty.join(', ')} is missing or empty on node ${binding.node}`,
      advise`See how to restore a backup, or to start empty: ${commandFor('explainSubject', { subject: slot.service })}`,
    );
  warnings.push(...checkBindMounts(tables, records, binding));
  const changes = records.map(({ key, modRevision, record }) => {
    const { disks: _disks, ...withoutDisks } = withNewCopies(record, Object.keys(record.copies ?? {}));
    const disks = desiredDisks(tables, record);
    // On the same node, only the volumes that are reported missing get new copies. On another node, all do.
    const next =
      record.node_id === binding.node
        ? withNewCopies(record, missingOf(dataFactsOf(tables), record))
        : { ...withoutDisks, node_id: binding.node, previous_node_id: record.node_id, ...(disks && { disks }) };
    return { record, write: { key, expect: modRevision, value: encodeRecord(withDatabases(next, [])) } };
  });
  const audited = changes.map(({ record, write }) => changeOf(context, write, encodeRecord(record)));
  const revision = await commitAudited(context, { writes: changes.map(({ write }) => write) }, audited);
  return { kind: 'volume', id: binding.slot, changed: true, mod_revision: revision, warnings };
}

/**
 * Returns a warning for each bind mount that the slots leave behind, and that their next node does not report. Without
 * `force`, throws `invalid_argument` if one of them has a database.
 */
function checkBindMounts(tables: ClusterTables, records: readonly Entry<Volume>[], binding: Binding): string[] {
  const { force, node } = binding;
  const reported = tables.nodes.get(node)?.record.previous_bind_mounts ?? [];
  const leaving = records.map(({ record }) => record).filter((record) => record.node_id !== node);
  const unreported = [...new Set(leaving.flatMap(({ sources }) => sources))].filter(
    (source) => source.startsWith('/') && !isMachineFile(source) && !reported.includes(source),
  );
  const database = unreported.find((path) => leaving.some((record) => isCopyOfDatabase(record, path)));
  if (database !== undefined && !force)
    throw refusalOf(binding.slot)(
      `node ${node} reports no data in ${database}, which has a database`,
      advise`If you have checked the data on that machine: ${commandFor('bindVolume', { ...binding, force: true })}`,
    );
  return unreported.map((path) => `node ${node} reports no data in ${path}, so the app may start without its files`);
}

function refusalOf(id: string): (why: string, next: string | Advice) => PhotonError {
  return (why, next) =>
    new PhotonError('invalid_argument', `could not bind ${id}: ${why}; nothing was written`, { next });
}

/**
 * Checks that a bound slot may switch to the copy of its data on `node`, and throws `invalid_argument` if not. Returns
 * the names of the volumes that it takes over there, and the volume records of all slots that share its data.
 */
function recordsToAdopt(
  tables: ClusterTables,
  slot: SlotId,
  { machineIsOff, node, slot: id }: Binding,
): { adopted: string[]; records: readonly Entry<Volume>[] } {
  const refusal = refusalOf(id);
  const slotVolume = tables.volumes.get(slot.service)?.get(String(slot.slot))?.record;
  const group = slotVolume && groupOfSlot(tables, slot, slotVolume.node_id);
  if (!slotVolume || !group)
    throw refusal('its record is invalid', advise`Correct it: ${commandFor('readForEdit', { kind: 'volume', id })}`);
  if (tables.meta?.record.restore?.confirmed === false)
    throw refusal('the cluster is frozen', advise`First run: ${commandFor('confirmRestore')}`);
  if (group.slots.some(({ service }) => !mayAdopt(tables.services.get(service)?.record ?? {})))
    throw refusal(
      'a global or replicated service uses its data',
      advise`See what to do: ${commandFor('explainSubject', { subject: slot.service })}`,
    );
  if (group.slots.some((slot) => activeMoveOf(tables, slot)))
    throw refusal(
      'a move or a restore of its data is under way',
      advise`Wait, or cancel that: ${commandFor('cancelActivity', { kind: 'move', name: id })}`,
    );
  const facts = dataFactsOf(tables);
  const unusableReason = whyUnusable(facts, slotVolume);
  if (!unusableReason)
    throw refusal(
      `it is bound to node ${slotVolume.node_id} already`,
      advise`To move its data: ${commandFor('moveVolume', { name: id, to: 'NODE' })}`,
    );
  const usableSharedVolume = group.records
    .map(({ record }) => record)
    .find(
      (volume) => !whyUnusable(facts, volume) && volume.sources.some((source) => !slotVolume.sources.includes(source)),
    );
  if (usableSharedVolume && node !== slotVolume.node_id)
    throw refusal(
      `${usableSharedVolume.service}/${usableSharedVolume.slot} runs with it, and may have current data on node ${slotVolume.node_id}`,
      advise`To do without that data: ${commandFor('releaseVolumes', { slots: [`${usableSharedVolume.service}/${usableSharedVolume.slot}`] })}`,
    );
  const target = facts.liveNodes.find((candidate) => candidate.node_id === node);
  const conflictsOnTarget = (record: Volume): boolean =>
    !!target && record.node_id !== node && conflictsOn(facts, record, target);
  const adopted = target ? adoptableOn(facts, slotVolume, target) : [];
  if (adopted.length === 0 || group.records.some(({ record }) => conflictsOnTarget(record)))
    throw refusal(
      `node ${node} reports no copy of its volumes that is unmarked and of no other replica`,
      advise`See the copies: ${commandFor('listVolumes')}`,
    );
  if (unusableReason === 'silent' && !machineIsOff)
    throw refusal(
      `node ${slotVolume.node_id}, which its record names, does not report, and its instance may still run`,
      advise`Make sure that the machine is off, and confirm that: ${commandFor('bindVolume', { slot: id, node, machineIsOff: true })}`,
    );
  return { adopted, records: group.records };
}
