// The dashboard's pages for variables and for the defaults of the cluster, in Chromium against the API.
import assert from 'node:assert/strict';
import { before, mock, test } from 'node:test';
import type { Page } from 'playwright-core';
import { ClusterAgents } from '#api/cluster-agents.ts';
import { checkAccessible } from '#testing/browser.ts';
import { startDashboard } from '#testing/dashboard.ts';
import { act, fillIn, submit } from '#testing/forms.ts';
import { keyOf } from '#model/core/keys.ts';
import { builderRole } from '#model/stacks/git.ts';
import { readStackVariables, stackVariables } from '#ops/index.ts';
import { MemoryAgents, putAlive } from '#ops/testing/agents.ts';
import { collect, opContext } from '#ops/testing/context.ts';
import { MemoryGit } from '#ops/testing/git.ts';

const { api, logIn } = await startDashboard();
const git = new MemoryGit();
const compose = 'services: { web: { image: localhost/web, env_file: .env } }';
const operator = { name: 'olga', roles: [{ role: 'operator' }] } as const;
const context = api.apis[0]?.contextOf(operator, new AbortController().signal) ?? assert.fail();
let page: Page;

before(async () => {
  await api.put(keyOf('demo', 'node', 'n1'), { node_id: 'n1', ip: '10.0.0.1', api_port: 9102, roles: [builderRole] });
  await putAlive({ ...opContext(), store: api.store }, 'n1');
  const agents = await new MemoryAgents({ n1: { git } }).openAgents();
  for (const name of ['git', 'findData', 'findContainers', 'hasProject', 'externalNetworks'] as const)
    mock.method(ClusterAgents.prototype, name, agents[name].bind(agents));

  const files = { '/shop/compose.yaml': { kind: 'file', text: compose } };
  const bundle = { names: ['compose.yaml'], directory: '/shop', env_files: [], profiles: [], variables: {}, files };
  const headers = await api.token([{ role: 'operator' }]);
  assert.equal((await api.call('deployStack', { stack: 'shop', bundle }, { headers })).status, 200);
  page = await logIn({ role: 'operator' });
});

const visit = (path: string, on = page) => on.goto(api.url() + path);
const button = (name: string, on = page) => on.getByRole('button', { name, exact: true });
const environment = async () => (await collect(stackVariables(context, { stack: 'shop' }))).result[0]?.variables;

test('a pasted .env is refused with its line, and then deployed', async () => {
  await visit('/stacks/shop/variables');
  await fillIn(page, 'Import .env', { 'Contents of .env': 'A=1\nB=pa$word' });
  await page.getByRole('dialog').getByText('line 2 has a dollar sign').waitFor();
  await page.getByLabel('Contents of .env').fill("A=1\nB='pa$word\n'");
  await submit(page, 'Import .env');
  await page.getByRole('cell', { name: 'B', exact: true }).waitFor();
  await visit('/stacks/shop/deployments');
  await page.getByText('succeeded').nth(1).waitFor();
  assert.deepEqual(await environment(), { A: '1', B: 'pa$word\n' });
});

test('an operator sets a default, shares and deploys it; a deployer sees and overrides it, and shares nothing', async () => {
  await visit('/settings/variables');
  await act(page, 'Import .env', { 'Contents of .env': 'SMTP=swordfish\nTZ=UTC' });
  await act(page, 'Share', { Stack: 'shop' });
  const notice = page.getByText('shop is not yet deployed with its current defaults');
  await notice.waitFor();
  await button('Show the values').click();
  await page.getByText('swordfish').waitFor();
  await checkAccessible(page);
  await act(page, 'Deploy');
  await notice.waitFor({ state: 'detached' });

  const deployer = await logIn({ role: 'deployer', stack: 'shop' });
  await visit('/stacks/shop/variables', deployer);
  await button('Show the values', deployer).click();
  await deployer.getByText('swordfish').waitFor();
  assert.equal(await button('Stop sharing', deployer).or(button('Inherit a default', deployer)).count(), 0);
  await act(deployer, 'Override', { Value: 'own' });
  await deployer.getByText("replaced by the stack's own value").waitFor();

  await visit('/stacks/shop/variables');
  await act(page, 'Inherit a default');
  await notice.waitFor();
  await checkAccessible(page);
  await act(page, 'Stop sharing');
  await visit('/settings/variables');
  await act(page, 'Remove');
  await page.getByRole('cell', { name: 'SMTP' }).waitFor({ state: 'detached' });
});

test('the form for a repository takes a pasted .env, and waits until it is valid', async () => {
  const url = 'https://git.example.org/ada/blog.git';
  git.push(url, { 'compose.yaml': compose });
  await visit('/deploy?from=repository');
  await page.getByLabel('Repository', { exact: true }).fill(url);
  await page.getByLabel('Stack', { exact: true }).fill('blog');
  await page.getByText('Paste a .env file').click();
  await page.getByLabel('Contents of .env').fill('not valid');
  await page.getByText('line 1 is not NAME=VALUE').waitFor();
  assert.ok(await button('Deploy').isDisabled());

  await page.getByLabel('Contents of .env').fill('A=1');
  await checkAccessible(page);
  await button('Deploy').click();
  await submit(page, 'Deploy', 'Follow the deployment');
  assert.deepEqual((await readStackVariables(context, { stack: 'blog' })).values, { A: '1' });
});
