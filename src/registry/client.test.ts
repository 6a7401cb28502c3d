// The client against normal and hostile registries, in this process.
import assert from 'node:assert/strict';
import { createHash, createPublicKey, generateKeyPairSync, type KeyObject, sign } from 'node:crypto';
import dns from 'node:dns';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type RequestListener, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { syncBuiltinESMExports } from 'node:module';
import { type AddressInfo, connect, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, beforeEach, test } from 'node:test';
import { getCACertificates } from 'node:tls';
import { patienceMs } from '#testing/scratch.ts';
import { createAuthorities } from '#pki/ca/authority.ts';
import { issueServerCertificate } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { checkSignatures } from './cosign.ts';
import { RegistryClient } from './client.ts';
import { volumesIn } from './protocol.ts';

const directory = mkdtempSync(join(tmpdir(), 'photoncloud-registry-'));
const servers = new Set<Server & { closeAllConnections(): void }>();
after(() => {
  for (const server of servers) {
    server.closeAllConnections();
    server.close();
  }
  rmSync(directory, { recursive: true });
});

const secret = 'open sesame';
const [one, two] = ['1', '2'].map((digit) => `sha256:${digit.repeat(64)}`) as [string, string];
const manifestType = 'application/vnd.oci.image.manifest.v1+json';
/** `METHOD URL authorization` of all requests of a test. */
let requests: string[] = [];
beforeEach(() => {
  requests = [];
});

type Answers = (request: IncomingMessage, response: ServerResponse) => unknown;

/** Returns `127.0.0.1:PORT`, or the address of `at`. */
async function serve(
  answers: Answers,
  create: (listener: RequestListener) => Server = createServer,
  at = '127.0.0.1:0',
): Promise<string> {
  const [host = '', port] = at.split(':');
  const server = create((request, response) => {
    requests.push(`${request.method} ${request.url} ${request.headers.authorization ?? '-'}`);
    answers(request, response);
  }) as Server & { closeAllConnections(): void };
  servers.add(server);
  await once(server.listen(Number(port), host), 'listening');
  return `${host}:${(server.address() as AddressInfo).port}`;
}

/** Another server that a registry on loopback may lead to: it has the same port. */
const besides = (registry: string): string => registry.replace('127.0.0.1', '127.0.0.2');

function clientOf(logins: object = {}, timeoutMs = patienceMs): RegistryClient {
  writeFileSync(join(directory, 'config.json'), JSON.stringify({ auths: logins }));
  return new RegistryClient({
    configDirectory: directory,
    certificatesDirectory: join(directory, 'certs.d'),
    timeoutMs,
  });
}

const passwordLogin = { auth: Buffer.from(`ops:${secret}`).toString('base64') };
const withDigest =
  (digest: string): Answers =>
  (_, response) =>
    response.writeHead(200, { 'docker-content-digest': digest }).end();

test('a tag has the digest that the registry names, or that of its manifest', async () => {
  const registry = await serve(withDigest(one));
  assert.equal(await clientOf().digestOf(`${registry}/team/app:1`), `${registry}/team/app@${one}`);
  assert.deepEqual(requests, ['HEAD /v2/team/app/manifests/1 -']);
  const text = '{"schemaVersion":2}';
  const silent = await serve((_, response) => response.writeHead(200, { 'content-type': manifestType }).end(text));
  const digest = createHash('sha256').update(text).digest('hex');
  assert.equal(await clientOf().digestOf(`${silent}/app`), `${silent}/app@sha256:${digest}`);
});

test('a private registry gets the login by password, or as a token of the service that it names', async () => {
  const basic = await serve((request, response) =>
    request.headers.authorization === `Basic ${passwordLogin.auth}`
      ? withDigest(one)(request, response)
      : response.writeHead(401, { 'www-authenticate': 'Basic realm="x"' }).end(),
  );
  assert.equal(await clientOf({ [basic]: passwordLogin }).digestOf(`${basic}/app:1`), `${basic}/app@${one}`);

  const issue: Answers = (request, response) => {
    let body = '';
    request.on('data', (part: Buffer) => (body += String(part)));
    request.on('end', () => {
      requests.push(body);
      response.end('{"token":"pass"}');
    });
  };
  const bearer: string = await serve((request, response) =>
    request.headers.authorization === 'Bearer pass'
      ? withDigest(two)(request, response)
      : response
          .writeHead(401, {
            'www-authenticate': `Bearer realm="http://${besides(bearer)}/token?a=b",service="images",scope="all"`,
          })
          .end(),
  );
  await serve(issue, createServer, besides(bearer));
  requests = [];
  const scope = 'service=images&scope=repository%3Ateam%2Fapp%3Apull';
  assert.equal(
    await clientOf({ [bearer]: passwordLogin }).digestOf(`${bearer}/team/app:1`),
    `${bearer}/team/app@${two}`,
  );
  assert.equal(requests[1], `GET /token?a=b&${scope} Basic ${passwordLogin.auth}`);
  requests = [];
  assert.equal(
    await clientOf({ [bearer]: { identitytoken: 'refresh' } }).digestOf(`${bearer}/team/app:1`),
    `${bearer}/team/app@${two}`,
  );
  assert.deepEqual(requests.slice(1, 3), [
    'POST /token?a=b -',
    `${scope}&refresh_token=refresh&grant_type=refresh_token&client_id=photoncloud`,
  ]);
});

test("the cluster's login wins over the machine's, also for signatures; a registry that asks for none has accepted none", async () => {
  const login = { username: 'shop', password: 'other' };
  const registry = await serve(({ headers }, response) =>
    response
      .writeHead(headers.authorization === `Basic ${btoa('shop:other')}` ? 404 : 401, { 'www-authenticate': 'Basic' })
      .end(),
  );
  const client = clientOf({ [registry]: passwordLogin });
  await assert.rejects(client.digestOf(`${registry}/app:1`), { facts: { registry } });
  await assert.rejects(client.digestOf(`${registry}/app:1`, { login }), { code: 'not_found' });
  assert.equal(await checkSignatures([], one, client.signaturesOf(`${registry}/app@${one}`, { login })), 'none');
  assert.equal(await client.tryLogin(await serve(withDigest(one)), login), false);
});

test('the target of a redirect gets no login', async () => {
  const first: string = await serve((request, response) =>
    request.headers.authorization === undefined
      ? response.writeHead(401, { 'www-authenticate': 'Basic' }).end()
      : response.writeHead(307, { location: `http://${besides(first)}/elsewhere` }).end(),
  );
  const other = await serve(withDigest(one), createServer, besides(first));
  assert.equal(
    await clientOf({ [first]: passwordLogin, [other]: passwordLogin }).digestOf(`${first}/app:1`),
    `${first}/app@${one}`,
  );
  assert.deepEqual(requests.slice(-1), ['HEAD /elsewhere -']);

  const leading: string = await serve((_, response) =>
    response.writeHead(307, { location: `http://${besides(leading)}/` }).end(),
  );
  const asking = await serve(
    (_, response) => response.writeHead(401, { 'www-authenticate': 'Basic' }).end(),
    createServer,
    besides(leading),
  );
  await assert.rejects(
    clientOf({ [leading]: passwordLogin, [asking]: passwordLogin }).digestOf(`${leading}/app:1`),
    /answered 401/,
  );
  assert.ok(requests.filter((request) => request.includes('HEAD / ')).every((request) => request.endsWith(' -')));
});

test('no redirect and no realm leads to another local port, by address or by name', async () => {
  const [, port] = (await serve(withDigest(one))).split(':');
  for (const host of ['127.0.0.1', 'localhost', '0.0.0.0', '[::ffff:127.0.0.1]', '2130706433']) {
    for (const target of [`http://${host}:${port}/private`, `https://${host}:${port}/private`]) {
      const redirecting = await serve((_, response) => response.writeHead(307, { location: target }).end());
      const asking = await serve((_, response) =>
        response.writeHead(401, { 'www-authenticate': `Bearer realm="${target}"` }).end(),
      );
      for (const registry of [redirecting, asking]) {
        await assert.rejects(
          clientOf().digestOf(`${registry}/app:1`),
          /leads to a loopback or link-local address$/,
          target,
        );
        await assert.rejects(clientOf().signaturesOf(`${registry}/app@${one}`).next(), /leads to a loopback/, target);
      }
    }
  }
  assert.ok(!requests.some((request) => request.includes('/private')));
  await assert.rejects(clientOf().digestOf('localhost/app:1'), /the registry localhost is not asked/);
  assert.equal(await clientOf().digestOf(`localhost:${port}/app:1`), `localhost:${port}/app@${one}`);
});

test('a name below localhost gets no request without TLS if DNS leads it to another machine', async (context) => {
  const found = [{ address: '192.0.2.1', family: 4 }];
  const mocked = context.mock.method(
    dns,
    'lookup',
    (_name: string, _options: object, done: (...all: unknown[]) => void) => done(null, found),
  );
  syncBuiltinESMExports();
  try {
    await assert.rejects(clientOf().digestOf('hub.localhost:5000/app:1'), /it is not on loopback$/);
  } finally {
    mocked.mock.restore();
    syncBuiltinESMExports();
  }
});

test('a registry needs a certificate of a known CA; certs.d adds CAs, as for Docker', async () => {
  const authorities = createAuthorities({ clusterId: 'demo', now: Date.now() });
  const key = generateKey();
  const names = { dns: [], ips: ['127.0.0.1'], publicKey: key.privateKey, now: Date.now() };
  const cert = issueServerCertificate(authorities.issuing, names).certPem + authorities.issuing.certPem;
  const registry = await serve(withDigest(one), (listener) =>
    createTlsServer({ key: key.privateKeyPem, cert }, listener),
  );
  mkdirSync(join(directory, 'certs.d', registry), { recursive: true });
  const foreign = createAuthorities({ clusterId: 'demo', now: Date.now() }).root.certPem;
  writeFileSync(join(directory, 'certs.d', registry, 'ca.crt'), foreign);
  await assert.rejects(
    clientOf().digestOf(`${registry}/app:1`),
    /unknown CA: .* \/etc\/docker\/certs\.d\/[^/]+:\d+\/ca\.crt/,
  );
  writeFileSync(join(directory, 'certs.d', registry, 'ca.crt'), authorities.root.certPem);
  assert.equal(await clientOf().digestOf(`${registry}/app:1`), `${registry}/app@${one}`);
});

test('a registry is reached through the proxy in HTTPS_PROXY', async (context) => {
  const authorities = createAuthorities({ clusterId: 'demo', now: Date.now() });
  const key = generateKey();
  const names = { dns: ['hub.example'], ips: [], publicKey: key.privateKey, now: Date.now() };
  const cert = issueServerCertificate(authorities.issuing, names).certPem + authorities.issuing.certPem;
  const registry = await serve(withDigest(one), (listener) =>
    createTlsServer({ key: key.privateKeyPem, cert }, listener),
  );
  const tunnels: (string | undefined)[] = [];
  const proxy = await serve(
    () => assert.fail('only tunnels are expected'),
    (listener) =>
      createServer(listener).on('connect', ({ url }, client) => {
        tunnels.push(url);
        const [host, port] = registry.split(':');
        const tunnel = connect(Number(port), host, () => client.write('HTTP/1.1 200 OK\r\n\r\n'));
        client
          .pipe(tunnel)
          .pipe(client)
          .on('error', () => tunnel.destroy());
        tunnel.on('error', () => client.destroy());
      }),
  );
  mkdirSync(join(directory, 'certs.d', 'hub.example'), { recursive: true });
  writeFileSync(join(directory, 'certs.d', 'hub.example', 'ca.crt'), authorities.root.certPem);
  process.env['HTTPS_PROXY'] = `http://${proxy.replace('127.0.0.1', 'localhost')}`;
  context.after(() => delete process.env['HTTPS_PROXY']);
  assert.equal(await clientOf().digestOf('hub.example/app:1'), `hub.example/app@${one}`);
  assert.deepEqual(tunnels, ['hub.example:443']);
});

test('every answer of a hostile registry ends in an error without its text and without secrets, in time', async () => {
  const evil = 'evil text';
  const flood =
    (pauseMs: number): Answers =>
    (request, response) => {
      response.writeHead(200, { 'content-type': manifestType });
      if (request.method === 'HEAD') return void response.end();
      const timer = setInterval(() => response.write(evil.repeat(pauseMs === 0 ? 100_000 : 1)), pauseMs);
      response.on('close', () => clearInterval(timer));
    };
  const cases: [what: string, answers: Answers, expected: RegExp, timeoutMs?: number][] = [
    ['silence', () => undefined, /did not respond within 1 s$/, 1000],
    ['a slow trickle', flood(20), /did not respond within 1 s$/, 1000],
    ['an endless answer', flood(0), /is unreachable: the response is too long$/],
    ['a cut connection', (request) => request.socket.destroy(), /is unreachable: /],
    ['endless headers', (_, response) => response.writeHead(200, { x: evil.repeat(10_000) }).end(), /is unreachable: /],
    [
      'a start page',
      (_, response) => response.writeHead(200, { 'content-type': 'text/html' }).end(evil),
      /does not respond like a registry$/,
    ],
    ['an invalid digest', withDigest('sha256:../../evil'), /does not respond like a registry$/],
    [
      'endless redirects',
      (_, response) => response.writeHead(302, { location: '/again' }).end(),
      /redirects too often$/,
    ],
    ['a redirect without a target', (_, response) => response.writeHead(302).end(), /missing or unsafe$/],
    [
      'a redirect to plain HTTP',
      (_, response) => response.writeHead(302, { location: 'http://10.0.0.1/' }).end(),
      /missing or unsafe$/,
    ],
    [
      'no challenge',
      (_, response) => response.writeHead(401).end(evil),
      /answered 401: it requires another login for app$/,
    ],
    [
      'endless challenges',
      (_, response) => response.writeHead(401, { 'www-authenticate': 'Basic' }).end(evil),
      /requires another login/,
    ],
    [
      'an unsafe token service',
      (_, response) => response.writeHead(401, { 'www-authenticate': 'Bearer realm="http://10.0.0.1/"' }).end(),
      /token service whose address is missing or unsafe$/,
    ],
    [
      'a token that is none',
      (request, response) =>
        request.url?.startsWith('/token')
          ? response.end(`{"token":"a\\r\\n${evil}"}`)
          : response.writeHead(401, { 'www-authenticate': 'Bearer realm="/token"' }).end(),
      /requires another login/,
    ],
    [
      'a fault of the token service',
      ({ url = '' }, response) =>
        response.writeHead(url.startsWith('/token') ? 502 : 401, { 'www-authenticate': 'Bearer realm="/token"' }).end(),
      /has a token service that answered 502$/,
    ],
    ['no such image', (_, response) => response.writeHead(404).end(evil), /has no such image of app$/],
    ['a fault', (_, response) => response.writeHead(503).end(evil), /answered 503$/],
  ];
  const registries = await Promise.all(cases.map(([, answers]) => serve(answers)));
  const logins = Object.fromEntries(registries.map((registry) => [registry, passwordLogin]));
  const clients = cases.map(([, , , timeoutMs]) => clientOf(logins, timeoutMs));
  await Promise.all(
    cases.map(async ([what, , expected], at) => {
      const registry = registries[at];
      const error = await (clients[at] as RegistryClient).digestOf(`${registry}/app:1`).then(
        (digest) => assert.fail(`${what}: ${digest}`),
        (thrown: Error) => thrown,
      );
      assert.match(error.message, expected, what);
      for (const text of [evil, secret, passwordLogin.auth]) assert.ok(!error.message.includes(text), what);
    }),
  );
});

function payloadOf(digest: string): string {
  const critical = {
    identity: { 'docker-reference': 'team/app' },
    image: { 'docker-manifest-digest': digest },
    type: 'cosign container image signature',
  };
  return JSON.stringify({ critical, optional: null });
}

/** A registry with the signatures of image `one`. */
function signed(...signatures: { payload: string; signature: string }[]): Promise<string> {
  const blobs = new Map(
    signatures.map(({ payload }) => [`sha256:${createHash('sha256').update(payload).digest('hex')}`, payload]),
  );
  const layers = signatures.map(({ payload, signature }) => ({
    digest: `sha256:${createHash('sha256').update(payload).digest('hex')}`,
    annotations: { 'dev.cosignproject.cosign/signature': signature },
  }));
  return serve(({ url = '' }, response) => {
    const blob = blobs.get(url.split('/').at(-1) ?? '');
    if (url === `/v2/app/manifests/${one.replace(':', '-')}.sig`)
      response.end(JSON.stringify({ layers: [null, {}, ...layers] }));
    else if (blob === undefined) response.writeHead(404).end();
    else response.end(blob);
  });
}

test('an image is signed if a key has signed a payload with its digest', async () => {
  const keyPair = () => generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const own = keyPair();
  const foreign = keyPair();
  const signatureOf = (key: KeyObject, payload: string) => ({
    payload,
    signature: sign('sha256', Buffer.from(payload), key).toString('base64'),
  });
  const isSigned = async (registry: string, digest = one): Promise<boolean> => {
    const found = clientOf().signaturesOf(`${registry}/app@${digest}`);
    return (await checkSignatures([foreign.publicKey, own.publicKey], digest, found)) === 'signed';
  };
  const good = signatureOf(own.privateKey, payloadOf(one));
  const other = signatureOf(keyPair().privateKey, payloadOf(one));
  assert.equal(await isSigned(await signed(other, good)), true);
  assert.equal(await isSigned(await signed(good), two), false, 'no signatures');
  assert.equal(await isSigned(await signed(other)), false, 'another key');
  assert.equal(
    await isSigned(await signed(signatureOf(own.privateKey, payloadOf(two)))),
    false,
    'the signature of another image',
  );
  assert.equal(await isSigned(await signed({ ...good, payload: `${good.payload} ` })), false, 'a changed payload');
  for (const signature of ['', 'AAAA', '%']) assert.equal(await isSigned(await signed({ ...good, signature })), false);
  for (const payload of ['', '[]', '{"critical":null}', '{"critical":{"image":null}}'])
    assert.equal(await isSigned(await signed(signatureOf(own.privateKey, payload))), false);
});

/**
 * What cosign 3.0.4 wrote to Debian's registry, by path: a signature of each key, in both forms, and an attestation of
 * the first.
 */
const made = JSON.parse(readFileSync(join(import.meta.dirname, 'testing/cosign-3.json'), 'utf8')) as {
  digest: string;
  keys: string[];
  answers: Record<string, string>;
};
const madeKeys = made.keys.map((pem) => createPublicKey(pem));
const referrersTag = `manifests/${made.digest.replace(':', '-')}`;
const referrersPath = `referrers/${made.digest}`;
const { [referrersTag]: madeIndex = '', [`${referrersTag}.sig`]: madePayloads = '', ...madeContent } = made.answers;

/** What the client finds in a registry with the content of cosign and these answers. A number is a status. */
async function findingWith(
  answers: Record<string, string | number>,
  keys = madeKeys,
  links: Record<string, string> = {},
): Promise<string> {
  const registry = await serve(({ url = '' }, response) => {
    const path = url.replace('/v2/app/', '');
    const answer = answers[path] ?? madeContent[path] ?? 404;
    const headers = {
      'content-type': 'application/vnd.oci.image.index.v1+json',
      ...(links[path] && { link: links[path] }),
    };
    if (typeof answer === 'number') response.writeHead(answer).end();
    else response.writeHead(200, headers).end(answer);
  });
  return checkSignatures(keys, made.digest, clientOf().signaturesOf(`${registry}/app@${made.digest}`));
}

test('signatures of cosign 3 are found by the referrers API, on any page, or by its tag, for each curve', async () => {
  const stranger = generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey;
  for (const answers of [
    { [referrersPath]: madeIndex },
    { [referrersTag]: madeIndex },
    { [`${referrersTag}.sig`]: madePayloads },
  ]) {
    for (const key of madeKeys) assert.equal(await findingWith(answers, [stranger, key]), 'signed');
    assert.equal(await findingWith(answers, [stranger]), 'other_key');
  }
  for (const status of [400, 403, 405, 501])
    assert.equal(await findingWith({ [referrersPath]: status, [referrersTag]: madeIndex }), 'signed');
  const pages = {
    [referrersPath]: JSON.stringify({ manifests: [{ digest: one }] }),
    [`${referrersPath}?last=1`]: madeIndex,
  };
  assert.equal(
    await findingWith(pages, madeKeys, { [referrersPath]: '<https://elsewhere.example/x?last=1>; rel="next"' }),
    'signed',
  );
  assert.equal(await findingWith({}), 'none');
  await assert.rejects(findingWith({ [referrersPath]: 503 }), /answered 503/, 'unknown is not absent');
});

test('a bundle is a signature only if the key has signed that statement about that digest, whatever the registry calls it', async () => {
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const mediaType = 'application/vnd.dev.sigstore.bundle.v0.3+json';
  const bundleOf = (changes: object, envelope: object = {}, payloadType = 'application/vnd.in-toto+json'): string => {
    const subject = [{ digest: { sha256: made.digest.slice('sha256:'.length) } }];
    const fields = {
      _type: 'https://in-toto.io/Statement/v1',
      predicateType: 'https://sigstore.dev/cosign/sign/v1',
      subject,
    };
    const text = JSON.stringify({ ...fields, ...changes });
    const sig = sign(
      'sha256',
      Buffer.from(`DSSEv1 ${payloadType.length} ${payloadType} ${text.length} ${text}`),
      privateKey,
    );
    const signatures = [{ sig: sig.toString('base64') }];
    return JSON.stringify({ mediaType, dsseEnvelope: { payload: btoa(text), payloadType, signatures, ...envelope } });
  };
  const { payload } = (JSON.parse(bundleOf({})) as { dsseEnvelope: { payload: string } }).dsseEnvelope;
  const attestation = Object.values(madeContent).find((text) =>
    atob(/"payload":"([^"]+)"/.exec(text)?.[1] ?? '').includes('attestation'),
  );
  const cases: [bundle: string, finding: string][] = [
    [bundleOf({}), 'signed'],
    [attestation ?? '', 'attestation'],
    [bundleOf({ predicateType: 'https://slsa.dev/provenance/v1' }), 'attestation'],
    [bundleOf({ predicateType: 'https://slsa.dev/provenance/v1' }, { payload }), 'other_key'],
    [bundleOf({ predicateType: undefined }), 'unsupported'],
    [bundleOf({ _type: 'other' }), 'unsupported'],
    [bundleOf({ subject: [{ digest: { sha256: '1'.repeat(64) } }] }), 'other_image'],
    [bundleOf({ subject: [null, {}] }), 'other_image'],
    [bundleOf({}, {}, 'text/plain'), 'unsupported'],
    [bundleOf({}, { payloadType: 'application/vnd.in-toto+json' }, 'text/plain'), 'other_key'],
    [bundleOf({}, { signatures: [] }), 'unsupported'],
    [bundleOf({}, { signatures: [{ sig: '' }] }), 'other_key'],
    [bundleOf({}).replace('v0.3', 'v9'), 'unsupported'],
    ...['', 'null', JSON.stringify({ mediaType, messageSignature: {} })].map((text): [string, string] => [
      text,
      'unsupported',
    ]),
  ];
  const listed = {
    [referrersPath]: JSON.stringify({ manifests: [null, { digest: one }] }),
    [`manifests/${one}`]: JSON.stringify({ layers: [{ mediaType, digest: two, size: 1 }] }),
  };
  for (const [bundle, finding] of cases)
    assert.equal(await findingWith({ ...listed, [`blobs/${two}`]: bundle }, [publicKey, ...madeKeys]), finding, bundle);
  const ofNotation = JSON.stringify({ artifactType: 'application/vnd.cncf.notary.signature' });
  assert.equal(await findingWith({ ...listed, [`manifests/${one}`]: ofNotation }), 'unsupported');
});

test('a registry with endless lists of referrers gets a limited number of requests', async () => {
  const manifests = Array.from({ length: 10_000 }, (_, at) => ({ digest: `sha256:${String(at).padStart(64, '0')}` }));
  assert.equal(await findingWith({ [referrersPath]: JSON.stringify({ manifests }) }), 'too_many');
  assert.equal(requests.splice(0).length, 2 + 64);
  const again = `${referrersPath}?again`;
  const link = '<?again>; rel="next"';
  assert.equal(
    await findingWith({ [referrersPath]: '{}', [again]: '{}' }, madeKeys, { [referrersPath]: link, [again]: link }),
    'too_many',
  );
  assert.equal(requests.length, 1 + 8);
});

test('the volumes of an image are those of its Linux configuration', async () => {
  const config = { config: { Volumes: { '/logs': {}, '/data': {} } } };
  const answers = new Map<string, unknown>([
    [
      '/v2/app/manifests/1',
      { manifests: [null, { digest: two, platform: { os: 'windows' } }, { digest: one, platform: { os: 'linux' } }] },
    ],
    [`/v2/app/manifests/${one}`, { config: { digest: two } }],
    [`/v2/app/blobs/${two}`, config],
    ['/v2/app/manifests/2', { config: { digest: two } }],
    ['/v2/app/manifests/3', { manifests: [{ digest: one, platform: null }], config: null }],
  ]);
  const registry = await serve(({ url = '' }, response) => response.end(JSON.stringify(answers.get(url))));
  const volumes = await Promise.all(
    ['1', '2', '3'].map((tag) => clientOf().configurationOf(`${registry}/app:${tag}`).then(volumesIn)),
  );
  assert.deepEqual(volumes, [['/data', '/logs'], ['/data', '/logs'], []]);
});

test('a registry that answers TLS with plain HTTP gets no request, and the error says what to do', async () => {
  const registry = await serve(withDigest(one));
  // A CA of its own makes the client use TLS on loopback too.
  mkdirSync(join(directory, 'certs.d', registry), { recursive: true });
  writeFileSync(join(directory, 'certs.d', registry, 'ca.crt'), getCACertificates('bundled')[0] ?? '');
  await assert.rejects(clientOf().digestOf(`${registry}/app:1`), {
    message: /^the registry [\d.:]+ responds without TLS: to accept that, add it to insecure-registries in [^:]+$/,
  });
  assert.deepEqual(requests, []);
});
