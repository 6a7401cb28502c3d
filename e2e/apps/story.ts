// The story of every app: deploy, log in and write, mistype a tag and a password, update, back up, destroy,
// restore, reboot.
// Guarantees: a step fails if the visitor sees wrong or stale content during it. Each step prints its downtime.
import assert from 'node:assert/strict';
import { after, afterEach, before, test, type TestContext } from 'node:test';
import { stringify } from 'yaml';
import { waitFor } from '#testing/scratch.ts';
import { type App, createNote, type Session } from './app.ts';
import { Browser, extract } from './browser.ts';
import { type Stage, startStage } from './stage.ts';
import { describeVisits, failuresOf, type Report, Visitor } from './visitor.ts';

/** What the steps share. */
interface Story extends Stage {
  app: App;
  visitor: Visitor;
  /** The notes that the app has now. */
  notes: string[];
  /** The last backup: its notes, and its id. */
  backup?: { notes: string[]; id: string };
}

interface Step {
  name: string;
  run(story: Story, t: TestContext): Promise<void>;
  /** Whether requests may fail, and the WebSocket may close. */
  hasDowntime?: boolean;
  /** Whether the app's instance is replaced, which closes the WebSocket. Several visitors send requests meanwhile. */
  replacesApp?: boolean;
  /** By default, each app has this step. */
  isFor?: (app: App) => boolean;
}

/** Further visitors during an update. */
const crowdSize = 4;

/** Each step builds on the previous one. */
const steps: Step[] = [
  { name: 'a deployment serves the app at its domain, with HTTPS', run: deploy, hasDowntime: true },
  { name: 'the user logs in and writes, and the visitor sees it', run: (story) => write(story, 'first') },
  { name: 'a mistyped tag fails the deployment, and the app keeps serving', run: mistypeTag },
  {
    name: 'a wrong database password fails the deployment, which rolls back',
    run: mistypePassword,
    hasDowntime: true,
    isFor: (app) => app.passwordVariable !== undefined,
  },
  { name: 'an update runs the new image, keeps the content, and fails no request', run: update, replacesApp: true },
  { name: 'a backup fails no request', run: backUp },
  { name: 'the user writes what the backup does not have', run: (story) => write(story, 'unsaved') },
  { name: 'deleting the stack and its volumes destroys the data', run: destroy, hasDowntime: true },
  { name: 'a restore brings back the content of the backup', run: restore, hasDowntime: true },
  { name: 'the restored app accepts a write', run: (story) => write(story, 'restored') },
  { name: 'after a reboot, the app starts by itself, with all content', run: reboot, hasDowntime: true },
];

/** Defines the tests of an app, one for each step. */
export function testStory(app: App): void {
  let story: Story | undefined;
  let failedStep: string | undefined;

  before(async () => {
    const stage = await startStage(app);
    story = { ...stage, app, visitor: new Visitor(stage.laptop, app), notes: [] };
  });
  afterEach((t) => story?.cluster.explainFailure(t));
  after(async () => {
    await story?.visitor.stop();
    await story?.stop();
  });

  for (const step of steps.filter(({ isFor }) => isFor?.(app) ?? true)) {
    void test(step.name, async (t) => {
      // Otherwise each later step would wait for its timeout.
      if (failedStep !== undefined) return t.skip(`an earlier step failed: ${failedStep}`);
      failedStep = step.name;
      await runStep(story ?? assert.fail('the story did not start'), step, t);
      failedStep = undefined;
    });
  }
}

async function runStep(story: Story, step: Step, t: TestContext): Promise<void> {
  let report: Report;
  const leave = story.visitor.addCrowd(step.replacesApp ? crowdSize : 0);
  try {
    await step.run(story, t);
    // A request that started during the step belongs to its report.
    await story.visitor.nextVisit();
  } finally {
    await leave();
    report = story.visitor.takeReport();
    t.diagnostic(describeVisits(report.visits));
    if (story.app.webSocket !== undefined) t.diagnostic(`WebSocket: ${JSON.stringify(report.webSocket)}`);
  }

  assert.deepEqual([...new Set(report.wrongContent)], [], 'the visitor saw wrong content');
  if (step.hasDowntime) return;
  assert.deepEqual(failuresOf(report.visits), [], 'requests of the visitor failed');
  if (!step.replacesApp) assert.equal(report.webSocket.closed, 0, 'the WebSocket closed');
}

async function deploy(story: Story, t: TestContext): Promise<void> {
  await deployStack(story);

  // Without a health check, `stack deploy` can return before the app works.
  const browser = new Browser(story.laptop);
  const sinceMs = performance.now();
  const failures = new Set<string>();
  await waitFor('the first page', async () => {
    const { status } = await browser.request('/', '--location');
    if (status === '200') return true;
    failures.add(status);
    throw new Error(`the result is ${status}`);
  });
  const delayS = ((performance.now() - sinceMs) / 1000).toFixed(1);
  if (story.app.isServedAfterWait) assert.deepEqual([...failures], [], 'the first request after the deployment failed');
  if (failures.size > 0)
    t.diagnostic(`after the deployment, the first page failed for ${delayS} s: ${[...failures].join(', ')}`);

  await story.app.setUp?.(browser);
  await story.visitor.untilServed();
}

async function write(story: Story, label: string): Promise<void> {
  const session = await logIn(story);
  const note = createNote(label);
  story.notes = [...story.notes, note];

  story.visitor.allow(story.notes);
  await session.write(note);
  story.visitor.expect(story.notes);

  await story.visitor.untilServed();
  await assertUploads(story, session);
}

async function mistypeTag(story: Story): Promise<void> {
  const image = imageInCompose(story);
  const before = await containersOf(story);

  await replaceInCompose(story, image, `${image}-typo`);
  await assert.rejects(deployStack(story), /could not pull \S+-typo/);
  assert.equal(await containersOf(story), before);

  // The next step deploys the file.
  await replaceInCompose(story, `${image}-typo`, image);
}

async function mistypePassword(story: Story): Promise<void> {
  const setting = `${story.app.passwordVariable}: `;

  await replaceInCompose(story, setting, `${setting}wrong-`);
  await assert.rejects(deployStack(story), /500[^]*rolled back to deployment 1/);
  assert.equal((await new Browser(story.laptop).request(...story.app.page)).status, '200');

  await replaceInCompose(story, `${setting}wrong-`, setting);
  await story.visitor.untilServed();
}

async function update(story: Story): Promise<void> {
  const previousVersion = await (await logIn(story)).version();
  await replaceInCompose(story, imageInCompose(story), story.app.update.image);

  const pull = story.pausePulls();
  const useDuringPull = async (): Promise<void> => {
    await waitFor('the pull of the new image', pull.isWaiting);
    assert.equal(await (await logIn(story)).version(), previousVersion, 'the old version must serve during the pull');
  };
  await Promise.all([deployStack(story), useDuringPull().finally(pull.resume)]);

  const session = await assertIntact(story);
  assert.notEqual(await session.version(), previousVersion);
  // The new version must accept a write too.
  await write(story, 'updated');
}

async function backUp(story: Story): Promise<void> {
  await story.server.must('mkdir /srv/backups');
  await story.ctl('backup', 'target', 'add', 'local', '/srv/backups');

  const output = await story.ctl('backup', 'run', story.app.name);
  for (const service of servicesWithData(story)) assert.match(output, new RegExp(`saved \\w+ with .*${service}/0`));
  story.backup = { notes: story.notes, id: extract(output, /\bsaved ([0-9a-f]{8})\b/) };
}

async function destroy(story: Story): Promise<void> {
  const { app, compose, visitor } = story;
  assert.notEqual(await findFilesWithNotes(story), '', 'the search must find the data while it exists');

  await story.ctl('stack', 'delete', app.name, '--yes', '--wait');
  visitor.expectNoApp();
  for (const volume of Object.keys(compose.volumes))
    await story.ctl('volume', 'delete', `${app.name}_${volume}`, '--yes');

  // The check of a backup has a copy of the data until it ends.
  await waitFor('the end of all copies of the data', async () => {
    assert.equal(await findFilesWithNotes(story), '');
    return true;
  });
}

/** Follows "Restore a service that you have deleted" in docs/guides/restore.md. */
async function restore(story: Story): Promise<void> {
  const { compose, projectDir, server, visitor } = story;
  const backup = story.backup ?? assert.fail('no step has made a backup');
  story.notes = backup.notes;
  visitor.expect(story.notes);

  const stopped = Object.keys(compose.services).map((service) => [service, { deploy: { replicas: 0 } }]);
  await server.write(`${projectDir}/stopped.yaml`, stringify({ services: Object.fromEntries(stopped) }));
  await deployStack(story, '-f', 'compose.yaml', '-f', 'stopped.yaml');
  await story.ctl('backup', 'restore', story.app.name, backup.id, '--yes');
  await deployStack(story, '-f', 'compose.yaml');

  await assertIntact(story);
}

async function reboot(story: Story): Promise<void> {
  await story.server.reboot();
  await assertIntact(story);
}

/** Returns the image that the updated service has at the start of the story. */
function imageInCompose({ app, compose }: Story): string {
  return compose.services[app.update.service]?.image ?? '';
}

async function replaceInCompose({ projectDir, server }: Story, previous: string, next: string): Promise<void> {
  const file = `${projectDir}/compose.yaml`;
  await server.write(file, (await server.read(file)).replace(previous, next));
}

/** Returns the ids of the running containers of the updated service. */
async function containersOf({ app, server }: Story): Promise<string> {
  return (
    await server.must(`docker ps --quiet --filter label=photoncloud.service=${app.name}-${app.update.service}`)
  ).trim();
}

async function deployStack(story: Story, ...flags: string[]): Promise<void> {
  const { name, deployFlags = [] } = story.app;
  await story.ctl('stack', 'deploy', name, ...deployFlags, ...flags);
}

/** Logs in with a new browser, so that no cookie replaces the stored password. */
function logIn({ app, laptop }: Story): Promise<Session> {
  return app.logIn(new Browser(laptop));
}

/** Waits until the updated app serves the visitor, then checks its image, its login and its uploads. */
async function assertIntact(story: Story): Promise<Session> {
  const { app, digests, server, visitor } = story;
  await visitor.untilServed();

  const imageIds = `docker inspect --format '{{.Image}}' ${await containersOf(story)}`;
  const running = await server.must(`docker image inspect --format '{{index .RepoDigests 0}}' $(${imageIds})`);
  assert.equal(running.trim(), `${app.update.image.split(':')[0]}@${digests.get(app.update.image)}`);

  const session = await logIn(story);
  await assertUploads(story, session);
  return session;
}

async function assertUploads({ notes }: Story, session: Session): Promise<void> {
  if (!session.readUpload) return;
  for (const note of notes) assert.equal(await session.readUpload(note), note);
}

function servicesWithData({ app, compose }: Story): string[] {
  const services = Object.entries(compose.services).filter(([, service]) => service.volumes !== undefined);
  return services.map(([name]) => `${app.name}-${name}`);
}

/** Returns the paths of the files in Docker's volumes that have a note, each on one line. */
async function findFilesWithNotes({ notes, server }: Story): Promise<string> {
  const search = 'grep --recursive --files-with-matches --fixed-strings --file=- /var/lib/docker/volumes';
  return (await server.run(search, { input: notes.join('\n') })).stdout;
}
