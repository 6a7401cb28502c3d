// Confines each deployment of a clone, and plans the database servers that it has in place of the original's.
// Guarantees: writes nothing.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service, Stack } from '#model/core/generated.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { listKind, readRecord, readRecords } from '#ops/store/read.ts';
import { isRemote } from '#plan/backups/repository.ts';
import { backupSettingsOf, settingsTablesOf } from '#plan/backups/settings.ts';
import { newServer, type Server, serverOf } from '#plan/databases/records.ts';
import { escapeInvisible } from '#plan/grants/describe-access.ts';
import { type Confined, confineClone, confineService } from '#plan/stacks/clones.ts';
import { constraintFor } from '#plan/stacks/paths.ts';

/** Returns the confined services of a clone. Throws as `cloneRefused`. */
export async function confine(context: OpContext, record: Stack, services: readonly Service[]): Promise<Confined> {
  const [meta, stored] = await Promise.all([readRecord(context, 'cluster', []), readRecords(context, 'service')]);
  const ownServers = stored.filter((service) => service.stack === record.stack && serverOf(service));
  const facts = { baseDomain: meta?.base_domain, ownServers: ownServers.map(({ name }) => name) };

  const confined = await compute(context, () => confineClone(record, services, facts));
  if (confined.refusals.length > 0) throw cloneRefused(record.stack, confined.refusals);
  return confined;
}

/** Returns the `invalid_argument` that names what a clone cannot have. */
export function cloneRefused(stack: string, refusals: readonly string[]): PhotonError {
  const problem = escapeInvisible(refusals.slice(0, 10).join('; '));
  return new PhotonError('invalid_argument', `a clone cannot have this: ${problem}; nothing was written`, {
    where: `stack ${stack}`,
    next: 'Remove that from the compose files, or use named volumes. Or deploy them as an ordinary second stack',
  });
}

/**
 * Returns the new database servers of a clone, each with the image and the resources of the one that it replaces, and
 * without replicas. Throws `invalid_argument` if that is no server which the original stack may use.
 */
export async function planServers(
  context: SecretsContext,
  record: Stack,
  originals: Confined['servers'],
): Promise<Server[]> {
  const { clone, stack } = record;
  const servers: Server[] = [];
  for (const [name, originalName] of originals) {
    // A role for stacks hides a shared server.
    const reader = (await context.asDeployerOfServer?.(originalName, clone?.of ?? stack)) ?? context;
    const original = serverOf(await readRecord(reader, 'service', [originalName]));
    const server = original && newServer({ name, stack }, original.image, original.service.resources ?? {});
    if (!server)
      throw new PhotonError('invalid_argument', `there is no database server ${originalName}; nothing was written`, {
        where: `stack ${stack}`,
        next: advise`If your role hides it, ask an operator to run: ${commandFor('allowDatabases', { server: originalName, stack: clone?.of ?? stack })}`,
      });

    const service = confineService(record, server.service);
    const constraint = clone?.awaits_data ? await constraintForBackups(reader, original.service) : undefined;
    if (constraint !== undefined) service.placement = { constraints: [constraint] };
    servers.push({ ...server, service });
  }
  return servers;
}

/** Returns the constraint to the node that has a server's backups; undefined unless they are in a directory. */
async function constraintForBackups(context: OpContext, server: Service): Promise<string | undefined> {
  const records = await Promise.all([listKind(context, 'cluster'), listKind(context, 'backup-target')]);
  const { target } = backupSettingsOf(server, settingsTablesOf(records.flat()));
  if (!target || isRemote(target)) return undefined;

  const volume = await readRecord(context, 'volume', [server.name, '0']);
  return constraintFor(volume ? [volume.node_id] : []).constraint;
}
