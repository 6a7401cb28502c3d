// Records as a deployment that services of a stack were scaled, so that the controller verifies them.
// Guarantees: the services are already written, so nothing rolls that deployment back: under load, the instances that
// have started must stay even if others find no node.
import { replicasOf } from '#model/apps/defaults.ts';
import { asPhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { follow } from '#ops/core/stream.ts';
import { readRecords } from '#ops/store/read.ts';
import { manifestOf } from '#ops/write/manifest.ts';
import { planChanges } from '#ops/write/write.ts';
import { planScaling } from '#plan/stacks/deployment-plan.ts';
import { readStackState } from './record.ts';
import { storeDeployment } from './store.ts';

/** Stores the deployment of scaled services, if `planScaling` has one and no other deployment comes first. */
export async function recordScaling(context: SecretsContext, stack: string, names: readonly string[]): Promise<void> {
  const state = await readStackState(context, stack);
  const services = (await readRecords(context, 'service')).filter((service) => service.stack === stack);
  const scaled = services.filter(({ name }) => names.includes(name));
  const manifests = scaled.map((service) => manifestOf(context, service, `stack ${stack}`));
  const compared = await planChanges(context, manifests, { whole: true });
  const changes = compared.map((change) => ({ ...change, verdict: 'update' as const }));
  const plan = planScaling(state, services, changes);
  if (!plan) return;

  const origin = { type: 'scale', subject: describeScaling(stack, scaled) } as const;
  const stored = storeDeployment(context, { state, origin, changes, plan, grants: [], laterRevisions: undefined });
  await follow(stored, () => undefined).catch((thrown: unknown) => {
    if (asPhotonError(thrown).class !== 'conflict') throw thrown;
  });
}

function describeScaling(stack: string, scaled: readonly Service[]): string {
  const parts = scaled.map((service) => `${service.name.slice(stack.length + 1)} to ${replicasOf(service)}`);
  return parts.join(', ').slice(0, 200);
}
