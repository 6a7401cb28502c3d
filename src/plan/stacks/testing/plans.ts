// The stack `shop` before a deployment, for tests.
import type { MTLSPolicy, Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import type { KeptDeployment } from '#model/stacks/deployments.ts';
import type { RecordChange } from '#plan/stacks/deployment-plan.ts';
import { nameOfRecord, textsOf } from '#plan/stacks/deployment-records.ts';
import type { StackState } from '#plan/stacks/deployments.ts';
import { historyOf } from './history.ts';

export function serviceOf(name: string, fields: Partial<Service> = {}): Service {
  return { name, stack: 'shop', protocol: 'tcp', ports: {}, run: { image: `${name}:1` }, ...fields };
}

/** Returns a stack with one deployment of these services. By default, it has succeeded. */
export function stateWith(services: readonly Service[], fields: Parameters<typeof historyOf>[0] = {}): StackState {
  const history: KeptDeployment[] = historyOf({ services: textsOf(services), status: { applied: true }, ...fields });
  return { record: { stack: 'shop', deployment: 1 }, history, lineage: history };
}

/** Compares records with the stored ones. */
export function changesOf(
  desired: readonly (MTLSPolicy | Service)[],
  stored: readonly (MTLSPolicy | Service)[],
): RecordChange[] {
  return desired.map((record) => {
    const kind = 'policy_id' in record ? 'policy' : 'service';
    const manifest = { kind, name: `${kind}/${nameOfRecord(record)}` };
    const base = stored.find((other) => nameOfRecord(other) === nameOfRecord(record));
    if (!base) return { manifest, record, base, isValid: false, verdict: 'create' };
    return { manifest, record, base, isValid: true, verdict: sameJson(base, record) ? 'unchanged' : 'update' };
  });
}
