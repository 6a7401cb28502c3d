// Deletes the services, jobs and policies of a stack. Its data and the secrets of people stay; those of its deployments stay with the data.
import { count } from '#model/core/count.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service, Volume } from '#model/core/generated.ts';
import { isOfDeployment } from '#model/secrets/secrets.ts';
import { refuseServerInUse } from '#ops/write/database-guards.ts';
import { deleteFound } from '#ops/write/delete.ts';
import { readRecords } from '#ops/store/read.ts';
import type { Written } from '#ops/store/written.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { builtImagesOf } from '#plan/stacks/built-images.ts';
import type { StackEvent } from './events.ts';
import { findStack } from './records.ts';
import { deleteUnused, secretNames } from './secrets.ts';
import { keyIdsOf, recordsIn } from '#plan/core/entries.ts';

/** Data of a deleted service that stays on a node; `id` is `SERVICE/SLOT`. */
export interface KeptVolume extends Pick<Volume, 'node_id' | 'sources'> {
  kind: 'volume';
  id: string;
  action: 'kept';
}

/**
 * Deletes a stack, and keeps its data. Returns the deleted records, then the data that stays. Throws `not_found`, and without `force` an
 * `invalid_argument` that lists the services.
 * @role deployer for stacks, changes
 */
export async function* deleteStack(
  context: SecretsContext,
  { force, stack }: { stack: string; force?: boolean },
): AsyncGenerator<StackEvent, (Written | KeptVolume)[]> {
  const { policies, services } = yield* findStack(context, stack);
  const names = services.map((one) => keyIdsOf(one)[0] ?? '');
  // Even with `force`: it confirms only the deletion of this stack.
  await refuseServerInUse(context, names);
  if (force !== true)
    throw new PhotonError('invalid_argument', `this would stop and delete ${count(names.length, 'service')}: ${names.join(', ')}`, {
      where: `stack ${stack}`,
      next: 'To delete them, add --force. The data in their volumes stays, and with it the passwords of their compose file',
    });
  const records = await Promise.all([...services, ...policies].map((one) => deleteFound(context, one)));
  const secrets = await secretNames(context, stack);
  records.push(...(yield* deleteUnused(context, stack, secrets, services)));
  yield { type: 'deleted', records };
  const created = secrets.filter((name) => !isOfDeployment(name));
  if (created.length > 0)
    yield { type: 'note', message: `Its secrets stay, and are used if you deploy the stack again: ${created.join(', ')}` };
  const volumes = await readRecords(context, 'volume');
  const kept = volumes.filter(({ service }) => names.includes(service));
  if (kept.length > 0) for (const message of describeData(kept, recordsIn(services))) yield { type: 'note', message };
  const built = [...builtImagesOf(recordsIn(services)).keys()];
  if (built.length > 0) yield { type: 'note', message: `To deploy the stack again, add --build if its files build ${built.join(', ')}` };
  const shared = sharedWithOthers(kept, volumes);
  if (shared.length > 0) yield { type: 'warning', message: `Do not delete what other services use too: ${shared.join('; ')}` };
  const places = kept.map(
    ({ node_id, service, slot, sources }): KeptVolume => ({ kind: 'volume', id: `${service}/${slot}`, action: 'kept', node_id, sources }),
  );
  return [...records, ...places];
}

/** Lists the data of other services in the same volumes or directories of a node. */
function sharedWithOthers(kept: readonly Volume[], all: readonly Volume[]): string[] {
  const others = all.filter((other) => !kept.includes(other));
  return others.flatMap(({ node_id: node, service, slot, sources }) => {
    const common = sources.filter((source) => kept.some((one) => one.node_id === node && one.sources.includes(source)));
    return common.length === 0 ? [] : [`${common.join(', ')} on ${node} (${service}/${slot})`];
  });
}

function describeData(volumes: readonly Volume[], services: readonly Service[]): string[] {
  const places = volumes.map(({ node_id: node, service, slot, sources }) => `  ${service}/${slot} on ${node}: ${sources.join(', ')}`);
  const foreign = services.flatMap(({ run }) => run?.volumes ?? []).flatMap(({ external, source }) => (external ? source : []));
  const names = [...new Set(volumes.flatMap(({ sources }) => sources))].filter((one) => !one.startsWith('/') && !foreign.includes(one));
  return [
    'Its data stays, and is used if you deploy the stack again:',
    ...places,
    ...(names.length > 0 ? ['To delete volumes with their data, when their services have ended:'] : []),
    ...names.map((name) => `  photoncloud-ctl volume delete ${name} --force`),
  ];
}
