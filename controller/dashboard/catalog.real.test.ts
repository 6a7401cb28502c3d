// The catalog, the list of databases and hidden passwords, in Chromium against the API. The builder is simulated;
// agent/git/git.real.test.ts has the logos of a real repository.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { after, before, mock, test } from 'node:test';
import { crc32, deflateSync } from 'node:zlib';
import { ClusterAgents } from '#api/cluster-agents.ts';
import { keyOf } from '#model/core/keys.ts';
import { publicCatalog } from '#model/stacks/catalogs.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { opContext } from '#ops/testing/context.ts';
import { MemoryGit, putBuilder } from '#ops/testing/git.ts';
import { catalogFiles } from '#ops/testing/templates.ts';
import { checkAccessible, checkFitsPhone } from '#testing/browser.ts';
import { startDashboard } from '#testing/dashboard.ts';
import { submit } from '#testing/forms.ts';

const { api, logIn } = await startDashboard();
const page = await logIn({ role: 'operator' });
const git = new MemoryGit();
/** What a logo has requested from another server. */
const requested: (string | undefined)[] = [];
const thirdParty = createServer(({ url }, response) => void (requested.push(url), response.end()));

/** Returns a black PNG image, with one character for each byte. */
function pngOf(side: number): string {
  const chunk = (type: string, data: Buffer): Buffer => {
    const framed = Buffer.concat([Buffer.alloc(4), Buffer.from(type), data, Buffer.alloc(4)]);
    framed.writeUInt32BE(data.length);
    framed.writeUInt32BE(crc32(framed.subarray(4, -4)), framed.length - 4);
    return framed;
  };
  // One bit for each pixel.
  const header = Buffer.from([0, 0, side >> 8, side & 255, 0, 0, side >> 8, side & 255, 1, 0, 0, 0, 0]);
  const pixels = deflateSync(Buffer.alloc((side / 8 + 1) * side));
  const chunks = [chunk('IHDR', header), chunk('IDAT', pixels), chunk('IEND', Buffer.alloc(0))];
  return `\x89PNG\r\n\x1a\n${Buffer.concat(chunks).toString('latin1')}`;
}

function appFiles(name: string, tag: string, logo: string): Record<string, string> {
  return {
    [`blueprints/${name}/meta.json`]: JSON.stringify({
      description: 'Is an app. Is great.',
      tags: [tag],
      logo: 'a.png',
    }),
    [`blueprints/${name}/a.png`]: logo,
  };
}

before(async () => {
  await putBuilder({ ...opContext(), store: api.store }, 'n1');
  const agents = await new MemoryAgents({ n1: { git } }).openAgents();
  for (const name of ['git', 'findData', 'findContainers', 'hasProject', 'externalNetworks'] as const)
    mock.method(ClusterAgents.prototype, name, agents[name].bind(agents));

  await once(thirdParty.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(thirdParty.address() as AddressInfo).port}`;
  const scripted = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 8 8" onload="location='${url}/onload'">
    <style>@import "${url}/style";</style><use href="${url}/use#a"/><rect x="2" width="4" height="8" fill="red"/></svg>`;
  const many = Array.from({ length: 60 }, (_, at) => appFiles(`tool-${at}`, 'Developer-Tools', pngOf(16)));
  git.push(publicCatalog, {
    ...catalogFiles(),
    ...appFiles('scripted', 'hostile', scripted),
    ...appFiles(
      'nested',
      'hostile',
      scripted.replace('<rect', `<image href="data:image/png;base64,${btoa(pngOf(16_000))}"/><rect`),
    ),
    ...appFiles('bomb', 'hostile', pngOf(16_000)),
    ...appFiles('heavy', 'hostile', pngOf(16).padEnd(300_000)),
    ...appFiles('page', 'hostile', `<html><img src="${url}/page">`),
    ...appFiles('broken', 'hostile', pngOf(16).slice(0, 12)),
    'blueprints/linked/meta.json': JSON.stringify({ tags: ['hostile'], logo: `${url}/logo.png` }),
    ...Object.fromEntries(many.flatMap(Object.entries)),
  });
});

after(() => thirdParty.close());

const button = (name: string) => page.getByRole('button', { name, exact: true });
const cards = () => page.getByRole('list', { name: 'apps' }).getByRole('listitem');

test('an empty catalog offers the public one, whose apps get cards with logos', async () => {
  await page.goto(`${api.url()}/deploy?from=catalog`);
  await button('Add the public catalog').click();
  assert.equal(git.requests.length, 0);
  await submit(page, 'Add the public catalog');
  await cards().filter({ hasText: 'notes' }).first().locator('canvas').waitFor();
  assert.equal(await cards().count(), 24);
  assert.equal(git.requests.filter(({ type }) => type === 'logos').length, 1);
  await checkAccessible(page);

  await button('Show more').click();
  await cards().filter({ hasText: 'tool-9' }).locator('canvas').waitFor();
});

test('a category and a search narrow the cards, and stay after the visit of an app', async () => {
  await button('Wiki').click();
  await page.getByLabel('Search apps').fill('short texts');
  assert.deepEqual(await cards().getByRole('link').allInnerTexts(), ['notes']);
  await cards().click();
  await page.getByText('Harbour Licence').waitFor();
  await page.goBack();
  assert.equal(await page.getByLabel('Search apps').inputValue(), 'short texts');

  await button('Developer tools').click();
  await page.getByText('No app of this category matches the search').waitFor();
});

test('a hostile logo runs no script and fetches nothing, and one that is too large or no image is a letter', async () => {
  await page.goto(`${api.url()}/deploy?from=catalog&category=hostile`);
  await cards().filter({ hasText: 'scripted' }).locator('canvas').waitFor();
  await checkAccessible(page);
  await checkFitsPhone(page);
  assert.deepEqual([await cards().count(), await cards().locator('[data-letter]').count()], [7, 6]);
  assert.equal(await page.locator('main :is(img, svg, object, iframe)').count(), 0);
  assert.deepEqual(requested, []);
  await page.setViewportSize({ width: 1280, height: 800 });
});

test('the databases of a compose file are listed, and get no database of another app', async () => {
  const text = `services:
  web: { image: localhost/web:1, depends_on: [db, cache] }
  db: { image: postgres:17 }
  cache: { image: redis:8 }
  client: { image: postgres:17, command: [sleep, infinity] }`;
  const files = { '/app/compose.yaml': { kind: 'file', text } };
  const bundle = { names: ['compose.yaml'], directory: '/app', env_files: [], profiles: [], variables: {}, files };
  const certificate = await api.certificate('admin');
  const { body, status } = await api.call('deployStack', { stack: 'shop', bundle, keepImages: true }, { certificate });
  assert.equal(status, 200, JSON.stringify(body));

  await page.goto(`${api.url()}/databases`);
  const rows = page.getByRole('table', { name: 'servers of apps' }).locator('tbody tr');
  await rows.filter({ hasText: 'shop-db' }).getByRole('link', { name: 'shop-web' }).waitFor();
  assert.deepEqual(await rows.locator('td:first-child').allInnerTexts(), ['shop-cache', 'shop-db']);
  assert.equal((await page.getByText('No databases yet').count()) + (await button('Create a database').count()), 0);
  await checkAccessible(page);
});

test("a password in a URL or a command is not on a service's page until the user asks for it", async () => {
  const run = {
    image: 'localhost/web:1',
    command: ['serve', '--queue', 'amqp://app:s3cret@queue'],
    env: { DATABASE_URL: 'postgres://app:s3cret@db/shop', ADMIN_TOKEN: 's3cret', MODE: 'demo' },
  };
  await api.put(keyOf('demo', 'service', 'plain'), { name: 'plain', protocol: 'tcp', ports: {}, run });
  await page.goto(`${api.url()}/services/plain/settings`);
  await page.getByRole('cell', { name: 'postgres://app:(hidden)@db/shop' }).waitFor();
  assert.doesNotMatch(await page.content(), /s3cret/);

  await button('Show the values').click();
  await page.getByRole('cell', { name: run.env.DATABASE_URL }).waitFor();
});

test('the review of a grant has the whole digest of the image, once the operator asks for it', async () => {
  const image = `localhost/tool:1@sha256:${'0a'.repeat(32)}`;
  const record = { name: 'tool', protocol: 'tcp', ports: {}, run: { image, privileged: true } };
  await api.put(keyOf('demo', 'service', 'tool'), record);
  await page.goto(`${api.url()}/advice?action=addGrant&input={"services":["tool"]}`);
  await button('Review').click();
  await page.getByRole('dialog').getByRole('button', { name: 'Review' }).click();
  await page.getByText('tool asks for access').waitFor();
  assert.doesNotMatch(await page.getByRole('dialog').innerText(), /0a0a/);

  await page.getByText('The exact image').click();
  assert.equal(await page.getByRole('group', { name: 'Image of tool' }).innerText(), image);
});
