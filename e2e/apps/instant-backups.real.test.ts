// Backups of one instant of real Gitea under writes: what they contain, what visitors see, and a pause whose agent dies.
import assert from 'node:assert/strict';
import { after, afterEach, before, test, type TestContext } from 'node:test';
import { backupCommands } from '#e2e/machines/backups.ts';
import type { Backup, StackBackup } from '#model/core/generated.ts';
import { readStore } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { Browser } from './browser.ts';
import { assertServesAttachments, BusyGitea, startGiteaStage } from './busy-gitea.ts';
import type { Stage } from './stage.ts';

let stage: Stage;
let withPostgres: BusyGitea;
const resticEnvironments = new Map<string, string>();

before(async () => {
  stage = await startGiteaStage();
  withPostgres = await BusyGitea.deploy(stage, 'gitea-postgres');
});
afterEach((t) => stage?.cluster.explainFailure(t));
after(() => stage?.stop());

const containerOf = (service: string): string => `$(docker ps --quiet --filter label=photoncloud.service=${service})`;

const uuidsIn = (text: string): string[] => text.match(/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g) ?? [];

/** Restores the snapshot that a service has in a backup of its stack, with restic alone, and runs a script in it. */
async function inRestored({ backup_id: id, stack }: StackBackup, service: string, script: string): Promise<string> {
  const [text = ''] = (await readStore(stage.cluster, `backups/slots/${service}/`)).records.values();
  const snapshot = (JSON.parse(text) as Backup).snapshots.find(({ run }) => run === `${stack}/${id}`);
  assert.ok(snapshot, `${service} has no snapshot of ${id}: ${text}`);

  const environment =
    resticEnvironments.get(service) ?? (await backupCommands(stage.cluster).resticEnvironment(service));
  resticEnvironments.set(service, environment);
  return stage.server.must(`set -e; ${environment}; rm -rf /srv/restored
    restic --no-lock --quiet restore ${snapshot.id} --target /srv/restored >&2
    cd /srv/restored; ${script}`);
}

/** Returns the attachments that the database of a backup names, and that its files lack. */
async function missingIn(backup: StackBackup): Promise<string[]> {
  const { stack } = backup;
  const listFiles = 'find volumes/*/gitea/attachments -type f';
  // A backup without a pause has its usable copy of SQLite in a directory of its own.
  const querySqlite = `sqlite3 $(ls sqlite/volumes/*/gitea/gitea.db volumes/*/gitea/gitea.db 2>/dev/null | head -1) 'SELECT uuid FROM attachment'`;
  const queryDump = `docker exec -i ${containerOf(`${stack}-db`)} pg_restore --data-only --table=attachment --file=- <dump/$(awk '$2 == "gitea" { print $1 }' dump/databases).dump`;

  const files = uuidsIn(await inRestored(backup, `${stack}-server`, listFiles));
  const [service, query] = stack === 'gitea' ? [`${stack}-server`, querySqlite] : [`${stack}-db`, queryDump];
  const named = uuidsIn(await inRestored(backup, service, query));
  assert.notDeepEqual(named, [], 'the database names no attachment');
  return named.filter((uuid) => !files.includes(uuid));
}

async function proveInstants(t: TestContext, app: BusyGitea, count: number, ...flags: string[]): Promise<void> {
  const pausesMs: (number | undefined)[] = [];
  await app
    .undisturbed(t, async () => {
      while (pausesMs.length < count) {
        const { output, record } = await app.backUp(...flags);
        pausesMs.push(record.paused_ms);
        assert.ok(record.is_instant, record.why_apart);
        assert.match(output, /from one instant/);
        assert.deepEqual(await missingIn(record), []);
      }
    })
    .finally(() => t.diagnostic(`pauses: ${pausesMs.join(', ')} ms`));
}

/** Returns a script that succeeds while Gitea is frozen, with either version of cgroups. */
async function frozenCheckOf({ stack }: BusyGitea): Promise<string> {
  const id = `$(docker inspect --format '{{.Id}}' ${containerOf(`${stack}-server`)})`;
  const files = await stage.server.must(
    `find /sys/fs/cgroup -ignore_readdir_race -path "*${id}*" \\( -name freezer.state -o -name cgroup.events \\)`,
  );
  return `grep --quiet -E 'FROZEN|frozen 1' ${files.trim().replaceAll('\n', ' ')}`;
}

const killAgent = 'kill -KILL $(systemctl show --property=MainPID --value photoncloud-agent)';

test('with PostgreSQL, 20 of 20 backups have each attachment that they name, and no request fails', (t) =>
  proveInstants(t, withPostgres, 20));

test('if the agent crashes during a pause, no request fails, and the backup is complete but not of one instant', async (t) => {
  const isFrozen = await frozenCheckOf(withPostgres);
  const [{ output, record }] = await withPostgres.undisturbed(t, () =>
    Promise.all([withPostgres.backUp(), stage.server.must(`until ${isFrozen}; do sleep 0.02; done; ${killAgent}`)]),
  );

  assert.deepEqual([record.problem, record.is_instant], [undefined, undefined]);
  assert.match(output, /not from one instant.*the agent has restarted/);
});

test('a pause ends by itself if the agent stays dead, and the same container serves again', async () => {
  const { server } = stage;
  const isFrozen = await frozenCheckOf(withPostgres);
  const runBefore = await withPostgres.readRun();

  await server.must(`setsid --fork photoncloud-ctl backup run ${withPostgres.stack} </dev/null >/dev/null 2>&1`);
  await server.must(
    `until ${isFrozen}; do sleep 0.02; done; ${killAgent}; systemctl stop photoncloud-agent; ${isFrozen}`,
  );
  await waitFor('the end of the pause', async () => (await server.run(isFrozen)).code === 1);

  await server.must('systemctl start photoncloud-agent');
  await waitFor('Gitea to serve again', () => withPostgres.listAttachments());
  assert.equal(await withPostgres.readRun(), runBefore);
});

test('with SQLite, a backup without a pause can lack an attachment, and those with --pause do not', async (t) => {
  const app = await BusyGitea.deploy(stage, 'gitea');
  await app.underWrites(() =>
    waitFor('a backup that lacks an attachment', async () => (await missingIn((await app.backUp()).record)).length > 0),
  );

  await proveInstants(t, app, 3, '--pause');
});

test('after the restore of a backup of one instant, Gitea serves each attachment that it lists', async () => {
  const { result } = await withPostgres.underWrites(() => withPostgres.backUp());
  await withPostgres.project.ctl('backup', 'restore', withPostgres.stack, result.record.backup_id, '--yes');

  await assertServesAttachments(new Browser(withPostgres.project.laptop));
});
