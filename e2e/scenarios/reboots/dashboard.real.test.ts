// The maintenance window in the dashboard: Chromium, and a controller's API on a store in memory.
import { test } from 'node:test';
import { checkAccessible } from '#testing/browser.ts';
import { startDashboard } from '#testing/dashboard.ts';
import { keyOf } from '#model/core/keys.ts';

const { api, logIn } = await startDashboard();

test('an operator sets and removes the window, and learns of a wrong schedule and of a machine without an updater', async () => {
  await api.put(keyOf('demo', 'node', 'node-1'), { node_id: 'node-1', ip: '127.0.0.1' });
  const page = await logIn({ role: 'operator' });
  const dialog = page.getByRole('dialog');
  await page.goto(`${api.url()}/settings/maintenance`);
  await page.getByRole('button', { name: 'Set a window' }).click();
  await dialog.getByLabel('Time zone').fill('Europe/Berlin');

  await dialog.getByLabel('Schedule').fill('sunday');
  await dialog.getByRole('button', { name: /Set a window/ }).click();
  await dialog.getByText('must be five fields').waitFor();
  await checkAccessible(page);

  await dialog.getByLabel('Schedule').fill('30 3 * * 6');
  await dialog.getByRole('button', { name: /Set a window/ }).click();
  await dialog.waitFor({ state: 'hidden' });
  await page.getByText('30 3 * * 6 in Europe/Berlin, for 4 h').waitFor();
  await page.getByText('the window does not update node-1').waitFor();
  await checkAccessible(page);

  await page.getByRole('button', { name: 'Remove the window' }).click();
  await dialog.getByRole('button', { name: 'Remove the window' }).click();
  await page.getByText('Machines are not updated automatically').waitFor();
});
