// What the script does with lego's output. A real test runs it with lego.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

const lego = `#!/bin/sh
echo "Get \\"https://dns.example/set?key=a%3Fb\\": $TOKEN and $TOKEN refused, $KEY, ttl $TTL" >&2
exit 1`;

test('the output of lego shows no credentials', (t) => {
  const dir = mkdtempSync(join(tmpdir(), 'photoncloud-order-'));
  t.after(() => rmSync(dir, { recursive: true }));
  writeFileSync(join(dir, 'lego'), lego, { mode: 0o755 });
  const variables = { TOKEN: 'a?b.*[c\\d', KEY: 'first line\nsecond line', TTL: '60' };
  const order = { CERTIFICATE_REQUEST: 'request', DNS_PROVIDER: 'example' };
  const env = { ...variables, ...order, TMPDIR: dir, PATH: `${dir}:${process.env['PATH']}` };

  const script = join(import.meta.dirname, 'order.sh');
  const { status, stdout } = spawnSync('sh', [script, ...Object.keys(variables)], { env, encoding: 'utf8' });
  assert.equal(status, 1);
  assert.deepEqual(stdout.trim().split('\n'), [
    'Get "https://dns.example/set?...": $TOKEN and $TOKEN refused, $KEY',
    '$KEY, ttl 60',
  ]);
});
