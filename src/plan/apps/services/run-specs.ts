// Stores the `run` of assignments once for each node. The other parts of the planner write whole assignments, and know
// nothing of it.
// Guarantees: an assignment names a run spec only if that exists when the assignment is written. A run spec stays while
// an assignment names it, or may name it.
import { specIdOf } from '#model/apps/revision.ts';
import type { RunSpec } from '#model/core/generated.ts';
import { parseKey } from '#model/core/keys.ts';
import { modRevisionOf } from '#plan/core/entries.ts';
import { planAction } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { ClusterAction, RecordWrite } from '#plan/core/cluster/actions.ts';

/**
 * Makes planned assignments name run specs, restores lost specs, and deletes unused ones. Call it after all other
 * parts.
 */
export function planRunSpecs(context: PlanContext): void {
  const namedInThisPlan = new Set<string>();
  const { clusterId, specs } = context.snapshot.tables;
  for (const action of context.actions)
    action.writes = action.writes.map((write) => withSpecId(context, action, write, namedInThisPlan));
  for (const key of [...specs.unsettled.keys()].sort()) {
    const { consumers, known, stored } = specs.get(key) ?? {};
    const expect = modRevisionOf(stored);
    if (namedInThisPlan.has(key)) continue;
    if (consumers?.size === 0) {
      const { node_id: node, service = '' } = parseKey(clusterId, key)?.ids ?? {};
      const isInDoubt = context.invalid.partsOf
        .get(service)
        ?.some(({ ids, kind }) => kind === 'assignment' && ids['node_id'] === node);
      if (!isInDoubt) planAction(context, 'spec_delete', key, 'no assignment names it', [{ key, expect }]);
    } else if (known?.ok)
      planAction(context, 'spec_write', key, 'assignments name it', [{ key, record: known.entry.record, expect }]);
  }
}

/**
 * Returns the write of an assignment with the id of its run spec. If the assignment does not use that spec yet, adds
 * its key to `named`, and to the action a guard on the stored spec, or else its write. Any other write is unchanged.
 */
function withSpecId(context: PlanContext, action: ClusterAction, write: RecordWrite, named: Set<string>): RecordWrite {
  const { specs } = context.snapshot.tables;
  const assignment = write.record && 'managed' in write.record ? write.record : undefined;
  if (!assignment?.run) return write;
  const { node_id, run, service } = assignment;
  const spec: RunSpec = { node_id, service, spec_id: specIdOf(run), run };
  const key = context.key('run-spec', node_id, service, spec.spec_id);
  const { consumers, stored } = specs.get(key) ?? {};
  const modRevision = modRevisionOf(stored);
  const isAdded = [...action.guards, ...(action.specs ?? [])].some((guard) => guard.key === key);
  if (!consumers?.has(write.key) && !isAdded) {
    named.add(key);
    if (stored?.ok) action.guards = [...action.guards, { key, modRevision }];
    else action.specs = [...(action.specs ?? []), { key, record: spec, expect: modRevision }];
  }
  return { ...write, record: { ...assignment, spec_id: spec.spec_id } };
}
