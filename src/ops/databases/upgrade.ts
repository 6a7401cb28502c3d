// Moves a database server to another version, by a dump and a new volume.
// Guarantees: the server has stopped before the dump, so no acknowledged write is lost. Once the jobs have their runs, the cluster continues
// without the command. If a job fails, the command returns to the previous image and volume. The same call again completes an interrupted one.
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { upgradeCommand } from '#model/core/commands.ts';
import type { OpContext } from '#ops/core/context.ts';
import { checkGranted } from '#ops/write/grants.ts';
import { writeWithGrant } from '#ops/write/with-grant.ts';
import { readJobOutput } from '#ops/jobs/output.ts';
import { createRun, runRows, runsOf, stopRun } from '#ops/jobs/runs.ts';
import { changeRecord, readValid } from '#ops/store/change.ts';
import { deleteFound } from '#ops/write/delete.ts';
import { readOne, readServices } from '#ops/store/read.ts';
import { type Rows, waitRows } from '#ops/store/wait-rows.ts';
import { serviceRows } from '#ops/apps/wait/services.ts';
import { lastRun } from '#plan/apps/services/dependencies.ts';
import { marker, type Server, serverOf } from '#plan/databases/records.ts';
import { afterUpgrade, planUpgrade, type Upgrade, upgradeOf } from '#plan/databases/upgrade.ts';
import { readServer, unknownImage, volumeOf, wholeImage } from './servers.ts';
import { checkWritten, type Steps, toContinue, waitFor, writeJobs } from './steps.ts';

const stopWithinMs = 180_000;

/** The result of `upgradeDatabaseServer`. */
export interface Upgraded {
  server: string;
  image: string;
  /** Has the data as it was before. Absent if the server had the image already. */
  previous_volume?: string;
}

/**
 * Throws `invalid_argument`, `conflict`, `aborted`, and `process_failed` after it has returned to the previous version.
 * @role deployer for stacks, changes
 */
export async function* upgradeDatabaseServer(
  context: OpContext,
  { server: name, ...input }: { server: string; image: string },
): Steps<Upgraded> {
  const image = wholeImage(input.image);
  const server = await readServer(context, name);
  const begun = upgradeOf(server.service, await readServices(context));
  if (begun && server.image !== image)
    throw new PhotonError('conflict', `its upgrade to ${server.image} has not ended`, {
      where: `service/${name}`,
      next: `To end it: ${upgradeCommand(name, server.image)}`,
    });
  if (!begun && server.image === image) return { server: name, image };
  if (!begun) yield { type: 'note', message: `${name} stops until its data is dumped and loaded` };
  const upgrade = begun ?? (await begin(context, server, image));
  const runs = [];
  for (const job of [upgrade.dump, upgrade.load])
    runs.push(lastRun(await runsOf(context, job.name)) ?? (await createRun(context, job.name)).run);
  // After an interrupt, the new version may have taken writes for days: only a failed job justifies a return.
  const failed =
    (yield* waitFor(context, runRows(context, runs))) ?? (begun ? undefined : yield* waitFor(context, await serverRows(context, name)));
  if (failed !== undefined) {
    // Two servers must never run on the previous volume.
    for (const { run_id: id, service } of runs) await stopRun(context, { run: `${service}/${id}` });
    for (const run of runs) yield* waitFor(context, runRows(context, [run]));
    if (failed.startsWith('job-run/')) yield* lastOutput(context, failed.slice('job-run/'.length));
  }
  await change(context, name, (current) => afterUpgrade({ ...upgrade, server: current }, failed !== undefined));
  await deleteJobs(context, server.service);
  const unready = yield* waitFor(context, await serverRows(context, name));
  const [previous = '', next] = (upgrade.dump.run?.volumes ?? []).map(({ source }) => source);
  if (failed === undefined && unready !== undefined)
    throw new PhotonError('process_failed', `its data is upgraded to ${image}, but it is not ready`, {
      where: `service/${name}`,
      next: `See: photoncloud-ctl why ${name}. The volume ${previous} has the data from before the upgrade`,
    });
  if (failed === undefined) return { server: name, image, previous_volume: previous };
  throw new PhotonError('process_failed', `could not upgrade to ${image}: ${failed} has failed`, {
    where: `service/${name}`,
    next: `It runs ${upgrade.dump.run?.image} again, with all its data. To delete the incomplete copy: photoncloud-ctl volume delete ${next}`,
  });
}

const change = (context: OpContext, name: string, next: (service: Service) => Service) =>
  changeRecord(context, 'service', [name], next, writeWithGrant(context, {}));

async function serverRows(context: OpContext, service: string): Promise<Rows> {
  return serviceRows(context, [{ service, modRevision: (await readValid(context, 'service', [service])).modRevision }]);
}

/** Stops the server, and lets it wait for the jobs. An interrupt does not end it, and after an error the server starts again. */
async function begin(context: OpContext, from: Server, image: string): Promise<Upgrade> {
  const { name, run } = from.service;
  const refusal = (why: string): PhotonError =>
    new PhotonError('invalid_argument', `could not upgrade from ${from.image} to ${image}: ${why}`, { where: `service/${name}` });
  const to = serverOf({ ...from.service, run: { ...run, image } });
  if (!to) throw unknownImage(image);
  if (to.engine !== from.engine) throw refusal('they are different programs');
  const difference = to.version.map((part, at) => part - (from.version[at] ?? part)).find((one) => one !== 0) ?? 0;
  if (difference < 0) throw refusal('an older version cannot load the data of a newer one');
  const node = (await volumeOf(context, name))?.node_id;
  const upgrade = node === undefined ? undefined : planUpgrade(from, to, { id: context.random.hex(3), node });
  if (!upgrade) throw refusal('it has no data in a volume of a node');
  await checkGranted(context, upgrade.server);
  await deleteJobs(context, from.service);
  await writeJobs(context, [upgrade.dump, upgrade.load]);
  const stopped = { ...from.service, stopped: true };
  const replace = (expected: Service, next: Service) =>
    change(context, name, (current) => {
      if (sameJson(current, expected)) return next;
      throw new PhotonError('conflict', 'was changed meanwhile', { where: `service/${name}`, next: toContinue });
    });
  await replace(from.service, stopped);
  try {
    const waiting = waitRows({ ...context, signal: new AbortController().signal }, await serverRows(context, name), stopWithinMs);
    let next = await waiting.next();
    while (!next.done) next = await waiting.next();
    if (next.value.outcome !== 'done') throw refusal('it did not stop');
    await replace(stopped, upgrade.server);
  } catch (thrown) {
    await change(context, name, ({ stopped: _stopped, ...current }) => current);
    throw thrown;
  }
  return upgrade;
}

/** Also those that an interrupted command has left. */
async function deleteJobs(context: OpContext, { name: server, stack }: Service): Promise<void> {
  const isOwn = new RegExp(`^${server}-(dump|load)-[0-9a-f]+$`);
  for (const job of await readServices(context)) {
    if (job.metadata?.[marker] !== 'upgrade' || job.stack !== stack || !isOwn.test(job.name)) continue;
    const found = await readOne(context, 'service', [job.name]);
    if (found) checkWritten([await deleteFound(context, found)]);
  }
}

/** The output is deleted with its job. */
async function* lastOutput(context: OpContext, run: string): Steps<void> {
  const reading = readJobOutput(context, { run });
  let next = await reading.next();
  while (!next.done) next = await reading.next();
  for (const { text } of next.value) for (const message of text.trimEnd().split('\n').slice(-15)) yield { type: 'warning', message };
}
