// Stories of deployments, whose writer and leader are killed at every write. No kill may change how a story ends.
// By default, one run of a story has all kills. With `SOAK=1`, each kill also gets a run of its own.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type App, deploy, remove, rollBack, setVariable } from '#e2e/sim/world/deployer.ts';
import { fatalValue, type Quality } from '#e2e/sim/world/images.ts';
import { isSoak } from '#model/testing/rounds.ts';
import { type Ending, type Killer, ScriptedStack } from './scripted-stack.ts';

/** Each call of `app` publishes the next version of the image, beginning with 1. */
type Play = (shop: ScriptedStack, app: (quality?: Quality, fields?: Omit<App, 'image'>) => App) => Promise<void>;

const host = 'shop.example';
/** By then the rollout of a service has failed by itself. */
const rolloutDeadlineMs = 660_000;

function story(name: string, play: Play, ending: Ending): void {
  const run = async (killer: Killer, kills: string): Promise<ScriptedStack['writes']> => {
    const shop = new ScriptedStack(killer);
    try {
      await play(shop, (quality, fields) => ({ image: shop.world.images.publish(quality), ...fields }));
      assert.deepEqual(await shop.settle(), ending);
      return shop.writes;
    } catch (cause) {
      throw new Error(`failed with ${kills}`, { cause });
    } finally {
      shop.world.close();
    }
  };

  test(name, async () => {
    const writes = await run(() => undefined, 'no kill');
    // The successor repeats the write that was not sent, and so dies after it.
    await run((_victim, index) => (index % 2 === 0 ? 'before' : 'after'), 'kills before and after each write');
    if (!isSoak) return;

    for (const victim of ['writer', 'leader'] as const)
      for (let write = 0; write < writes[victim]; write++)
        for (const kill of ['before', 'after'] as const)
          await run(
            (program, index) => (program === victim && index === write ? kill : undefined),
            `a kill of the ${victim} ${kill} write ${write}`,
          );
  });
}

story(
  'a first deployment and an update of two services succeed',
  async (shop, app) => {
    await shop.install();
    await shop.run(deploy({ web: app('works', { host }), db: app('works', { data: 'volume' }) }));
    await shop.settle();
    await shop.run(deploy({ web: app('works', { host }), db: app('works', { data: 'volume' }) }));
  },
  { outcomes: ['succeeded', 'succeeded'], running: { 'shop-web': 3, 'shop-db': 4 } },
);

story(
  'a tag that no node can pull changes no service',
  async (shop, app) => {
    await shop.install({ web: app(), api: app() });
    await shop.run(deploy({ web: app(), api: app('unpullable') }));
  },
  { outcomes: ['failed'], running: { 'shop-web': 1, 'shop-api': 2 } },
);

story(
  'a crashing image without data rolls the whole stack back, twice in a row',
  async (shop, app) => {
    await shop.install({ web: app(), api: app() });
    await shop.run(deploy({ web: app(), api: app('crashes'), added: app() }));
    await shop.settle();
    await shop.run(deploy({ web: app('crashes') }));
  },
  { outcomes: ['rolled back', 'rolled back'], running: { 'shop-web': 1, 'shop-api': 2 } },
);

story(
  'a crashing image on a volume stays, twice in a row',
  async (shop, app) => {
    await shop.install({ db: app('works', { data: 'volume' }) });
    await shop.run(deploy({ db: app('crashes', { data: 'volume' }) }));
    await shop.settle();
    await shop.run(deploy({ db: app('crashes', { data: 'volume' }) }));
    await shop.wait(rolloutDeadlineMs);
  },
  { outcomes: ['failed', 'failed'], running: {}, hasProblem: true },
);

story(
  'a crashing image on a volume stays if the next deployment drops its service, and fails too',
  async (shop, app) => {
    await shop.install({ web: app('works', { data: 'migrated' }), db: app('works', { data: 'volume' }) });
    await shop.run(deploy({ db: app('crashes', { data: 'volume' }) }));
    await shop.settle();
    await shop.run(deploy({ web: app('crashes', { data: 'migrated' }) }));
    await shop.wait(rolloutDeadlineMs);
  },
  { outcomes: ['failed', 'failed'], running: { 'shop-web': 1 }, hasProblem: true },
);

story(
  'a canary after a crashing image on a database does not start the first image again',
  async (shop, app) => {
    await shop.install({ web: app('works', { data: 'database' }) });
    await shop.run(deploy({ web: app('crashes', { data: 'database', update: { order: 'stop-first' } }) }));
    await shop.settle();
    await shop.run(deploy({ web: app('works', { data: 'database', update: { canary: 1 } }) }));
  },
  { outcomes: ['failed', 'succeeded'], running: { 'shop-web': 3 } },
);

story(
  'a crashing image does not roll back the working one beside it that has used a volume, but a user does',
  async (shop, app) => {
    await shop.install({ web: app(), db: app('works', { data: 'volume' }) });
    await shop.run(deploy({ web: app('crashes'), db: app('works', { data: 'volume' }) }));
    assert.deepEqual((await shop.settle()).running, { 'shop-web': 1, 'shop-db': 4 });
    await shop.run(rollBack);
  },
  { outcomes: ['failed', 'succeeded'], running: { 'shop-web': 1, 'shop-db': 2 } },
);

story(
  'a crashing image with a database rolls back while the previous one still serves',
  async (shop, app) => {
    await shop.install({ web: app('works', { data: 'database' }) });
    await shop.run(deploy({ web: app('crashes', { data: 'database' }) }));
  },
  { outcomes: ['rolled back'], running: { 'shop-web': 1 } },
);

story(
  'a crashing image stays after its migration',
  async (shop, app) => {
    await shop.install({ web: app('works', { data: 'migrated' }) });
    await shop.run(deploy({ web: app('works', { data: 'migrated' }) }));
    await shop.settle();
    await shop.run(deploy({ web: app('crashes', { data: 'migrated' }) }));
  },
  { outcomes: ['succeeded', 'failed'], running: { 'shop-web': 2 }, hasProblem: true },
);

story(
  'a renamed service replaces the previous one',
  async (shop, app) => {
    await shop.install({ web: app('works', { host }), api: app() });
    await shop.run(deploy({ site: app('works', { host }) }));
  },
  { outcomes: ['succeeded'], running: { 'shop-site': 3 } },
);

story(
  'a variable that crashes an app on a volume is rolled back',
  async (shop, app) => {
    await shop.install({ web: app(), db: app('works', { data: 'volume' }) });
    await shop.run(setVariable('hello'));
    await shop.settle();
    await shop.run(setVariable(fatalValue));
  },
  { outcomes: ['succeeded', 'rolled back'], running: { 'shop-web': 1, 'shop-db': 2 } },
);

story(
  'a fix supersedes a deployment that crashes',
  async (shop, app) => {
    await shop.install({ web: app(), api: app() });
    await shop.run(deploy({ web: app('crashes'), added: app() }));
    await shop.untilState('verifying');
    await shop.run(deploy({ web: app() }));
  },
  { outcomes: ['superseded', 'succeeded'], running: { 'shop-web': 5 } },
);

story(
  'a deployment prunes the service that the one before it has not written yet',
  async (shop, app) => {
    const web = app();
    await shop.install({ web });
    await shop.run(deploy({ web: app('slow'), added: app() }));
    await shop.untilState('rolling_out');
    await shop.run(deploy({ web }));
  },
  { outcomes: ['superseded', 'succeeded'], running: { 'shop-web': 1 } },
);

story(
  'a second crashing image on a volume stays if it supersedes the first',
  async (shop, app) => {
    await shop.install({ db: app('works', { data: 'volume' }) });
    await shop.run(deploy({ db: app('crashes', { data: 'volume' }) }));
    await shop.untilState('verifying');
    await shop.run(deploy({ db: app('crashes', { data: 'volume' }) }));
  },
  { outcomes: ['superseded', 'failed'], running: {}, hasProblem: true },
);

for (const [quality, outcome] of [
  ['unpullable', 'failed'],
  ['crashes', 'rolled back'],
] as const)
  story(
    `a rename is a problem if the deployment that has superseded it has ${outcome}, until it is deployed again`,
    async (shop, app) => {
      await shop.install({ web: app() });
      const rename = deploy({ site: app('slow') });
      await shop.run(rename);
      await shop.untilState('verifying');
      await shop.run(deploy({ site: app(quality) }));
      assert.ok((await shop.settle()).hasProblem);
      await shop.run(rename);
    },
    { outcomes: ['superseded', outcome, 'succeeded'], running: { 'shop-site': 2 } },
  );

story(
  'a deletion cancels a deployment, and leaves no service',
  async (shop, app) => {
    await shop.install({ web: app(), db: app('works', { data: 'volume' }) });
    await shop.run(deploy({ web: app('slow'), db: app('works', { data: 'volume' }) }));
    await shop.untilState('verifying');
    await shop.run(remove);
  },
  { outcomes: ['cancelled'], running: {} },
);

const beforeFailure = ['preparing', 'rolling_out', 'verifying'] as const;
const afterFailure = ['rolling_back', 'verifying_rollback'] as const;
const rolledBack: Ending = { outcomes: ['rolled back'], running: { 'shop-web': 1 } };
const nodeLosses = [
  [
    'a working image succeeds',
    'slow',
    { data: 'database' },
    beforeFailure,
    { outcomes: ['succeeded'], running: { 'shop-web': 2 } },
  ],
  ['a crashing image without data rolls back', 'crashes', {}, [...beforeFailure, ...afterFailure], rolledBack],
  [
    'a crashing image with a database stays',
    'crashes',
    { data: 'database' },
    beforeFailure,
    { outcomes: ['failed'], running: {}, hasProblem: true },
  ],
  [
    'an image that could not reach its volume rolls back',
    'slow',
    { data: 'volume' },
    ['preparing'],
    { ...rolledBack, running: {}, hasProblem: true },
  ],
] as const;

for (const [result, quality, fields, states, ending] of nodeLosses)
  for (const state of states)
    test(`if the node of the old instance is lost in the state ${state}, ${result}`, async (t) => {
      const shop = new ScriptedStack(() => undefined, ['node-2', 'node-3']);
      const { images } = shop.world;
      t.after(() => shop.world.close());
      await shop.install({ web: { image: images.publish(), ...fields } });

      shop.loseNodeIn(state, 'shop-web');
      await shop.run(deploy({ web: { image: images.publish(quality), ...fields } }));
      await shop.wait(rolloutDeadlineMs);
      assert.ok(shop.world.nodes.some(({ off }) => off));
      assert.deepEqual(await shop.settle(), ending);
    });
