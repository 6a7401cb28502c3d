// Two machines of release 2.0.0 run the four real apps, and upgrade to this checkout as docs/guides/upgrade.md says.
// Meanwhile each app has a visitor who checks its content, and a user who keeps writing. The tests build on each other.
import assert from 'node:assert/strict';
import { after, afterEach, before, test, type TestContext } from 'node:test';
import { formatVersion } from '#model/store/format.ts';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { s3Keys } from '#testing/servers/s3.ts';
import { s3Host } from '#e2e/machines/internet.ts';
import { onAll } from '#e2e/machines/machine.ts';
import { buildVariant, trustSsh, unpackBase } from '#e2e/machines/packages.ts';
import { findRelease2 } from '#e2e/machines/systems.ts';
import { type App, createNote, type Session } from './app.ts';
import { Browser, extract } from './browser.ts';
import { api as giteaApi, gitea } from './gitea.ts';
import { miniflux } from './miniflux.ts';
import { nodeRed } from './node-red.ts';
import { type Project, type Stage, startStage } from './stage.ts';
import { describeVisits, failuresOf, Visitor } from './visitor.ts';
import { wordpress } from './wordpress.ts';
import { underWrites } from './writer.ts';

/** The code of this checkout, with a version that is higher than 2.0.0 even between two releases. */
const next = '91.0.0';

/** The usual pages of these apps have room for few notes. These show the newest, and `readUpload` finds each other. */
const newestNotePages: Record<string, App['page']> = {
  gitea: [`${giteaApi}/issues?limit=1`],
  wordpress: ['/?rest_route=/wp/v2/posts&per_page=1&orderby=id&_fields=title'],
};

interface DeployedApp extends Project {
  app: App;
  visitor: Visitor;
  /** From before the upgrade. */
  session: Session;
  /** Those whose write the app has confirmed. */
  notes: string[];
}

let stage: Stage;
let containers: string[];
let backup: { id: string; notes: string[] };
const apps: DeployedApp[] = [];

const named = (name: string): DeployedApp => apps.find(({ app }) => app.name === name) ?? assert.fail(name);

/** Returns the ids and the start times of the running containers, for each machine. */
function listContainers(): Promise<string[]> {
  const services = apps.flatMap(({ app, compose }) =>
    Object.keys(compose.services).map((name) => `${app.name}-${name}`),
  );
  const ofApps = `for service in ${services.join(' ')}; do docker ps --quiet --filter label=photoncloud.service=$service; done |
    xargs -r docker inspect --format '{{.Name}} {{.Id}} {{.State.StartedAt}}'`;
  return Promise.all(stage.cluster.machines.map((machine) => machine.must(ofApps)));
}

async function deploy(app: App, project: Project): Promise<DeployedApp> {
  await project.ctl('stack', 'deploy', app.name, '--wait', ...(app.deployFlags ?? []));
  const browser = new Browser(project.laptop);
  await waitFor(`the first page of ${app.name}`, () => browser.open('/'));
  await app.setUp?.(browser);

  const session = await app.logIn(new Browser(project.laptop));
  const visitor = new Visitor(project.laptop, { ...app, page: newestNotePages[app.name] ?? app.page });
  return { ...project, app, visitor, session, notes: [] };
}

/** Writes a note, and waits until the visitor has seen it. */
async function write({ app, notes, session, visitor }: DeployedApp, label: string): Promise<void> {
  const note = createNote(label);
  const shown = app.name in newestNotePages ? [note] : [...notes, note];

  visitor.allow(shown);
  await session.write(note);
  notes.push(note);
  visitor.expect(shown);
  await visitor.untilServed();
}

/** Runs `work` while all apps get writes. Asserts that no request has failed, and that no container has restarted. */
async function underLoad(t: TestContext, work: () => Promise<unknown>): Promise<void> {
  const done = Promise.withResolvers<void>();
  const writing = Promise.all(
    apps.map((app) =>
      underWrites(
        () => write(app, 'load'),
        () => done.promise,
      ),
    ),
  );
  const [writes] = await Promise.all([writing, work().finally(done.resolve)]);

  const faults = writes.flatMap(({ failures }) => failures);
  for (const { app, notes, visitor } of apps) {
    const { visits, webSocket, wrongContent } = visitor.takeReport();
    t.diagnostic(
      `${app.name}: ${notes.length} notes; ${describeVisits(visits)}; ${webSocket.closed} WebSockets closed`,
    );
    faults.push(...wrongContent, ...failuresOf(visits).map(({ status }) => `a request to ${app.name}: ${status}`));
  }
  assert.deepEqual(faults, []);
  assert.deepEqual(await listContainers(), containers);
}

/** Checks each note with a new login. */
async function assertIntact({ app, laptop, notes, visitor }: DeployedApp): Promise<void> {
  await visitor.untilServed();
  assert.deepEqual(visitor.takeReport().wrongContent, []);

  const session = await app.logIn(new Browser(laptop));
  if (!session.readUpload) return;
  for (const note of notes) assert.equal(await session.readUpload(note), note);
}

before(async () => {
  stage = await startStage(gitea, { deb: await findRelease2(), hasS3: true, hasWorker: true });
  await trustSsh(stage.server, [stage.cluster.machine(2)]);
  await unpackBase(stage.server);
  await buildVariant(stage.server, next, formatVersion);

  apps.push(await deploy(gitea, stage));
  for (const app of [miniflux, nodeRed, wordpress]) apps.push(await deploy(app, await stage.addProject(app.name)));
  await onAll(apps, (app) => write(app, 'first'));
  containers = await listContainers();
});
afterEach((t) => stage?.cluster.explainFailure(t));
after(async () => {
  for (const { visitor } of apps) await visitor.stop();
  await stage?.stop();
});

test('release 2.0.0 runs the apps on both machines, and backs up a database', async () => {
  assert.equal(await stage.ctl('--version'), '2.0.0\n');
  assert.equal((await readRecord(stage.cluster, 'meta'))?.['format'], 3);
  assert.ok(!containers.includes(''), containers.join('\n'));

  const input = `${s3Keys.access_key_id}\n${s3Keys.secret_access_key}\n`;
  await stage.server.must(`photoncloud-ctl backup target add offsite https://${s3Host}/backups`, { input });
  const output = await stage.ctl('backup', 'run', 'miniflux-db');
  backup = { id: extract(output, /\bsaved ([0-9a-f]{8})\b/), notes: [...named('miniflux').notes] };
  for (const { visitor } of apps) visitor.takeReport();
});

test('the upgrade by the command of 2.0.0 fails no request and no write, and restarts no container', async (t) => {
  await underLoad(t, () => stage.ctl('upgrade', `/srv/${next}.deb`));
  for (const { name } of stage.cluster.machines)
    assert.equal((await readRecord(stage.cluster, `liveness/${name}`))?.['version'], next);
});

test('neither does its finish, after which each stack has a deployment', async (t) => {
  await underLoad(t, async () => {
    await stage.ctl('cluster', 'upgrade', '--finish');
    for (const { app } of apps)
      await waitFor(`the deployment of ${app.name}`, () => readRecord(stage.cluster, `deployments/${app.name}/1`));
  });
  assert.equal((await readRecord(stage.cluster, 'meta'))?.['format'], formatVersion);
});

test('each app has all that was written, and the cluster has no critical problem', async () => {
  await onAll(apps, assertIntact);
  await stage.ctl('problems');
});

test('the same compose files deploy again, and keep the data', async () => {
  for (const { app, ctl } of apps) await ctl('stack', 'deploy', app.name, ...(app.deployFlags ?? []));
  await onAll(apps, assertIntact);
});

test('the backup of 2.0.0 restores the database', async () => {
  const app = named('miniflux');
  app.visitor.allow(backup.notes);
  await stage.ctl('backup', 'restore', 'miniflux-db', backup.id, '--yes');
  app.visitor.expect(backup.notes);
  await assertIntact(app);
});
