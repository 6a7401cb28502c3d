// The documentation site as `make docs` builds it, in Chromium.
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { dirname, extname, join } from 'node:path';
import { after, before, test } from 'node:test';
import type { Page } from 'playwright-core';
import { type Browser, startBrowser } from '#testing/browser.ts';
import { runProgram } from '#platform/system/exec.ts';

const root = join(import.meta.dirname, '..');
const built = join(root, 'dist/docs');
const types: Record<string, string> = {
  '.html': 'text/html',
  '.js': 'text/javascript',
  '.css': 'text/css',
  '.svg': 'image/svg+xml',
};

/** What users search for, and the guide that answers it. */
const searches = {
  'environment variable': 'environment-variables',
  'bind mount': 'bind-mounts',
  downtime: 'rollouts',
  'high availability': 'high-availability',
  'reverse proxy': 'routes',
  'service discovery': 'service-discovery',
  'audit log': 'audit-log',
  SSO: 'sso',
  'health check': 'health-checks',
  'cron job': 'jobs',
  'disaster recovery': 'disaster-recovery',
  firewall: 'firewall',
  backup: 'volume-backups',
  letsencrypt: 'https',
  'how do I restore my backups': 'restore',
  'migration before deploy': 'jobs',
  'import sql dump': 'move-data',
  'redirect old domain': 'routes',
  'staging password': 'routes',
};

const missing: string[] = [];
// A plain web server, with the site below a path.
const server = createServer((request, response) => {
  const path = new URL(request.url ?? '', 'http://site').pathname.replace(/\/$/, '/index.html');
  readFile(join(built, path.replace(/^\/manual\//, '/'))).then(
    (content) =>
      response.writeHead(200, { 'content-type': types[extname(path)] ?? 'application/octet-stream' }).end(content),
    () => {
      missing.push(path);
      response.writeHead(404).end();
    },
  );
});
let browser: Browser;
let url: string;

before(async () => {
  await runProgram('make', ['-C', root, 'docs']);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/manual/`;
  browser = await startBrowser();
});

after(async () => {
  server.close();
  await browser.close();
  assert.deepEqual([...browser.faults, ...missing], []);
});

async function open(path = ''): Promise<Page> {
  const page = await browser.open();
  await page.goto(url + path);
  // The buttons work once Vue has taken over the page.
  await page.waitForFunction("document.querySelector('#app').__vue_app__ !== undefined");
  return page;
}

const shows = (page: Page, title: string | RegExp): Promise<void> =>
  page.getByRole('heading', { level: 1, name: title }).waitFor();

test('each link and image of the built pages exists, with its anchor, and no page loads anything from another host', () => {
  const files = new Set(globSync('**/*', { cwd: built }));
  const pages = new Map(
    [...files].filter((file) => file.endsWith('.html')).map((file) => [file, readFileSync(join(built, file), 'utf8')]),
  );
  pages.delete('404.html');
  assert.ok(pages.size > 100, `${pages.size} pages`);
  const ids = new Map(
    [...pages].map(([file, html]) => [file, new Set([...html.matchAll(/ id="([^"]+)"/g)].map(([, id]) => id))]),
  );
  const broken = new Set<string>();
  for (const [file, html] of pages)
    for (const [, tag, target = ''] of html.matchAll(/<(\w+) (?:[^>]*? )?(?:href|src)="([^"]*)"/g)) {
      if (target.startsWith('data:') || (tag === 'a' && /^[a-z]+:/.test(target))) continue;
      const [name = '', anchor] = target.split('#');
      const path = name === '' ? file : join(dirname(file), name.replace(/\/$/, '/index.html'));
      if (!files.has(path) || (anchor !== undefined && !ids.get(path)?.has(anchor))) broken.add(`${file}: ${target}`);
    }
  assert.deepEqual([...broken], []);
});

test('the sidebar has the five parts, and leads to a guide, a generated page and a file outside docs/', async () => {
  const page = await open();
  const sidebar = page.locator('.VPSidebar');
  assert.deepEqual(await sidebar.locator('.level-0 > .item .text').allInnerTexts(), [
    'Getting started',
    'Concepts',
    'Guides',
    'Reference',
    'Development',
  ]);
  await sidebar.getByText('Security', { exact: true }).last().click();
  await sidebar.getByRole('link', { name: 'Node policy' }).click();
  await shows(page, 'Limit what the cluster may do on a machine');
  await sidebar.getByRole('link', { name: 'Records and manifests' }).click();
  await sidebar.getByRole('link', { name: 'Service', exact: true }).click();
  await shows(page, /^Service/);
  await sidebar.getByRole('link', { name: 'Prometheus metrics' }).click();
  await page.getByRole('link', { name: 'examples/alerts.yaml' }).click();
  await page.getByText('alert: NodeLost').waitFor();
  await sidebar.getByText('Development').click();
  await sidebar.getByRole('link', { name: 'Contributing' }).click();
  await shows(page, 'Contributing');
});

test('a search for a standard term has its guide among the first three results', async () => {
  const page = await open();
  for (const [term, guide] of Object.entries(searches)) {
    await page.getByRole('button', { name: 'Search' }).click();
    await page.locator('#localsearch-input').fill(term);
    const results = page.locator('.VPLocalSearchBox a.result');
    await results.first().waitFor();
    const first = await Promise.all(
      (await results.all()).slice(0, 3).map(async (link) => (await link.getAttribute('href')) ?? ''),
    );
    assert.ok(first.join().includes(`/guides/${guide}.html`), `${term}: ${first.join(', ')}`);
    await page.locator('#localsearch-input').fill('');
    await results.first().waitFor({ state: 'detached' });
    await page.keyboard.press('Escape');
  }
});

test('on a phone, the menu and the search lead to pages, and no page is wider than the screen', async () => {
  const page = await open('reference/records/service.html');
  await page.setViewportSize({ width: 375, height: 740 });
  const fits = async (): Promise<void> =>
    assert.equal(await page.evaluate('document.documentElement.scrollWidth'), 375, page.url());
  await fits();
  await page.getByText('Menu', { exact: true }).click();
  await page.locator('.VPSidebar').getByRole('link', { name: 'Threat model' }).click();
  await shows(page, 'Security and threat model');
  await fits();
  await page.getByRole('button', { name: 'Search' }).click();
  await page.locator('#localsearch-input').fill('cosign');
  await page.locator('.VPLocalSearchBox a.result').first().click();
  await shows(page, 'Limit what the cluster may do on a machine');
  await fits();
});
