// Keeps a deployment from starting a second writer on the data of a service that its compose files do not have.
// Guarantees: writes nothing. `--prune` is no exception, because it deletes the previous service after the new one is
// written.
import { advise, commandFor } from '#model/core/advice.ts';
import type { Service } from '#model/core/generated.ts';
import type { Change } from '#ops/write/change.ts';
import { readInstances } from '#ops/write/warnings.ts';
import type { OpContext } from '#ops/core/context.ts';
import { refusal } from '#plan/stacks/existing-data.ts';
import { mayRun } from '#plan/stacks/paths.ts';
import { writtenByOthers } from '#plan/volumes/second-writers.ts';
import type { LeftFacts } from './left-behind.ts';

/**
 * Throws `invalid_argument` if a service would write to data on a node that belongs to another service. That holds
 * until the other one is deleted and has no instance: a stopped one could start again. `others`: the services outside
 * of the stack.
 */
export async function refuseSecondWriters(
  context: OpContext,
  services: readonly Change[],
  facts: LeftFacts,
  others: readonly Service[],
): Promise<void> {
  const { declared, inactive, nodes, present, volumes } = facts;
  const known = { names: [...declared.keys(), ...inactive], stored: [...present, ...others] };
  for (const change of services) {
    const before = change.base as Service | undefined;
    const after = change.record as Service;
    for (const { record, source, writer: existingWriter } of writtenByOthers({ before, after }, volumes, known)) {
      const { node_id: id, service } = record;
      if (!nodes.some((node) => node.node_id === id && mayRun(after, node, facts))) continue;
      if (!existingWriter && (await readInstances(context, service)).length === 0) continue;
      throw refusal(
        `${service} has its data in ${source} on ${id}, and ${after.name} would write to it too`,
        existingWriter
          ? advise`If ${after.name} replaces it, delete it first, which keeps its data: ${commandFor('deleteRecords', { kind: 'service', ids: [service], wait: true })}. Otherwise mount other data, or add :ro`
          : 'Deploy again when its instances have stopped',
      );
    }
  }
}
