import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { contentOf } from '#platform/net/rest-relay.ts';
import { systemClock } from '#platform/time/clock.ts';
import { Rclones } from './rclone.ts';

test("after a change of the machine's CAs, a target in use gets a new rclone, which reads them", async (t) => {
  const dir = mkdtempSync(join(tmpdir(), 'photoncloud-rclone-'));
  const server = createServer((_, response) => response.end());
  const rclones = new Rclones(systemClock);
  t.after(() => {
    rclones.close();
    server.close();
    rmSync(dir, { recursive: true });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');

  // Like rclone, it reads the CAs once.
  const script = `#!/bin/sh
    cat "$SSL_CERT_FILE" >>'${dir}/read'
    echo 'Serving restic REST API on http://127.0.0.1:${(server.address() as AddressInfo).port}' >&2
    exec sleep 600`;
  writeFileSync(join(dir, 'rclone'), script, { mode: 0o755 });
  const bundle = join(dir, 'bundle.crt');
  t.mock.property(process, 'env', { PATH: `${dir}:${process.env['PATH']}`, SSL_CERT_FILE: bundle });

  const storage = { type: 's3', location: 'https://s3.example/bucket' } as const;
  const send = rclones.serverOf({ target: 'far', storage, path: 'db/0' }, {}, 'full');
  for (const cas of ['public;', 'public and company;']) {
    writeFileSync(bundle, cas);
    for (const path of ['/config', '/keys/']) await contentOf(await send({ method: 'GET', path }));
  }
  assert.equal(readFileSync(join(dir, 'read'), 'utf8'), 'public;public and company;');
});
