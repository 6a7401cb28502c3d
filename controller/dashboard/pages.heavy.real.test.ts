// Every page and tab of the dashboard in Chromium: empty, with 1,000 services, and while each of its requests is
// pending or has failed. With SCREENSHOTS=1, it saves each view in .work/pages.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import type { Request, Route } from 'playwright-core';
import { operationPath } from '#api/user-protocol.ts';
import { checkAccessible } from '#testing/browser.ts';
import { startDashboard } from '#testing/dashboard.ts';
import { waitFor } from '#testing/scratch.ts';
import { fillCluster } from './testing/large-cluster.ts';

const root = `${import.meta.dirname}/../..`;
const most = { requests: 15, elements: 3000 };

/** The addresses of each route with a subject. Tabs are found on the pages. */
const subjects: Record<string, string[]> = {
  '/stacks/:stack': ['/stacks/shop'],
  '/services/:name': ['/services/shop-app-7'],
  '/databases/:name?': ['/databases', '/databases/main'],
  '/jobs/:job?/:run?': ['/jobs', '/jobs/report'],
  '/nodes/:id?': ['/nodes', '/nodes/node-1'],
  '/nodes/:id/logs': ['/nodes/node-1/logs'],
  '/secrets/:first?/:second?': ['/secrets', '/secrets/shop/password'],
  '/advice': [
    '/advice?action=listCertificates',
    '/advice?action=pullStack&input={"stack":"shop"}',
    '/advice?action=readForEdit&input={"kind":"cluster"}',
    '/advice?action=unsealKey',
  ],
};

const addresses = [
  ...readFileSync(`${root}/src/dashboard/routes.ts`, 'utf8').matchAll(/path: '(.*?)(?:\/:tab\?)?'/g),
].flatMap(
  ([, path = '']) => subjects[path] ?? (path.includes(':') ? assert.fail(`${path} needs an entry in subjects`) : path),
);

const { api, browser, logIn } = await startDashboard();
const page = await logIn({ role: 'admin' });
const { faults } = browser;
/** The requests that the page waits for. */
const open = new Set<Request>();
/** The requests of operations since the page was loaded, by their name and input. */
const sent = new Map<string, Request>();
/** Of each page with 1,000 services: its texts, and the responses to its requests. */
const loaded = new Map<
  string,
  { texts: Set<string>; responses: Map<string, { status: number; contentType: string; body: Buffer }> }
>();

const isOperation = (url: string): boolean => url.includes(operationPath(''));
/** Two parts of a page share a query, even if they order its fields differently. */
const idOf = (request: Request): string =>
  `${request.url().split('/').at(-1)} ${request.postData()?.slice(1, -1).split(',').sort().join() ?? null}`;
const isStream = (request: Request): boolean =>
  request.resourceType() === 'fetch' && /^(read-logs |.* null$)/.test(idOf(request));

page.on('request', (request) => isStream(request) || open.add(request));
page.on('requestfailed', (request) => open.delete(request));
page.on(
  'requestfinished',
  (request) => open.delete(request) && isOperation(request.url()) && sent.set(idOf(request), request),
);

/**
 * The texts of the page, without those that change by themselves, the notices of failed requests, and the problems
 * shown instead.
 */
const readTexts = `[...document.querySelectorAll('main *:not(time, time *, [role=log] *, [role=alert] *, .banner *, .problem *, .u-legend *)')]
  .map((one) => [...one.childNodes].map((node) => (node.nodeType === Node.TEXT_NODE ? node.data : '')).join('').trim())
  .filter((text) => /\\w/.test(text))`;

/** The controls that a user can't see whole without scrolling sideways. */
const readClipped = `[...document.querySelectorAll('main :is(button, .button, input, select)')]
  .filter((one) => one.getBoundingClientRect().right > (one.closest('.scroll') ?? document.body).getBoundingClientRect().right + 1)
  .map((one) => one.innerText || one.ariaLabel)`;

/** The hashes, whole commit ids and JSON that the page shows. Only a command to copy and an editor may have them. */
const readRawValues = `[...document.querySelectorAll('main *:not(.command *, .code *, [role=log] *)')]
  .filter((one) => one.checkVisibility())
  .flatMap((one) => [...one.childNodes].flatMap((node) => (node.nodeType === Node.TEXT_NODE ? node.data : [])))
  .filter((text) => /[0-9a-f]{16}|[{[]\\s*"/.test(text))`;

/** Waits until only `held` requests are open, even after the page has drawn the responses. */
async function quiet(held: readonly Route[] = []): Promise<void> {
  const isQuiet = (): boolean => [...open].every((request) => held.some((route) => route.request() === request));
  const drawn = 'new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(() => resolve(true))))';
  await waitFor('the responses', async () => isQuiet() && (await page.evaluate<boolean>(drawn)) && isQuiet());
}

async function load(address: string): Promise<void> {
  // The last requests of the previous page never end.
  await page.goto('about:blank');
  open.clear();
  sent.clear();
  await page.goto(api.url() + address);
  await page.locator('h1').waitFor();
}

async function save(name: string): Promise<void> {
  if (process.env['SCREENSHOTS'] === '1')
    await page.screenshot({ path: `${root}/.work/pages/${name.replaceAll(/\W+/g, '-')}.png`, fullPage: true });
}

/** Checks the page in the dark on a phone, and in the light on a wide screen. */
async function inspect(view: string): Promise<void> {
  for (const [colorScheme, width] of [['dark', 375] as const, ['light', 1280] as const]) {
    await page.setViewportSize({ width, height: 800 });
    await page.emulateMedia({ colorScheme });
    await checkAccessible(page).catch(({ message }: Error) => faults.push(`${view}, ${colorScheme}: ${message}`));
    const clipped = new Set(await page.evaluate<string[]>(readClipped));
    if (clipped.size > 0) faults.push(`${view} at ${width} px clips ${[...clipped].join(', ')}`);
    if ((await page.evaluate<number>('document.documentElement.scrollWidth')) > width)
      faults.push(`${view} is wider than ${width} px`);
    await save(`${colorScheme} ${view}`);
  }
}

/** Loads and inspects each address, and each tab that they show. */
async function* visitAll(state: string): AsyncGenerator<string> {
  const all = new Set(addresses);
  for (const address of all) {
    await load(address);
    await waitFor('the whole page', async () =>
      quiet().then(async () => (await page.locator('.loading').count()) === 0),
    );
    yield address;
    await inspect(`${state} ${address}`);
    for (const tab of await page.locator('.tabs a:not([aria-current])').all()) {
      const href = (await tab.getAttribute('href')) ?? '';
      if (addresses.includes(address)) all.add(href);
    }
  }
}

test('every page of an empty cluster is accessible, fits a phone, and shows no error of the controller', async () => {
  for await (const address of visitAll('empty'))
    if ((await page.locator('.banner').count()) > 0) faults.push(`${address} is incomplete`);
});

test('with 1,000 services every page does so too, stays small, and makes no link of what an app wrote', async () => {
  await page.goto('about:blank');
  await fillCluster(api);
  const { body } = await api.call('listServices', {}, { headers: await api.token([{ role: 'viewer' }]) });
  assert.ok((body as unknown[]).length >= 1000);
  for await (const address of visitAll('large')) {
    const responses = [...sent].map(async ([id, request]) => {
      const response = (await request.response()) ?? assert.fail(id);
      return [
        id,
        {
          status: response.status(),
          contentType: response.headers()['content-type'] ?? '',
          body: await response.body(),
        },
      ] as const;
    });
    loaded.set(address, {
      texts: new Set(await page.evaluate<string[]>(readTexts)),
      responses: new Map(await Promise.all(responses)),
    });
    const elements = await page.locator('*').count();
    const requests = [...sent.keys()].filter((id) => !id.startsWith('can-i ')).length;
    if (elements > most.elements) faults.push(`${address} has ${elements} elements`);
    if (requests > most.requests || sent.size > 5 * most.requests)
      faults.push(`${address} sends ${sent.size} requests`);
    if ((await page.locator('.banner').count()) > 0) faults.push(`${address} is incomplete`);
    if ((await page.locator('a[href*=deleteNode], a[href*=hostile]').count()) > 0)
      faults.push(`${address} links an app's output`);
  }
  assert.ok(loaded.has('/stacks/shop/calls') && loaded.has('/stacks/shop/data'));
  assert.match([...(loaded.get('/services/shop-app-7')?.texts ?? [])].join(), /photoncloud-ctl node delete node-1/);
});

test('no page and no dialog shows JSON, a hash or the whole id of a commit', async () => {
  const check = async (view: string): Promise<void> => {
    await waitFor(view, async () => quiet().then(async () => (await page.locator('.loading').count()) === 0));
    const [raw] = await page.evaluate<string[]>(readRawValues);
    if (raw !== undefined) faults.push(`${view} shows ${raw.slice(0, 200)}`);
  };
  // These two list records by their ids, and ask for no decision.
  const exceptions = ['/audit', '/advice?action=listCertificates'];
  for (const address of loaded.keys().filter((address) => !exceptions.includes(address))) {
    await load(address);
    await check(address);
    const openers = page.locator('main button[aria-haspopup=dialog]:enabled:visible');
    for (const label of new Set(await openers.allInnerTexts())) {
      await openers.getByText(label, { exact: true }).first().click();
      await check(`${label} of ${address}`);
      await page.keyboard.press('Escape');
      await page.getByRole('dialog').waitFor({ state: 'detached' });
    }
  }
});

test('while a request is pending or has failed, no page says what it would not say with the response', async () => {
  const tried = new Set<string>();
  for (const [address, { responses, texts }] of loaded) {
    // The tabs of a page share its first requests.
    const keyOf = (id: string): string => `${address.split(/[/?]/)[1]} ${id}`;
    let isInspected = false;
    for (const id of responses.keys()) {
      if (/^(who-am-i|can-i) /.test(id) || tried.has(keyOf(id))) continue;
      tried.add(keyOf(id));
      const held: Route[] = [];
      let hasFailed = false;
      const fail = (route: Route) => route.fulfill({ status: 503 }).catch(() => undefined);
      await page.route(
        ({ href }) => isOperation(href),
        async (route) => {
          const response = responses.get(idOf(route.request()));
          if (idOf(route.request()) === id) await (hasFailed ? fail(route) : held.push(route));
          else await (response ? route.fulfill(response) : route.continue());
        },
      );
      await load(address);
      await waitFor(`${address} to send ${id}`, async () => held.length > 0);
      for (const state of ['pending', 'failed']) {
        await quiet(held);
        const wrong = new Set(
          (await page.evaluate<string[]>(readTexts)).filter(
            (text) => !texts.has(text) && !texts.has(`https://${text}`) && !/^(Unknown|.*…)$/.test(text),
          ),
        );
        if (wrong.size > 0) faults.push(`${address}, with ${id} ${state}, says: ${[...wrong].slice(0, 5).join(' | ')}`);
        await save(`${state} ${address} ${id.slice(0, 36)}`);
        hasFailed = true;
        await Promise.all(held.splice(0).map(fail));
        await page.locator('.banner').waitFor();
      }
      if (!isInspected) await inspect(`failed ${address}`);
      isInspected = true;
      await page.unrouteAll({ behavior: 'ignoreErrors' });
    }
  }
});
