import assert from 'node:assert/strict';
import { get } from 'node:http';
import { after, before, test } from 'node:test';
import { type RunningCaddy, startCaddy } from '#testing/servers/caddy.ts';
import { freePort } from '#testing/scratch.ts';
import { createLog } from '#platform/log.ts';
import { createCaddyAdmin } from './caddy.ts';
import { caddyConformance } from '#agent/testing/caddy.conformance.ts';
import { handOnWaiting } from './listeners.ts';

let caddy: RunningCaddy;
before(async () => {
  caddy = await startCaddy();
});
after(() => caddy.stop());

caddyConformance('of a real Caddy', () => ({
  admin: () => createCaddyAdmin(caddy.admin),
  kill: () => caddy.kill(),
  restartEmpty: () => caddy.restartEmpty(),
}));

test('route changes under load lose hardly any connections', async () => {
  await handOnWaiting(createLog({ name: 'test', level: 'error', format: 'json' }));
  const port = await freePort();
  const admin = createCaddyAdmin(caddy.admin);
  const change = (body: string): Promise<void> =>
    admin.put('apps/http/servers/load', {
      listen: [`127.0.0.1:${port}`],
      automatic_https: { disable: true },
      routes: [{ handle: [{ handler: 'static_response', body }] }],
    });
  await change('first');
  let answered = 0;
  let lost = 0;
  const over = new AbortController();
  const callers = Array.from({ length: 8 }, async () => {
    while (!over.signal.aborted) {
      await new Promise<void>((resolve) => {
        const request = get({ host: '127.0.0.1', port, agent: false }, (answer) => {
          answer.resume().once('end', () => resolve(void answered++));
        });
        request.once('error', () => resolve(void lost++));
      });
    }
  });
  for (let count = 0; count < 200; count++) await change(String(count));
  over.abort();
  await Promise.all(callers);
  assert.ok(answered > 200, String(answered));
  assert.ok(lost <= 10, `${lost} of ${answered + lost} connections were lost at 200 changes`);
});
