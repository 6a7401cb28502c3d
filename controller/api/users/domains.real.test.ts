// The dashboard's settings of domains, in Chromium.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyOf } from '#model/core/keys.ts';
import { certificateJobName } from '#model/ingress/dns-certificates.ts';
import { getRecord } from '#store/read.ts';
import { checkAccessible } from '#testing/browser.ts';
import { startDashboard } from '#testing/dashboard.ts';
import { act } from '#testing/forms.ts';

const { api, logIn } = await startDashboard();
const page = await logIn({ role: 'operator' });
const operator = { headers: await api.token([{ role: 'operator' }]) };

test('with a base domain, a service gets its host name without typing it', async () => {
  await page.goto(`${api.url()}/settings/domains`);
  await page.getByText('No wildcard certificates yet').waitFor();
  await act(page, 'Set the base domain', { Domain: 'Apps.example.org' });
  await page.getByText('NAME.apps.example.org', { exact: true }).waitFor();
  await checkAccessible(page);

  const blog = { name: 'blog', protocol: 'http', ports: { http: 80 }, run: { image: 'blog:1' } };
  await api.put(keyOf('demo', 'service', 'blog'), blog);
  await page.goto(`${api.url()}/services/blog`);
  await act(page, 'Add a domain');
  assert.deepEqual((await getRecord(api, 'service', 'blog'))?.routes, [{ host: 'blog.apps.example.org' }]);
});

test('a certificate shows why its order has failed, and its job is no app', async () => {
  const domain = '*.apps.example.org';
  await api.put(keyOf('demo', 'node', 'n1'), { node_id: 'n1', ip: '10.0.0.1', roles: ['ingress'] });
  await page.goto(`${api.url()}/settings/domains`);
  const credentials = 'CLOUDFLARE_DNS_API_TOKEN=swordfish';
  await act(page, 'Add a certificate', {
    Domains: domain,
    'DNS provider': 'cloudflare',
    'Contents of .env': credentials,
  });

  const at = '2026-12-01T08:00:00.000Z';
  const problem = 'cloudflare: failed to find zone example.org.: the token lacks the permission to read this zone';
  const failure = { problem, count: 1, since: at, retry_at: at };
  const recorded = { job: certificateJobName(domain), revision: 'a'.repeat(16), run_id: 'run', failure };
  await api.put(keyOf('demo', 'cluster'), { ...(await getRecord(api, 'cluster')), dns_certificates: [recorded] });
  await page.goto(`${api.url()}/settings/domains`);
  await page.getByText(problem).waitFor();
  await checkAccessible(page);

  assert.doesNotMatch(JSON.stringify((await api.call('summarizeApps', {}, operator)).body), /photoncloud-tls/);
});
