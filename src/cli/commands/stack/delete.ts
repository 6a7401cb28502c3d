// stack delete STACK --force: deletes the services, jobs and policies of a stack. The data of its volumes stays.
import { exitCodes, PhotonError } from '#model/errors.ts';
import type { Volume } from '#model/generated.ts';
import { humanContext } from '#cli/output/result.ts';
import { waitGone } from '#cli/apply/wait.ts';
import { deleteAll, doomedOf } from '#cli/commands/delete.ts';
import type { Context } from '#cli/context.ts';
import { entryOf, idsOfFound, listKind } from '#ops/records/read.ts';
import { renderData } from '#cli/output/result.ts';
import { visible } from '#cli/output/table.ts';
import { count } from '#model/count.ts';
import { findStack } from './records.ts';

export async function deleteStack(context: Context, name: string, { force, waitMs }: { force: boolean; waitMs?: number }): Promise<number> {
  const { policies, services } = await findStack(context, name);
  const names = services.map((one) => idsOfFound(one)[0] ?? '');
  if (!force)
    throw new PhotonError('invalid_argument', `this would stop and delete ${count(names.length, 'service')}: ${names.join(', ')}`, {
      where: `stack ${name}`,
      next: 'To delete them, add --force. The data in their volumes stays',
    });
  const { output, terminal } = context;
  const shown = humanContext(context);
  const { code, data } = await deleteAll(
    shown,
    [...services, ...policies].map((one) => doomedOf(one)),
  );
  const volumes = (await listKind(context, 'volume')).flatMap((one) => (entryOf(one)?.record as Volume | undefined) ?? []);
  const kept = volumes.filter(({ service }) => names.includes(service));
  if (kept.length > 0) shown.terminal.out(describeData(kept));
  const shared = sharedWithOthers(kept, volumes);
  if (shared.length > 0) shown.terminal.err(`Do not delete what other services use too: ${visible(shared.join('; '))}\n`);
  const places = kept.map(({ node_id, service, slot, sources }) => ({
    kind: 'volume',
    id: `${service}/${slot}`,
    action: 'kept',
    node_id,
    sources,
  }));
  if (output === 'json' || output === 'yaml') terminal.out(renderData(output, [...data, ...places]));
  return code === exitCodes.done && waitMs !== undefined ? waitGone(shown, names, waitMs) : code;
}

/** Data of other services in the same volumes or directories of a node. */
function sharedWithOthers(kept: readonly Volume[], all: readonly Volume[]): string[] {
  const others = all.filter((other) => !kept.includes(other));
  return others.flatMap(({ node_id: node, service, slot, sources }) => {
    const common = sources.filter((source) => kept.some((one) => one.node_id === node && one.sources.includes(source)));
    return common.length === 0 ? [] : [`${common.join(', ')} on ${node} (${service}/${slot})`];
  });
}

function describeData(volumes: readonly Volume[]): string {
  const places = volumes.map(({ node_id: node, service, slot, sources }) => `  ${service}/${slot} on ${node}: ${sources.join(', ')}`);
  const names = [...new Set(volumes.flatMap(({ sources }) => sources))].filter((source) => !source.startsWith('/'));
  return [
    'Its data stays, and is used if you deploy the stack again:',
    ...places.map(visible),
    ...(names.length > 0 ? ['To delete volumes with their data, when their services have ended:'] : []),
    ...names.map((name) => `  photoncloud-ctl volume delete ${visible(name)} --force`),
    '',
  ].join('\n');
}
