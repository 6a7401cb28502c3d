// Keeps an instance from starting on data that its predecessor may still write to. Pure.
// The controller stops a predecessor first, unless its record is invalid or gone, as after a restore of the store.
import { driverNames, driverOf } from '#model/core/drivers.ts';
import { explain } from '#model/explain/reasons.ts';
import { dataVolumes } from '#model/volumes/mounts.ts';
import type { LocalInstance, Steps } from '#plan/core/node/local-instance.ts';
import { instanceKey, instanceName, type NodeAction, type NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { writeSameData } from '#plan/volumes/mounts.ts';
import { mayRun, orphanAssignment } from './local-instances.ts';

type Writer = Pick<LocalInstance, 'assignment' | 'name' | 'origin' | 'unit'>;

const startsApp = ({ kind }: NodeAction): boolean => kind === 'start_unit' || kind === 'try_unit';

/** Returns `steps` without a start while an instance without a valid record may write to the same data. */
export function afterPreviousWriter(
  snapshot: NodeSnapshot,
  all: readonly LocalInstance[],
  work: LocalInstance,
  steps: Steps,
): Steps {
  if (!steps.actions.some(startsApp)) return steps;

  const others = [...all.filter((other) => other !== work), ...withoutValidVersion(snapshot, all)];
  const previous = others.find(
    (other) => isPredecessor(snapshot, other, work) && mayRun(snapshot, other) && writesDataOf(work, other),
  );
  if (!previous) return steps;

  const details = { instance: instanceName(previous.assignment), obstacle: obstacleToStop(snapshot, previous) };
  return {
    actions: steps.actions.filter((action) => !startsApp(action)),
    blocked: [{ key: instanceKey(work.name), ...explain('previous_writer', details) }],
  };
}

/** Returns the units whose record the agent could never read. It leaves them alone, so they are not in `all`. */
function withoutValidVersion({ broken, engines, nodeId }: NodeSnapshot, all: readonly LocalInstance[]): Writer[] {
  const writers: Writer[] = [];
  for (const driver of driverNames) {
    const engine = engines[driver];
    for (const unit of engine?.known ? engine.value : []) {
      const name = `${unit.labels.service}/${unit.labels.instance}`;
      if (!broken.has(name) || all.some((other) => other.name === name)) continue;
      const assignment = orphanAssignment(unit, driver, nodeId);
      writers.push({ name, origin: 'broken', assignment, unit: { known: true, value: unit } });
    }
  }
  return writers;
}

/** Checks whether an instance must stop first. Others may share a volume on purpose. */
function isPredecessor({ engines }: NodeSnapshot, other: Writer, { assignment }: LocalInstance): boolean {
  // With its driver off, the agent would never see it stop.
  const driver = driverOf(other.assignment);
  if (!driver || !engines[driver]) return false;
  if (other.origin !== 'broken') return other.origin === 'leaving';

  // An instance with an invalid record stays, so only its own slot waits, if that is known.
  const { service, slot = assignment.slot } = other.assignment;
  return service === assignment.service && slot === assignment.slot;
}

/** Checks whether another instance may write to the volumes of this one. */
function writesDataOf({ assignment }: LocalInstance, other: Writer): boolean {
  const written = other.unit.known ? other.unit.value?.written : undefined;
  if (written) {
    const volumes = written.map((source) => ({ source, target: source }));
    return writeSameData(assignment, { run: { volumes } });
  }
  if (other.assignment.slot !== undefined) return writeSameData(assignment, other.assignment);

  // Only the service is known, as of a process without an assignment.
  return other.assignment.service === assignment.service && dataVolumes(assignment.run).length > 0;
}

/** Returns what keeps the agent from stopping a predecessor; undefined if nothing does. */
function obstacleToStop({ trustLevel }: NodeSnapshot, { origin, unit }: Writer): string | undefined {
  if (trustLevel !== 'trusted') return 'store';
  if (origin === 'broken') return 'record';
  return unit.known ? undefined : 'engine';
}
