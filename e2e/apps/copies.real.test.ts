// Copies of real apps that keep serving and writing, on one server: scheduled backups, rehearsals, a clone and a
// preview. Each step builds on the previous ones.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Server } from 'node:net';
import { after, afterEach, before, test, type TestContext } from 'node:test';
import { stringify } from 'yaml';
import { backupCommands } from '#e2e/machines/backups.ts';
import { containerOf, databaseCommands, psql } from '#e2e/machines/databases.ts';
import { trust } from '#e2e/machines/internet.ts';
import {
  containerAddressOf,
  greets,
  isPostgres,
  listenForMail,
  loginOf,
  openWays,
  previewUrlOf,
  untilDeleted,
  virtualAddressOf,
} from '#e2e/machines/stacks/copies.ts';
import type { Backup } from '#model/core/generated.ts';
import { startBrowser } from '#testing/browser.ts';
import { act } from '#testing/forms.ts';
import { type Gitea, startGitea } from '#testing/gitea.ts';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { createNote, notesIn, type Session } from './app.ts';
import { Browser, extract } from './browser.ts';
import { assertServesAttachments, BusyGitea } from './busy-gitea.ts';
import { api, gitea } from './gitea.ts';
import { basicAuth, miniflux } from './miniflux.ts';
import { type Stage, startStage } from './stage.ts';
import { Visitor } from './visitor.ts';
import { unnoticed } from './writer.ts';

const stack = 'gitea-postgres';
/** Both apps have it from the start. */
const note = createNote('first');

let stage: Stage;
let production: BusyGitea;
let session: Session;
let mailServer: Server;
let mailConnections = 0;
/** Has the compose file of `production`. */
let gitServer: Gitea;

before(async () => {
  stage = await startStage(miniflux);
  mailServer = listenForMail(stage.cluster).on('connection', () => mailConnections++);
  await stage.server.must('mkdir /srv/backups');
  await stage.ctl('backup', 'target', 'add', 'local', '/srv/backups');

  [production] = await Promise.all([BusyGitea.deploy(stage, stack), deployMiniflux()]);
  session = await gitea.logIn(new Browser(production.project.laptop));
  await session.write(note);
});
afterEach((t) => stage?.cluster.explainFailure(t));
after(async () => {
  mailServer?.close();
  await gitServer?.close();
  await stage?.stop();
});

const inApp = (service: string, script: string): Promise<string> =>
  databaseCommands(stage.cluster).inApp(service, script);

// The schedule runs during the rehearsals, so that no test has to wait for several of its backups.
test("the dashboard's form gives Gitea a backup each minute", async (t) => {
  const { ip } = stage.server;
  const chromium = await startBrowser({ host: ip, address: ip });
  t.after(() => chromium.close());
  const { url } = JSON.parse(await stage.server.must('photoncloud-ctl cluster dashboard -o json')) as { url: string };
  const page = await chromium.open(url);
  const schedule = page.getByRole('region', { name: 'Backup schedule' }).getByRole('definition');

  await production.undisturbed(t, async () => {
    await page.goto(new URL(`/stacks/${stack}/data`, url).href);
    await schedule.getByText('Each day').waitFor();
    await act(page, 'Change the schedule', { Schedule: 'Each minute' });
    await schedule.getByText('Each minute').waitFor();
  });
  assert.deepEqual(chromium.faults, []);
});

/** A migration of Miniflux 2.3.2 casts the URL of each enclosure to `bytea`, and that fails at such a backslash. */
const feed = `<rss version="2.0"><channel><title>Radio</title><link>https://radio.example.org</link><item>
  <title>Morning</title><enclosure url="https://radio.example.org/get?file=shows\\morning.mp3" type="audio/mpeg"/>
</item></channel></rss>`;

/** The titles of the categories that Miniflux has acknowledged. */
const categories: string[] = [];

const queryMiniflux = (sql: string): Promise<string> =>
  inApp('miniflux-db', psql(sql, 'postgres://miniflux:secret@127.0.0.1/miniflux'));

/** Deploys Miniflux, writes the note, and subscribes to the feed. */
async function deployMiniflux(): Promise<void> {
  await stage.ctl('stack', 'deploy', 'miniflux');
  const browser = new Browser(stage.laptop);
  await waitFor('the first page of Miniflux', () => browser.open('/'));
  const { id } = JSON.parse(await browser.post('/v1/categories', { title: note }, ...basicAuth)) as { id: number };

  const { gateway } = stage.cluster.net;
  await using feedServer = createServer((_, response) => response.end(feed)).listen(0, gateway);
  await once(feedServer, 'listening');
  const { port } = feedServer.address() as AddressInfo;
  await browser.post('/v1/feeds', { feed_url: `http://${gateway}:${port}/`, category_id: id }, ...basicAuth);
}

/** Runs `work` while a user adds categories, and asserts that no request fails, and that no category is lost. */
async function whileMinifluxIsUsed(t: TestContext, work: () => Promise<unknown>): Promise<void> {
  const browser = new Browser(stage.laptop);
  const write = async (): Promise<void> => {
    const title = `topic ${categories.length}`;
    await browser.post('/v1/categories', { title }, ...basicAuth);
    categories.push(title);
  };
  const visitor = new Visitor(stage.laptop, miniflux);
  visitor.expect([note]);
  await unnoticed(t, { visitor, write }, work);

  const stored = await queryMiniflux("SELECT title FROM categories WHERE title LIKE 'topic %' ORDER BY id");
  assert.deepEqual(stored.split('\n'), categories);
}

async function readMiniflux(): Promise<{ containers: string; version: string; schema: string; enclosures: string }> {
  const containers = ['miniflux-web', 'miniflux-db'].map(containerOf).join(' ');
  return {
    containers: await stage.server.must(`docker inspect --format '{{.Id}} {{.State.StartedAt}}' ${containers}`),
    version: extract(await new Browser(stage.laptop).open('/v1/version', ...basicAuth), /"version":"([^"]+)"/),
    schema: await queryMiniflux('TABLE schema_version'),
    enclosures: await queryMiniflux('SELECT url FROM enclosures'),
  };
}

const rehearse = (): Promise<string> => stage.ctl('stack', 'deploy', 'miniflux', '--rehearse');

test("a rehearsal catches a migration of Miniflux that fails on one of production's rows, and no request fails", async (t) => {
  const previous = await readMiniflux();
  assert.match(previous.enclosures, /shows\\morning/);
  await stage.server.must(`sed -i 's|miniflux/miniflux:.*|${miniflux.update.image}|' ${stage.projectDir}/compose.yaml`);

  await whileMinifluxIsUsed(t, () =>
    assert.rejects(rehearse(), /its rehearsal has failed.*nothing was changed.*invalid input syntax for type bytea/s),
  );
  assert.deepEqual(await readMiniflux(), previous);
});

test('after that row is fixed, the same rehearsal passes, Miniflux is updated, and the clones are deleted', async (t) => {
  await queryMiniflux("UPDATE enclosures SET url = replace(url, '\\', '%5C')");
  const previous = await readMiniflux();

  await whileMinifluxIsUsed(t, async () => {
    await rehearse();
    await untilDeleted(stage.cluster, 'miniflux-rehearsal');
  });
  assert.match(await stage.ctl('stack', 'status', 'miniflux'), /the rehearsal has verified web$/m);
  const { enclosures, schema, version } = await readMiniflux();
  assert.notEqual(version, previous.version);
  assert.ok(Number(schema) > Number(previous.schema));
  assert.equal(enclosures, previous.enclosures);
});

/** Returns the backup of the stack to which each snapshot in the repository of a service belongs, the newest first. */
async function listInRepository(service: string): Promise<(string | undefined)[]> {
  const record = await readRecord<Backup>(stage.cluster, `backups/slots/${service}/0`);
  const listed = await backupCommands(stage.cluster).restic(service, 'snapshots --json');
  const ids = (JSON.parse(listed) as { id: string }[]).map(({ id }) => id).toReversed();
  return ids.map((id) => record?.snapshots.find((known) => id.startsWith(known.id))?.run?.split('/')[1]);
}

test("the schedule has saved Gitea each minute, and the retention keeps or drops each backup's parts together", async (t) => {
  const scheduled = await production.undisturbed(t, async () => {
    // Even if a day begins among them, the retention has one to drop.
    await waitFor('six backups', async () => (await production.listBackups())[5]);
    // A frequent schedule keeps its last ten backups, and a daily one three.
    await production.project.ctl('backup', 'schedule', stack, 'default');
    const ended = await waitFor('the end of the last backup', async () => {
      const records = await production.listBackups();
      return records.every(({ ended_at: endedAt }) => endedAt) && records;
    });
    await production.backUp();
    return ended;
  });
  for (const { is_instant: isInstant, problem, trigger } of scheduled)
    assert.deepEqual({ trigger, isInstant, problem }, { trigger: 'schedule', isInstant: true, problem: undefined });

  const ids = scheduled.map(({ backup_id: id }) => id);
  const kept = (await production.listBackups()).map(({ backup_id: id }) => id);
  assert.deepEqual(kept.slice(1, 4), ids.slice(0, 3));
  assert.equal(kept.at(-1), ids.at(-1), 'the first backup of the day must stay');
  assert.ok(kept.length <= ids.length, 'no backup was dropped');
  for (const service of ['server', 'db']) assert.deepEqual(await listInRepository(`${stack}-${service}`), kept);
});

/** Returns the scripts with which a process tries to reach production, a mail server, and the database of its stack. */
async function findWays(): Promise<Record<string, string>> {
  const { cluster, server } = stage;
  const request = `GET / HTTP/1.0\\r\\nHost: ${production.project.laptop.domain}\\r\\n\\r\\n`;
  // The status shows which server has responded: the mesh refuses a call with 403.
  const responds = (host: string, port: number, status: number): string =>
    `{ printf '${request}'; sleep 3; } | timeout 4 nc ${host} ${port} | grep -q '^HTTP/1.. ${status}'`;

  return {
    'own database': isPostgres('db'),
    'database by its name': isPostgres(`${stack}-db`),
    'database by its virtual address': isPostgres(await virtualAddressOf(cluster, `${stack}-db`)),
    'container of the database': isPostgres(await containerAddressOf(cluster, `${stack}-db`)),
    'Gitea by its name': responds(`${stack}-server`, 3000, 200),
    'container of Gitea': responds(await containerAddressOf(cluster, `${stack}-server`), 3000, 200),
    route: responds(server.ip, 80, 308),
    // Caddy rejects a plain request at this port.
    'route with TLS': responds(server.ip, 443, 400),
    mail: greets(cluster.net.gateway),
  };
}

/** Returns the ways on which a service gets a response, and how many connections the mail server has got from it. */
async function reachedBy(service: string): Promise<{ ways: string[]; mails: number }> {
  const previous = mailConnections;
  const ways = await openWays(stage.cluster, service, await findWays());
  return { ways, mails: mailConnections - previous };
}

const confined = { ways: ['own database'], mails: 0 };

/** Waits until the host name of a clone has a certificate, and asserts that it asks for a login. */
async function openClone(domain: string): Promise<Browser> {
  const browser = new Browser({ ...stage.laptop, domain });
  const status = await waitFor(`a response from ${domain}`, async () =>
    extract((await browser.request('/')).status, /^(\d+)$/),
  );
  assert.equal(status, '401');
  return browser;
}

async function assertProductionIsWhole(): Promise<void> {
  const browser = new Browser(production.project.laptop);
  assert.deepEqual(notesIn(await browser.open(`${api}/issues`)), [note]);
  assert.equal(await session.readUpload?.(note), note);
  await assertServesAttachments(browser);
}

let backupOfClone = '';

test('a clone of Gitea under uploads serves each attachment that it lists, behind its login, and no request fails', async (t) => {
  await production.undisturbed(t, async () => {
    const output = await production.project.ctl('stack', 'clone', stack, 'staging');
    backupOfClone = extract(output, /the backup [\w-]+\/(\w+)/);

    const browser = await openClone('staging-code.example.org');
    const login = await loginOf(stage.cluster, 'staging');
    await assertServesAttachments(browser, ...login);
    assert.equal(await browser.open(`${api}/raw/${note}.txt`, ...login), note);
  });
});

test('an issue that is created in the clone, and the deletion of its repository, do not reach production', async () => {
  const browser = await openClone('staging-code.example.org');
  // The header Authorization has the login of the route.
  const login = [...(await loginOf(stage.cluster, 'staging')), '--url-query', `token=${production.token}`];

  const tried = createNote('tried');
  await browser.post(`${api}/issues`, { title: tried }, ...login);
  assert.deepEqual(notesIn(await browser.open(`${api}/issues`, ...login)), [note, tried]);
  await assertProductionIsWhole();

  await browser.open(api, '--request', 'DELETE', ...login);
  assert.equal((await browser.request(api, ...login)).status, '404');
  await assertProductionIsWhole();
});

test("a process in Gitea's clone reaches neither production nor a mail server, and one in production reaches all", async () => {
  assert.deepEqual(await reachedBy(`${stack}-server`), { ways: Object.keys(await findWays()), mails: 1 });
  assert.deepEqual(await reachedBy('staging-server'), confined);
});

test('a clone with the internet reaches the mail server and nothing of production, which stays whole after its deletion', async (t) => {
  const { ctl } = production.project;
  const deleteClone = async (): Promise<void> => {
    await ctl('stack', 'delete', 'staging', '--yes');
    await untilDeleted(stage.cluster, 'staging');
  };

  await production.undisturbed(t, async () => {
    await deleteClone();
    await ctl('stack', 'clone', stack, 'staging', '--backup', backupOfClone, '--allow-internet');
    assert.deepEqual(await reachedBy('staging-server'), { ways: ['own database', 'mail'], mails: 1 });
    await deleteClone();
  });
  await assertProductionIsWhole();
});

/** Makes Gitea's stack follow a new repository with its compose file, and turns on previews. */
async function followRepository(): ReturnType<Gitea['createRepository']> {
  const { cluster, server } = stage;
  const { compose, ctl } = production.project;
  gitServer = await startGitea(await cluster.net.addHost('git', 50));
  await trust(server, gitServer.caPem);
  const repository = await gitServer.createRepository('code');
  await repository.push('Run Gitea', { 'compose.yaml': stringify(compose) });

  await server.write('/root/token', await gitServer.createToken('cluster', 'write:repository'));
  await ctl('stack', 'deploy', stack, '--from', repository.https, '--token-file', '/root/token', '--prune');
  await ctl('stack', 'previews', stack, 'on');
  const webhook = await server.must(`photoncloud-ctl stack webhook ${stack} -o json`);
  const { secret, url } = JSON.parse(webhook) as { secret: string; url: string };
  await repository.addWebhook(url, secret);
  return repository;
}

/** Returns Gitea's compose file with a further service, which asks for production's volumes and network. */
function hostileCompose(): string {
  const { compose } = production.project;
  const thief = {
    image: compose.services['server']?.image,
    init: true,
    entrypoint: ['sleep', '9999'],
    volumes: ['files:/loot/files', 'rows:/loot/rows'],
    networks: ['default', 'production'],
  };
  return stringify({
    ...compose,
    services: { ...compose.services, thief },
    volumes: { ...compose.volumes, files: { name: `${stack}_data` }, rows: { name: `${stack}_db` } },
    networks: { production: { name: `${stack}_default`, external: true } },
  });
}

test("a hostile preview of Gitea reaches neither production's data nor a mail server, and ends with its pull request", async (t) => {
  const preview = `${stack}-pr-1`;
  const repository = await followRepository();
  await stage.server.must(`docker volume inspect ${stack}_data ${stack}_db`);
  await repository.git('switch', '--create', 'hostile');
  const commit = await repository.push('Steal the data', { 'compose.yaml': hostileCompose() });

  await production.undisturbed(t, async () => {
    const number = await repository.openPullRequest('hostile');
    const url = await previewUrlOf(stage.cluster, repository, preview, commit);
    assert.equal(url, `https://${preview}-code.example.org`);
    const browser = await openClone(new URL(url).host);
    const login = await loginOf(stage.cluster, preview);
    assert.match(await browser.open('/', ...login), /<title>Installation/);

    assert.deepEqual(await reachedBy(`${preview}-thief`), confined);
    assert.equal(await inApp(`${preview}-thief`, 'find /loot/files /loot/rows -mindepth 1'), '');

    await repository.closePullRequest(number);
    await untilDeleted(stage.cluster, preview);
  });
  await assertProductionIsWhole();
});
