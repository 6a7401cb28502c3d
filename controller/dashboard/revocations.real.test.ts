// A revocation in Chromium, against the API on a store in memory.
import { test } from 'node:test';
import { checkAccessible } from '#testing/browser.ts';
import { startDashboard } from '#testing/dashboard.ts';
import { keyOf } from '#model/core/keys.ts';

const { api, logIn } = await startDashboard();

test('after a device is deleted, the page names the node that has not confirmed it, until that is dismissed', async () => {
  const device = { address: '10.212.255.254', type: 'device', name: 'laptop', public_key: `${'b'.repeat(42)}A=` };
  await api.put(keyOf('demo', 'node', 'n1'), { node_id: 'n1', ip: '10.212.0.1', state: 'active' });
  await api.put(keyOf('demo', 'peer', device.address), { ...device, via: '10.212.0.1' });
  const page = await logIn({ role: 'operator' });
  await page.getByRole('link', { name: 'Nodes', exact: true }).click();

  const row = page.getByRole('row', { name: 'laptop' });
  await row.getByRole('button', { name: 'Delete' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
  await row.waitFor({ state: 'detached' });

  const alert = page.getByRole('alert').filter({ hasText: 'the previous access may still work' });
  await alert.getByText('node/n1: its agent does not run').waitFor();
  await checkAccessible(page);
  await alert.getByRole('button', { name: 'Dismiss' }).click();
  await alert.waitFor({ state: 'detached' });
});
