// Replaces the passwords of databases.
// Guarantees: the server accepts the previous password until no instance has it. The same call again completes an interrupted one.
import { PhotonError } from '#model/core/errors.ts';
import { prefixOf } from '#model/core/keys.ts';
import { count } from '#model/core/count.ts';
import { isGlobal, replicasOf } from '#model/apps/defaults.ts';
import { type SecretId, stackOfScope } from '#model/secrets/secrets.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { isOver } from '#plan/jobs/progress.ts';
import { ensureRun, runRows, runsOf } from '#ops/jobs/runs.ts';
import { readValid } from '#ops/store/change.ts';
import { readServices } from '#ops/store/read.ts';
import { restartService } from '#ops/apps/rollouts.ts';
import type { SecretsContext } from '#ops/core/secret-values.ts';
import { setSecret } from '#ops/secrets/secrets.ts';
import type { Rows } from '#ops/store/wait-rows.ts';
import { serviceRows } from '#ops/apps/wait/services.ts';
import {
  type Database,
  databasesOn,
  jobOf,
  loginsSecretOf,
  newLogin,
  type Server,
  sqlNameOf,
  urlOf,
  urlSecretOf,
  usersOf,
} from '#plan/databases/records.ts';
import { newPassword, readLogins } from './provide.ts';
import { readServer } from './servers.ts';
import { checkWritten, type Steps, toContinue, waitFor, writeJobs } from './steps.ts';

/**
 * Without `database`, all of the server. Returns their names. Throws `not_found`, `process_failed`, `aborted`, and as `setSecret`.
 * @role deployer for stacks, changes
 */
export async function* rotateDatabases(
  context: SecretsContext,
  { database: only, server: name, ...consent }: Consent & { server: string; database?: string | undefined },
): Steps<string[]> {
  const server = await readServer(context, name);
  const databases = databasesOn(server.service, await readServices(context)).filter((one) => (only ?? sqlNameOf(one)) === sqlNameOf(one));
  if (databases.length === 0)
    throw new PhotonError('not_found', `has no database${only === undefined ? '' : ` ${only}`}`, {
      where: `service/${name}`,
      next: 'To list them: photoncloud-ctl db list',
    });
  for (const database of databases) yield* rotate(context, server, database, consent);
  return databases.map(sqlNameOf);
}

async function* rotate(context: SecretsContext, server: Server, database: Database, consent: Consent): Steps<void> {
  const set = async ({ name, scope }: SecretId, text: string): Promise<void> =>
    checkWritten(await setSecret(context, { ...consent, name, stack: stackOfScope(scope), value: Buffer.from(text).toString('base64') }));
  async function* mustReach(...rows: Rows[]): Steps<void> {
    const failed = yield* waitFor(context, ...rows);
    if (failed === undefined) return;
    throw new PhotonError('process_failed', `could not replace the password of ${sqlNameOf(database)}: ${failed} has failed`, {
      next: `Its apps can still log in. For details: photoncloud-ctl why ${failed}. ${toContinue}`,
    });
  }
  const id = loginsSecretOf(server, database);
  async function* accept(logins: readonly string[]): Steps<void> {
    const desired = jobOf(server, database);
    // An earlier run could set its passwords after this one.
    const active = (await runsOf(context, desired.name)).filter((run) => !isOver(run));
    for (const run of active) yield* waitFor(context, runRows(context, [run]));
    await set(id, logins.join(''));
    await writeJobs(context, [desired]);
    const { record: job } = await readValid(context, 'service', [desired.name]);
    const [, runId = ''] = (await ensureRun(context, job)).id.split('/');
    yield* mustReach(runRows(context, [{ service: job.name, run_id: runId }]));
  }
  const stored = await readLogins(context, id);
  const logins = stored.length > 1 ? stored : [newLogin(server, database, newPassword(context), stored[0]), ...stored];
  const [current = ''] = logins;
  yield* accept(logins);
  await set(urlSecretOf(database), urlOf(server, database, current));
  const users = usersOf(database, await readServices(context));
  const { revision } = await context.store.get(prefixOf(context.clusterId, 'service'));
  const targets = [];
  for (const { name } of users.filter((one) => one.kind !== 'job' && !one.stopped && (isGlobal(one) || replicasOf(one) > 0)))
    targets.push({ service: name, modRevision: (await restartService(context, { service: name, keepsPin: true })).mod_revision });
  const jobs = users.filter(({ kind }) => kind === 'job').map(({ name }) => earlierTasks(context, name, revision));
  if (targets.length + jobs.length > 0) yield* mustReach(serviceRows(context, targets), ...jobs);
  yield* accept([current]);
}

/** Done when the tasks that have started up to `revision` have ended. */
function earlierTasks({ clusterId }: SecretsContext, job: string, revision: number): Rows {
  const prefix = prefixOf(clusterId, 'instance', job);
  const evaluate: Rows['rows'][number]['evaluate'] = (mirror) => {
    const left = [...mirror.entries(prefix)].filter(({ createRevision }) => createRevision <= revision).length;
    return { state: left === 0 ? 'done' : 'waiting', text: `${count(left, 'task')} with the previous password` };
  };
  return { rows: [{ name: job, evaluate }], watched: [prefix] };
}
