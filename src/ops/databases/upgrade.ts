// Requests the upgrade of a database server to another version.
// Guarantees: the user writes the jobs, so the roles, grants and quotas of the user decide what they may run and mount.
import { type Advice, advise, commandFor, textOf } from '#model/core/advice.ts';
import { editCommand } from '#model/core/commands.ts';
import { PhotonError } from '#model/core/errors.ts';
import { parseKey } from '#model/core/keys.ts';
import type { OpContext } from '#ops/core/context.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { readRecord, readRecords } from '#ops/store/read.ts';
import { readValid } from '#ops/store/change.ts';
import { lastDatabaseOf, upgradableServerOf, whyNotUpgradable } from '#plan/databases/compose-server.ts';
import { isOfDatabase, type Server } from '#plan/databases/records.ts';
import { planDatabaseUpgrade, type Upgrade, upgradeOf, type UpgradeRequest } from '#plan/databases/upgrade.ts';
import { unknownImage, wholeImage } from './servers.ts';
import { planGrantedJobs } from './upgrade-grants.ts';
import { readLastChange, requestChange } from './change.ts';
import { replicatedVolumeOf } from '#model/volumes/mounts.ts';
import { whyNoReplicas } from '#plan/databases/replicas.ts';

export interface DatabaseUpgradeInput extends Pick<Consent, 'confirmed'> {
  server: string;
  image: string;
  /** The load may give the apps of these databases the rights of the server's administrator. */
  trust?: string[] | undefined;
}

/** The result of `startDatabaseUpgrade`. */
export interface StartedUpgrade {
  image: string;
  /** Its activity has the name `SERVER/REQUEST_ID`. Absent if the server has the image already. */
  request_id?: string;
  /** The same upgrade was requested before, and nothing was written. */
  under_way: boolean;
}

/**
 * Makes the controller stop a server of `createDatabaseServer` or the PostgreSQL of a compose file, dump its data, and
 * load it into a new volume. Throws `invalid_argument`, `conflict` and `GrantNeeded`.
 * @role deployer for stacks, changes
 */
export async function startDatabaseUpgrade(
  context: SecretsContext,
  { confirmed, server: name, trust, ...input }: DatabaseUpgradeInput,
): Promise<StartedUpgrade> {
  const image = wholeImage(input.image);
  const server = await readUpgradable(context, name);
  const last = await readLastChange(context, name, ({ upgrade }) => upgrade?.image === image);
  if (last.change && last.change.outcome === undefined)
    return { image, request_id: last.change.request_id, under_way: true };
  // The services can show an unfinished upgrade although no change is open: its record was deleted.
  const isBegun = upgradeOf(server.service, await readRecords(context, 'service')) !== undefined;
  if (isBegun && server.image !== image)
    throw new PhotonError('conflict', `its upgrade to ${server.image} has not ended`, {
      where: `service/${name}`,
      next: advise`To end it: ${commandFor('startDatabaseUpgrade', { server: name, image: server.image })}`,
    });
  if (!isBegun && server.image === image) return { image, under_way: false };

  const upgradeWith = (id: string): Promise<Upgrade> => planUpgrade(context, server, image, { id, trusted: trust });
  const { id, writes } = isBegun
    ? { id: context.random.hex(3), writes: [] }
    : await planGrantedJobs(context, server.service, upgradeWith, confirmed);

  const hasGrants = writes.some(({ key }) => parseKey(context.clusterId, key)?.kind === 'grant');
  const request = { request_id: id, upgrade: { image, ...(hasGrants && { has_grants: true }) } };
  // One transaction, so that the new volume is reserved as soon as a deployer can read its name.
  return { image, ...(await requestChange(context, server.service, last, request, writes)) };
}

/** Reads a server that has upgrades. Throws as `readValid`, and `invalid_argument` for another service. */
async function readUpgradable(context: OpContext, name: string): Promise<Server> {
  const server = upgradableServerOf((await readValid(context, 'service', [name])).record);
  if (server) return server;
  throw new PhotonError('invalid_argument', 'is not a database server of db create, or the PostgreSQL of a stack', {
    where: `service/${name}`,
    next: 'A newer MariaDB, MySQL, MongoDB or Redis opens the data itself: change the image in its file, and deploy',
  });
}

/** Returns the server of a compose file with the version of its files. Throws if its data cannot be upgraded. */
async function checkComposeServer(context: OpContext, server: Server): Promise<Server> {
  const { service } = server;
  const [volumes, services] = await Promise.all([
    readRecords(context, 'volume', [service.name]),
    readRecords(context, 'service'),
  ]);
  const obstacle = whyNotUpgradable(service, { volumes, services });
  if (obstacle !== undefined)
    throw new PhotonError('invalid_argument', `could not upgrade it: ${obstacle}; nothing was written`, {
      where: `service/${service.name}`,
      next: 'Copy its data into a second service instead. See docs/guides/databases.md',
    });

  const major = lastDatabaseOf(volumes[0])?.version;
  return major === undefined ? server : { ...server, version: [major] };
}

/** Checks that a server can be upgraded to an image, and returns the records of that upgrade. */
async function planUpgrade(
  context: OpContext,
  server: Server,
  image: string,
  request: UpgradeRequest,
): Promise<Upgrade> {
  const from = isOfDatabase(server.service) ? server : await checkComposeServer(context, server);
  const { name, run, stack, stopped } = from.service;
  const refusal = (why: string | Advice): PhotonError =>
    new PhotonError('invalid_argument', `could not upgrade from ${from.image} to ${image}: ${textOf(why)}`, {
      where: `service/${name}`,
    });
  const to = upgradableServerOf({ ...from.service, run: { ...run, image } });
  if (!to || to.version.length === 0) throw unknownImage(image);
  if (to.engine !== from.engine) throw refusal('they are different programs');
  const versionSteps = to.version.map((part, at) => part - (from.version[at] ?? part));
  const isDowngrade = (versionSteps.find((step) => step !== 0) ?? 0) < 0;
  if (isDowngrade) throw refusal('an older version cannot load the data of a newer one');
  if (!isOfDatabase(from.service) && to.version[0] === from.version[0])
    throw refusal('both open the same data. Change the image in the compose file, and deploy');
  const obstacle = replicatedVolumeOf(run) && whyNoReplicas(to);
  if (obstacle) throw refusal(obstacle);
  const start = stack === undefined ? editCommand('service', name) : commandFor('startStack', { stack });
  if (stopped) throw refusal(advise`it is stopped. Start it first: ${start}`);
  const slot = await readRecord(context, 'volume', [name, '0']);
  const upgrade = slot && planDatabaseUpgrade(from, to, { ...request, slot });
  if (!upgrade) throw refusal('it has no data in a volume of a node');
  return upgrade;
}
