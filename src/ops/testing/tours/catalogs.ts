import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { collect, putAs } from '#ops/testing/context.ts';
import { noDirectories } from '#ops/testing/directories.ts';
import { MemoryGit, putBuilder } from '#ops/testing/git.ts';
import { catalogFiles } from '#ops/testing/templates.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, cluster) => {
  const git = new MemoryGit();
  const url = 'https://git.example.org/ada/apps.git';
  const name = 'ada-apps';
  const context = { ...cluster, directories: noDirectories, openAgents: new MemoryAgents({ n1: { git } }).openAgents };
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'prod',
    created_at: '2026-12-01T00:00:00Z',
  });
  await putBuilder(context, 'n1');
  git.push(url, catalogFiles());
  assert.equal((await ops.addCatalog(context, { url })).name, name);
  assert.equal((await ops.updateCatalog(context, { name })).changed, false);
  assert.equal((await collect(ops.searchApps(context, { words: ['WIKI'] }))).result.length, 1);
  const paths = ['blueprints/notes/logo.svg', 'blueprints/notes/meta.json', 'blueprints/watcher/logo.svg'];
  assert.deepEqual(Object.keys(await ops.readLogos(context, { catalog: name, paths })), paths.slice(0, 1));
  assert.deepEqual((await ops.showApp(context, { template: 'notes' })).generated, ['generated_secret']);
  const input = { stack: 'notes', template: 'notes', hosts: [{ host: 'notes.local' }] };
  assert.equal((await collect(ops.diffApp(context, input))).result.changes[0]?.action, 'create');
  await collect(ops.deployApp(context, input));
  assert.deepEqual(await ops.stackUrls(context, { stack: 'notes' }), [
    'http://notes.local',
    'http://admin-notes.local',
  ]);
  await ops.setBaseDomain(context, { domain: 'apps.example.org' });
  await collect(ops.deployApp(context, { stack: 'wiki', template: 'notes' }));
  await ops.setBaseDomain(context, { domain: 'example.net' });
  await collect(ops.deployApp(context, { stack: 'wiki' }));
  assert.deepEqual(await ops.stackUrls(context, { stack: 'wiki' }), [
    'https://wiki.apps.example.org',
    'https://admin-wiki.apps.example.org',
  ]);
  await ops.removeCatalog(context, { name });
  assert.deepEqual(await ops.listCatalogs(context), []);
};
