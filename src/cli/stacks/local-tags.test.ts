// A deployment restarts a service whose tag names another image on its node.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { stackProject } from '#cli/testing/stack-project.ts';
import { revisionOf } from '#model/apps/revision.ts';
import { keyOf } from '#model/core/keys.ts';
import { putAs } from '#ops/testing/context.ts';

const files = {
  'compose.yaml': `services:
    web: { image: localhost/web:1, pull_policy: never, depends_on: { migrate: { condition: service_completed_successfully } } }
    migrate: { image: localhost/web:1 }
    api: { image: localhost/api:1 }`,
};

async function running(t: TestContext) {
  const shop = await stackProject(t);
  await shop.deploy(files);
  const start = async (name: string, node: string) => {
    const service = await shop.service(name);
    const place = { service: service.name, instance_id: `${name}-${node}`, node_id: node, ip: '10.0.0.1', port: 1 };
    const instance = { ...place, state: 'ready', revision: revisionOf(service) };
    await putAs(shop.context, keyOf('demo', 'instance', service.name, place.instance_id), instance);
  };
  await start('web', 'a');
  await start('api', 'a');
  const restarts = async () => [(await shop.service('web')).restart, (await shop.service('api')).restart];
  return { ...shop, restarts, start };
}

test('a tag that names a new image on the node gives its service one new revision', async (t) => {
  const { agents, deploy, restarts } = await running(t);
  assert.doesNotMatch(await deploy(files), /new image/);
  agents.nodes['a'] = { outdated: ['web-a'] };
  await deploy(files, '--keep-images');
  assert.deepEqual(await restarts(), [undefined, undefined]);

  const text = await deploy(files);
  assert.match(text, /localhost\/web:1 names a new image on a/);
  assert.match(text, /shop-migrate does not run again .* job run shop-migrate/);
  assert.deepEqual(await restarts(), [1, undefined]);

  // The previous instance still runs.
  await deploy(files);
  assert.deepEqual(await restarts(), [1, undefined]);
});

test('a node that does not respond causes a warning, and none restarts the instances of another', async (t) => {
  const { agents, deploy, restarts, start } = await running(t);
  await start('api', 'silent');
  agents.nodes['a'] = { outdated: ['web-a', 'api-silent'] };
  assert.match(await deploy(files), /could not check whether silent has rebuilt images: no response/);
  assert.deepEqual(await restarts(), [1, undefined]);
});
