// photoncloud-ctl with several addresses of the API, of which the first fails. The controllers run in this process.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import type { RequestListener } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { after, before, type TestContext, test } from 'node:test';
import { controllersPath, loginPaths, mediaTypes } from '#api/user-protocol.ts';
import { runHere } from '#cli/testing/run.ts';
import { startTestApi, type TestApi } from '#controller/api/users/testing/api.ts';
import { post } from '#controller/api/users/testing/logins.ts';
import { createScratch, type Scratch } from '#testing/scratch.ts';
import { createAuthorities } from '#pki/ca/authority.ts';
import { issueServerCertificate } from '#pki/ca/issue.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import { generateKey } from '#pki/x509/keys.ts';

let api: TestApi;
let scratch: Scratch;
let credentials: Record<string, string>;
const closed = 'https://127.0.0.1:1';

before(async () => {
  [api, scratch] = await Promise.all([startTestApi(2), createScratch('several-controllers')]);
  credentials = {
    PHOTONCLOUD_TOKEN: (await api.token([{ role: 'operator' }])).authorization.replace('Bearer ', ''),
    PHOTONCLOUD_CA_FINGERPRINT: fingerprintSha256(api.authorities.root.certPem),
  };
});
after(() => Promise.all([api.close(), scratch.close()]));

async function ctl(env: Record<string, string>, line: string, input = ''): Promise<string> {
  const { ended, printed } = runHere(line.split(' '), {
    env: { HOME: scratch.dir, PHOTONCLOUD_TIMEOUT: '5m', ...env },
    input,
  });
  return `${await ended} ${printed.out}${printed.err}`;
}

const at = (...urls: string[]) => ({ ...credentials, PHOTONCLOUD_URL: urls.join(', ') });
const service = (name: string): string => `kind: Service\nname: ${name}\nrun: {image: "web:1"}`;

/** Starts a server with a controller's certificate, and returns its address. */
async function serve(t: TestContext, respond: RequestListener, { issuing, root } = api.authorities): Promise<string> {
  const key = generateKey();
  const { certPem } = issueServerCertificate(issuing, {
    dns: [],
    ips: ['127.0.0.1'],
    publicKey: key.privateKey,
    now: Date.now(),
  });
  const server = createServer({ key: key.privateKeyPem, cert: certPem + issuing.certPem + root.certPem }, respond);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  return `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('a pipeline passes a lost controller, and sends nothing to a server with another CA', async (t) => {
  const asked: unknown[] = [];
  const other = createAuthorities({ clusterId: 'demo', now: Date.now() });
  const foreign = await serve(t, ({ url }, response) => response.end(String(asked.push(url))), other);
  const file = join(scratch.dir, 'ca.pem');
  writeFileSync(file, api.authorities.root.certPem);
  const env = at(closed, foreign, api.url(1));
  assert.match(await ctl(env, 'apply -f -', service('first')), /^0 service\/first created/);
  assert.match(
    await ctl({ ...env, PHOTONCLOUD_CA_FINGERPRINT: '', PHOTONCLOUD_CA_FILE: file }, 'get service'),
    /^0 .*first/s,
  );
  assert.deepEqual(asked, []);
});

test('if no address works, the error is that of a server that runs', async () => {
  const env = at(closed, api.url());
  assert.match(
    await ctl({ ...env, PHOTONCLOUD_CA_FINGERPRINT: '0'.repeat(64) }, 'status'),
    /^1 .*presented the root CA/,
  );
  assert.ok(
    (await ctl({ ...env, PHOTONCLOUD_CA_FINGERPRINT: '' }, 'status')).includes(
      `does not trust the certificate of ${api.url()}`,
    ),
  );
  assert.match(await ctl(at(closed), 'status'), /^[14] .*ECONNREFUSED/);
  assert.match(await ctl(at(api.url(), 'http://127.0.0.1:1'), 'status'), /^2 .*is not valid/);
});

test('a controller without the store gets no change, from a pipeline or a saved login', async (t) => {
  const asked: unknown[] = [];
  const cutOff = await serve(t, ({ url }, response) => {
    asked.push(url);
    response
      .writeHead(503, { 'content-type': mediaTypes.error })
      .end(JSON.stringify({ code: 'store_unreachable', detail: 'no store' }));
  });
  assert.match(await ctl(at(cutOff, api.url()), 'apply -f -', service('second')), /^0 service\/second created/);
  assert.deepEqual(asked, [controllersPath]);
  assert.match(await ctl(credentials, `login ${cutOff},${api.url()}`), /^0 logged in/);
  assert.match(await ctl({}, 'get service'), /^0 /);
  assert.deepEqual(
    asked,
    [controllersPath, controllersPath],
    'a saved login starts at the controller that has answered',
  );
  const file = join(scratch.dir, '.config/photoncloud/contexts/demo.json');
  // As with a public certificate at the first address.
  writeFileSync(
    file,
    JSON.stringify({
      ...JSON.parse(readFileSync(file, 'utf8')),
      answered: cutOff,
      controllers: [cutOff, api.url()],
      ca_pem: undefined,
    }),
  );
  assert.match(await ctl({}, 'secret set key --from-file -', 'value'), /^0 /);
  assert.deepEqual(asked, [controllersPath, controllersPath, controllersPath]);
  writeFileSync(file, '{}');
  assert.match(await ctl({}, 'get service'), /^2 .*is damaged/);
});

test('if the answer to a change is lost, the next controller does not make it again', async (t) => {
  let lost = 0;
  const relay = async (...[request, response]: Parameters<RequestListener>): Promise<void> => {
    const { headers, method = '', url = '' } = request;
    const answer = await text(
      await api.send(url, { method, headers, ...(method === 'POST' && { body: await text(request) }) }),
    );
    if (url === controllersPath) response.end(answer);
    else response.destroy(new Error(`lost ${++lost}`));
  };
  const dying = await serve(t, (request, response) => void relay(request, response));
  assert.match(
    await ctl(at(dying, api.url(1)), 'node token create'),
    /^[14] .*has succeeded, but its result was not kept/,
  );
  assert.ok(lost > 0);
  assert.equal(JSON.parse((await ctl(at(api.url()), 'node token list -o json')).slice(2)).length, 1);
});

test('a login link names the other controllers, and works at them', async () => {
  const printed = await ctl(at(api.url(0)), 'dashboard');
  assert.ok(printed.startsWith(`0 ${api.url(0)}/login#`) && printed.endsWith(`you can use: ${api.url(1)}\n`), printed);
  assert.equal(
    (await post(api, loginPaths.link, { token: /#(\w+)/.exec(printed)?.[1] }, { controller: 1 })).status,
    200,
  );
});
