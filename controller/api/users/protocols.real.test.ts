// What must hold for HTTP/1.1 and HTTP/2 alike, with curl and OpenSSL as clients.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import type { ClientIdentity } from '#api/clients/register.ts';
import { changesPath, mediaTypes, operationPath } from '#api/user-protocol.ts';
import { ownDirectory } from '#testing/owned.ts';
import { waitFor } from '#testing/scratch.ts';
import { keyOf } from '#model/core/keys.ts';
import { startTestApi, type TestApi } from './testing/api.ts';

let api: TestApi;
let dir: string;
const warnings: Error[] = [];

before(async () => {
  process.on('warning', (warning) => warnings.push(warning));
  api = await startTestApi();
  dir = await ownDirectory('run', 'curl');
  await writeFile(join(dir, 'root'), api.authorities.root.certPem);
});
after(async () => {
  await api.close();
  await rm(dir, { recursive: true });
});

/** Its output ends with the version and the status. */
async function curl(t: TestContext, { certPem, keyPem }: ClientIdentity, path: string, more: string[]) {
  await writeFile(join(dir, 'own'), certPem + keyPem);
  const common = [
    '-qsN',
    '--noproxy',
    '*',
    '--cacert',
    'root',
    '--cert',
    'own',
    '-H',
    'content-type: application/json',
  ];
  const child = spawn('curl', [...common, '-w', '\n%{http_version} %{http_code}', ...more, api.url() + path], {
    cwd: dir,
  });
  t.after(() => child.kill());
  let output = '';
  child.stdout.on('data', (chunk) => (output += String(chunk)));
  const ended = once(child, 'close').then(([code]) => ({ code: code as number, output }));
  return { ended, prints: (part: string) => waitFor(part, () => output.includes(part)) };
}

for (const version of ['1.1', '2']) {
  const flag = `--http${version}`;

  test(`HTTP/${version}: a certificate names the user, and an invalid body is refused`, async (t) => {
    const own = await api.certificate('operator', 'anna');
    const answer = async (body: string) =>
      (await (await curl(t, own, operationPath('listStacks'), [flag, '-d', body])).ended).output;
    assert.equal(await answer('{}'), `[]\n${version} 200`);
    assert.ok((await answer('{')).endsWith(`${version} 400`));
    assert.deepEqual(warnings, []);
  });

  test(`HTTP/${version}: a revoked certificate ends a stream with an error`, async (t) => {
    const own = await api.certificate('operator', 'ben');
    const { ended, prints } = await curl(t, own, changesPath, [flag]);
    await prints('event: reset');
    await api.put(keyOf('demo', 'service', 'seen'), {});
    await prints('"id":"seen"');
    await own.close();
    const { code, output } = await ended;
    assert.ok(code !== 0 && output.endsWith(`${version} 200`), `${code} ${output}`);
  });

  test(`HTTP/${version}: progress that is larger than all buffers arrives whole`, async (t) => {
    const labels = { text: 'a'.repeat(200) };
    for (let at = 0; at < 500; at++)
      await api.put(keyOf('demo', 'service', `s-${at}`), {
        name: `s-${at}`,
        labels,
        protocol: 'http',
        ports: { http: 80 },
      });
    const more = [flag, '-H', `accept: ${mediaTypes.lines}`, '-d', '{"kind":"service"}'];
    const { prints } = await curl(t, await api.certificate('operator'), operationPath('watchRecords'), more);
    await prints('s-99');
  });

  test(`HTTP/${version}: a client that falls behind gets whole events, then the end of the stream`, async (t) => {
    const { ended, prints } = await curl(t, await api.certificate('operator'), changesPath, [flag]);
    await prints('event: reset');
    const prefix = keyOf('demo', 'service', 'a'.repeat(55));
    for (let at = 0; at < 30; at++) {
      const writes = Array.from(
        { length: 100 },
        (_, of) => ({ type: 'put', key: `${prefix}${at}-${of}`, value: '{}' }) as const,
      );
      void api.store.transact([], writes);
    }
    const { code, output } = await ended;
    assert.ok(code === 0 && output.endsWith(`}]\n\n\n${version} 200`), `${code} ${output.slice(-100)}`);
  });
}

test("the handshake names only the cluster's root, so that a browser offers no other certificate", async () => {
  const asked = promisify(execFile)('openssl', ['s_client', '-alpn', 'h2', '-connect', new URL(api.url()).host]);
  asked.child.stdin?.end();
  const names = /Acceptable client certificate CA names\n(.*?)\nRequested/s.exec((await asked).stdout)?.[1] ?? '';
  assert.deepEqual(names.replaceAll(' = ', '=').split('\n'), [
    api.authorities.root.certificate.subject.replaceAll('\n', ', '),
  ]);
});
