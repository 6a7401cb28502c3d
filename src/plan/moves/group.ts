// Finds the group that moves with a slot's data: its volumes, the slots that share one of them on its node, and their
// joiners. Pure.
// Guarantees: the group is closed: nothing outside it uses one of its volumes on that node.
import { adviceFields, advise, commandFor, type WithActions } from '#model/core/advice.ts';
import { isMachineFile, runOfSlot, shareableVolumes } from '#model/volumes/mounts.ts';
import { serviceKindOf } from '#model/jobs/defaults.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Assignment, Service, Volume } from '#model/core/generated.ts';
import { normalizePath } from '#model/core/path.ts';
import { joinGroupsOf } from '#plan/placement/join-groups.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { type DataUsers, overlaps } from '#plan/volumes/holds.ts';
import type { SlotId } from '#plan/volumes/shared.ts';
import { slotName } from '#plan/volumes/move-record.ts';

export interface Group extends DataUsers {
  node: string;
  /** The volume records that a move switches. */
  records: Entry<Volume>[];
  /** The instances of its slots, without tasks. */
  assignments: Assignment[];
  /** The jobs that mount one of its volumes. */
  jobs: Service[];
}

/** A slot on the node, or a job. */
interface Member {
  service: string;
  mounts: string[];
  slot?: SlotId;
  record?: Entry<Volume> | undefined;
  assignments: Assignment[];
  job?: Service;
}

/**
 * Lists the slots that have data or instances on a node, and all jobs, as those may run there. Each comes with the
 * volumes that it mounts. The result is sorted by name.
 */
function membersOn(tables: ClusterTables, node: string): Member[] {
  const slots = new Map<string, Member>();
  const memberOf = (slot: SlotId): Member => {
    const member = slots.get(slotName(slot)) ?? { service: slot.service, slot, mounts: [], assignments: [] };
    slots.set(slotName(slot), member);
    return member;
  };

  for (const entry of [...tables.volumes.values()].flatMap((row) => [...row.values()])) {
    const { node_id: id, service, slot } = entry.record;
    if (id !== node) continue;
    const member = memberOf({ service, slot: Number(slot) });
    member.record = entry;
    member.mounts.push(
      ...dataOf(member),
      ...shareableVolumes(runOfSlot(tables.services.get(service)?.record.run, Number(slot))),
    );
  }

  for (const { record } of [...tables.assignments.values()].flatMap((row) => [...row.values()])) {
    const { job, node_id: id, run, service, slot } = record;
    if (id !== node || job || slot === undefined) continue;
    memberOf({ service, slot }).assignments.push(record);
    memberOf({ service, slot }).mounts.push(...shareableVolumes(runOfSlot(run, slot)));
  }

  const jobs = [...tables.services.values()].flatMap(({ record: job }): Member[] =>
    serviceKindOf(job) === 'job'
      ? [{ service: job.name, job, mounts: shareableVolumes(job.run), assignments: [] }]
      : [],
  );
  const nameOf = ({ service, slot }: Member): string => (slot ? slotName(slot) : service);
  return [...slots.values(), ...jobs].sort((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1));
}

function dataOf({ record }: Member): string[] {
  return (record?.record.sources ?? []).filter((source) => !source.startsWith('/') || !isMachineFile(source));
}

/**
 * Returns the groups of slots that must move together with their data on a node. A group is a connected component: it
 * begins with a slot that has data, and takes in each slot or job that shares a volume with a member, or joins its
 * container.
 */
export function groupsOn(tables: ClusterTables, node: string): Group[] {
  const members = membersOn(tables, node);
  const joined = joinGroupsOf(tables);
  const uses = (member: Member, owner: Member): boolean =>
    dataOf(owner).some((data) => member.mounts.some((source) => overlaps(source, data)));
  const joins = (member: Member, other: Member): boolean =>
    joined.get(member.service)?.some(({ name }) => name === other.service) ?? false;

  const ungrouped = new Set(members);
  return members.flatMap((first) => {
    if (!first.record || !ungrouped.has(first)) return [];
    ungrouped.delete(first);

    // The outer loop also visits the members that it appends.
    const group = [first];
    for (const member of group)
      for (const other of ungrouped)
        if (uses(member, other) || uses(other, member) || joins(member, other)) {
          ungrouped.delete(other);
          group.push(other);
        }
    return {
      node,
      slots: group.flatMap(({ slot }) => slot ?? []),
      volumes: outermost(group.flatMap(dataOf)),
      records: group.flatMap(({ record }) => record ?? []),
      assignments: group.flatMap(({ assignments }) => assignments),
      jobs: group.flatMap(({ job }) => job ?? []),
    };
  });
}

/** Drops duplicate volumes, and directories that are inside another one. */
function outermost(sources: readonly string[]): string[] {
  const all = [...new Set(sources.map((source) => (source.startsWith('/') ? normalizePath(source) : source)))].sort();
  return all.filter((source) => !all.some((other) => other.length < source.length && overlaps(source, other)));
}

/** Returns the group of a slot on a node; undefined unless a record says that the slot has data there. */
export function groupOfSlot(tables: ClusterTables, { service, slot }: SlotId, node: string): Group | undefined {
  const record = tables.volumes.get(service)?.get(String(slot));
  return groupsOn(tables, node).find(({ records }) => record && records.includes(record));
}

/** Why data does not move, and what the operator can do. */
export interface Obstacle extends WithActions {
  problem: string;
  advice: string;
  /** It is a bind mount or an external volume, which moves only with `--with-paths`. */
  needsWithPaths?: true;
}

/**
 * Returns why a group's data cannot leave its node, even by a restore, or undefined. The causes are an invalid record,
 * a global service, an instance that was placed by hand, too many volumes, and data of the machine: a bind mount or an
 * external volume moves only `withPaths`.
 */
export function whyTied(tables: ClusterTables, group: Group, withPaths: boolean): Obstacle | undefined {
  const { assignments, records, slots, volumes } = group;
  const names = new Set(slots.map(({ service }) => service));
  const services = [...names].flatMap((name) => tables.services.get(name)?.record ?? []);
  const broken = [...tables.invalid.values()].filter(
    ({ ids, kind, text = '' }) =>
      ['service', 'volume', 'move'].includes(kind) &&
      (names.has(ids['service'] ?? ids['name'] ?? '') ||
        volumes.some((source) => text.includes(JSON.stringify(source)))),
  );
  if (broken.length > 0)
    return { problem: `${broken.map(({ key }) => key).sort()[0]} is invalid`, advice: 'fix the record' };

  const global = services.find(({ mode }) => mode === 'global');
  if (global)
    return {
      problem: `the global service ${global.name} uses it, which has data of its own on each node`,
      advice: 'leave it there',
    };

  const pinned = assignments.find(
    ({ instance_id: id, service }) => tables.instances.get(service)?.get(id)?.record.pinned,
  );
  if (pinned) {
    const name = `${pinned.service}/${pinned.instance_id}`;
    return {
      problem: `${name} uses it, and was placed by hand`,
      ...adviceFields(advise`delete the instance: ${commandFor('deleteRecords', { kind: 'instance', ids: [name] })}`),
    };
  }

  const external = [...services, ...assignments].flatMap(({ run }) =>
    (run?.volumes ?? []).filter((volume) => volume.external),
  );
  const machineVolumes = [
    ...records.flatMap(({ record }) => record.sources.filter((source) => source.startsWith('/'))),
    ...volumes.filter((name) => external.some(({ source }) => source === name)),
  ];
  if (machineVolumes.length > 0 && !withPaths)
    return {
      problem: `${machineVolumes[0]} belongs to the machine`,
      advice: 'to move it too, run the command again with --with-paths',
      needsWithPaths: true,
    };
  if (records.length > maxVolumes || volumes.length > maxVolumes)
    return { problem: `more than ${maxVolumes} volumes or slots would move together`, advice: 'share fewer volumes' };
  return undefined;
}

/** Returns why its node can't send a group, whatever the target. */
export function obstacleOf(tables: ClusterTables, group: Group, withPaths = false): Obstacle | undefined {
  const { node } = group;
  const tie = whyTied(tables, group, withPaths);
  if (tie) return tie;
  if (tables.nodes.has(node) && tables.nodes.get(node)?.record.api_port === undefined)
    return {
      problem: `the agent of node ${node} has no API, through which it would send the data`,
      advice: 'set agent_api.enabled in its configuration',
    };
  return undefined;
}

/** One transaction switches all records. */
const maxVolumes = 100;
