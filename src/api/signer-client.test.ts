// The signer against faulty servers. The tests of the API cover the normal case.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { after, before, describe, test } from 'node:test';
import type { TLSSocket } from 'node:tls';
import { patienceMs } from '#testing/scratch.ts';
import { systemClock } from '#platform/time/clock.ts';
import { PhotonError } from '#model/core/errors.ts';
import { createAuthorities } from '#pki/ca/authority.ts';
import { createCsr, readCsr } from '#pki/x509/csr.ts';
import { issueLeaf, issueServerCertificate } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { createSigner, type SignerOptions } from './signer-client.ts';
import type { SpiffeIdentity } from '#pki/spiffe.ts';

const now = Date.now();
const authorities = createAuthorities({ clusterId: 'demo', now });
const others = createAuthorities({ clusterId: 'demo', now });
const iam: SpiffeIdentity = { clusterId: 'demo', kind: 'service', name: 'iam' };
const ownKey = generateKey();
const node: SpiffeIdentity = { clusterId: 'demo', kind: 'node', name: 'node-1' };
const own = issueLeaf(authorities.issuing, { identity: node, publicKey: ownKey.privateKey, now });
const credentials = {
  certPem: own.certPem + authorities.issuing.certPem,
  keyPem: ownKey.privateKeyPem,
  bundlePem: authorities.root.certPem,
};

describe('signer', () => {
  let answer: (body: string, response: ServerResponse, request: IncomingMessage) => void;
  const key = generateKey();
  const { certPem } = issueServerCertificate(authorities.issuing, {
    dns: [],
    ips: ['127.0.0.1'],
    publicKey: key.privateKey,
    now,
  });
  const secured = { key: key.privateKeyPem, cert: certPem + authorities.issuing.certPem };
  const server = createServer({ ...secured, requestCert: true, ca: authorities.root.certPem }, (request, response) => {
    let body = '';
    request.setEncoding('utf8').on('data', (chunk: string) => {
      body += chunk;
    });
    request.on('end', () => answer(body, response, request));
  });

  before(async () => {
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
  });
  after(() => {
    server.closeAllConnections();
    server.close();
  });

  const csrPem = createCsr(generateKey().privateKey);
  const signer = (extra: Partial<SignerOptions> = {}) => {
    const api = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const options = {
      api,
      credentials: () => Promise.resolve(credentials),
      clusterId: 'demo',
      nodeId: 'node-1',
      clock: systemClock,
      timeoutMs: patienceMs,
      ...extra,
    };
    return createSigner(options);
  };
  const sign = (extra: Partial<SignerOptions> = {}, service = 'iam') =>
    signer(extra).sign({ ...(service !== '' && { service }), csrPem });
  const issued = ({ identity = iam, csr = csrPem, by = authorities, lifetimeMs = 3_600_000 } = {}) => {
    const leaf = issueLeaf(by.issuing, { identity, publicKey: readCsr(csr).publicKey, now: Date.now(), lifetimeMs });
    return { cert_pem: leaf.certPem, chain_pem: by.issuing.certPem, bundle_pem: authorities.root.certPem };
  };
  const json =
    (value: unknown, status = 200) =>
    (_: string, response: ServerResponse) =>
      void response.writeHead(status).end(JSON.stringify(value));

  test('reports refused handshakes; a refusal of the report is an error', async () => {
    const refusals = [{ service: 'iam', reason: 'revoked', count: 3 }];
    const seen: unknown[] = [];
    answer = (body, response, request) => {
      seen.push(request.method, request.url, JSON.parse(body));
      response.writeHead(204).end();
    };
    await signer().reportRefusals(refusals);
    assert.deepEqual(seen, ['POST', '/v1/refusals', { refusals }]);
    answer = json({}, 503);
    await assert.rejects(signer().reportRefusals(refusals), { code: 'api_unreachable' });
  });

  test('sends the request of the API, and returns its response', async () => {
    let seen: unknown[] = [];
    const good = issued();
    answer = (body, response, request) => {
      const socket = request.socket as TLSSocket;
      seen = [
        request.method,
        request.url,
        socket.authorized,
        socket.getPeerX509Certificate()?.subjectAltName,
        JSON.parse(body),
      ];
      response.end(JSON.stringify(good));
    };
    assert.deepEqual(await sign(), { certPem: good.cert_pem, chainPem: good.chain_pem, bundlePem: good.bundle_pem });
    assert.deepEqual(seen, [
      'POST',
      '/v1/certificates',
      true,
      'URI:spiffe://photoncloud/demo/node/node-1',
      { service: 'iam', csr_pem: csrPem },
    ]);
  });

  const statuses: [status: number, code: string][] = [
    [400, 'api_denied'],
    [401, 'api_denied'],
    [403, 'api_denied'],
    [404, 'api_denied'],
    [408, 'api_unreachable'],
    [413, 'api_denied'],
    [429, 'api_unreachable'],
    [500, 'api_unreachable'],
    [503, 'api_unreachable'],
    [301, 'api_unreachable'],
  ];
  for (const [status, code] of statuses) {
    test(`${status} is ${code}`, async () => {
      answer = json({ code: 'x', message: 'because' }, status);
      await assert.rejects(sign(), (error: PhotonError) => {
        assert.equal(error.code, code);
        assert.match(error.explain(), new RegExp(`^https://127.*${status}: because`));
        return true;
      });
    });
  }

  const lies: [name: string, words: RegExp, value: () => unknown][] = [
    ['a certificate for another key', /another key/, () => issued({ csr: createCsr(generateKey().privateKey) })],
    ['another service', /is not the service iam/, () => issued({ identity: { ...iam, name: 'billing' } })],
    ['a node of that name', /is a node/, () => issued({ identity: { ...iam, kind: 'node' } })],
    ['another cluster', /cluster other/, () => issued({ identity: { ...iam, clusterId: 'other' } })],
    ['a chain that is not of the bundle', /neither presented nor trusted/, () => issued({ by: others })],
    ['no chain', /not PEM|no certificate|neither presented/, () => ({ ...issued(), chain_pem: '' })],
    ['no PEM', /not PEM/, () => ({ ...issued(), cert_pem: 'hello' })],
    ['numbers', /does not follow the API/, () => ({ cert_pem: 1, chain_pem: 2, bundle_pem: 3 })],
    ['null', /does not follow the API/, () => null],
  ];
  for (const [name, words, value] of lies) {
    test(`refused: ${name}`, async () => {
      answer = json(value());
      await assert.rejects(
        sign(),
        (error: PhotonError) => error.code === 'api_unreachable' && words.test(error.message),
      );
    });
  }

  test('ends with an error: a response that is too long, truncated, missing or too slow', async () => {
    const unreachable = { code: 'api_unreachable' };
    answer = (_, response) => void response.end('x'.repeat(100_000));
    await assert.rejects(sign(), unreachable);
    answer = (_, response) => {
      response.writeHead(200, { 'content-length': 1000 }).write('{');
      setImmediate(() => response.destroy());
    };
    await assert.rejects(sign(), unreachable);
    const late = (error: PhotonError) =>
      /: no response: timed out after 0\.\d s .*\. Check that a controller runs there/.test(error.explain());
    answer = () => undefined;
    await assert.rejects(sign({ timeoutMs: 200 }), late);
    answer = (_, response) => {
      const timer = setInterval(() => response.write(' '), 20);
      response.on('close', () => clearInterval(timer));
    };
    await assert.rejects(sign({ timeoutMs: 300 }), late);
  });

  test("without a service, the certificate is the node's own", async () => {
    let seen: unknown;
    answer = (body, response) => {
      seen = JSON.parse(body);
      response.end(JSON.stringify(issued({ identity: node })));
    };
    assert.match((await sign({}, '')).certPem, /BEGIN CERTIFICATE/);
    assert.deepEqual(seen, { csr_pem: csrPem });
    answer = json(issued());
    await assert.rejects(sign({}, ''), /expected the node node-1/);
  });

  test('nothing is sent to a server of another CA, without a certificate, or in plaintext', async () => {
    let asked = false;
    answer = (_, response) => {
      asked = true;
      response.end();
    };
    const other = () => Promise.resolve({ ...credentials, bundlePem: others.root.certPem });
    await assert.rejects(sign({ credentials: other }), (error: PhotonError) =>
      /: no response: .*\. The server at this address has no certificate of this cluster/.test(error.explain()),
    );
    const none = () => Promise.reject(new PhotonError('api_denied', 'the node has not joined'));
    await assert.rejects(sign({ credentials: none }), /the node has not joined/);
    await assert.rejects(sign({ api: 'https://127.0.0.1:1' }), (error: PhotonError) =>
      /: no response: .*ECONNREFUSED.*\. Check that a controller runs there/.test(error.explain()),
    );
    await assert.rejects(sign({ api: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }), {
      code: 'api_unreachable',
    });
    assert.equal(asked, false);
  });

  describe('several controllers', () => {
    /** Controllers with the given responses, and the order in which they were asked. */
    async function withControllers(
      answers: ((response: ServerResponse) => void)[],
      use: (apis: string[], asked: number[]) => Promise<void>,
    ): Promise<void> {
      const asked: number[] = [];
      const servers = answers.map((answerOf, at) =>
        createServer(secured, (request, response) => {
          asked.push(at);
          request.resume().on('end', () => answerOf(response));
        }),
      );
      try {
        for (const server of servers) await once(server.listen(0, '127.0.0.1'), 'listening');
        await use(
          servers.map((server) => `https://127.0.0.1:${(server.address() as AddressInfo).port}`),
          asked,
        );
      } finally {
        for (const server of servers) {
          server.closeAllConnections();
          server.close();
        }
      }
    }
    const good = (response: ServerResponse): void => void response.end(JSON.stringify(issued()));
    const status =
      (code: number) =>
      (response: ServerResponse): void =>
        void response.writeHead(code).end('{}');

    const failing: [what: string, answer: (response: ServerResponse) => void][] = [
      ['closes the connection', (response) => void response.destroy()],
      ['is not the leader, or has no authorities', status(503)],
      ['limits its requests', status(429)],
      [
        'answers without a certificate of ours',
        (response) => void response.end(JSON.stringify(issued({ by: others }))),
      ],
    ];
    for (const [what, bad] of failing) {
      test(`the first ${what}: the second is asked, once, and its certificate accepted`, () =>
        withControllers([bad, good, good], async (apis, asked) => {
          const { certPem: got } = await sign({ api: apis });
          assert.match(got, /BEGIN CERTIFICATE/);
          assert.deepEqual(asked, [0, 1]);
        }));
    }

    test('the first does not respond: the second is asked after the timeout', (context) =>
      withControllers([() => context.mock.timers.tick(patienceMs), good, good], async (apis, asked) => {
        context.mock.timers.enable({ apis: ['setTimeout'] });
        assert.match((await sign({ api: apis })).certPem, /BEGIN CERTIFICATE/);
        assert.deepEqual(asked, [0, 1]);
      }));

    test('the first is unreachable: the second is asked; once the first is back, it is asked again', async () => {
      const gone = `https://127.0.0.1:1`;
      await withControllers([good, good], async ([first = '', second = ''], asked) => {
        await sign({ api: [gone, second] });
        assert.deepEqual(asked, [1]);
        await sign({ api: [first, second] });
        assert.deepEqual(asked, [1, 0]);
      });
    });

    test('a node with a revoked identity gets that error, with advice', () => {
      const revoked = { code: 'identity_revoked', message: 'it is revoked', next: 'Join again' };
      return withControllers([(response) => json(revoked, 401)('', response), good], async (apis, asked) => {
        await assert.rejects(sign({ api: apis }), { code: 'identity_revoked', next: 'Join again' });
        assert.deepEqual(asked, [0]);
      });
    });

    test('after a refusal the next controller is not asked', () =>
      withControllers([status(503), status(403), good], async (apis, asked) => {
        await assert.rejects(sign({ api: apis }), { code: 'api_denied' });
        assert.deepEqual(asked, [0, 1]);
      }));

    test('none answers: the error names each with its reason, and allows a retry', () =>
      withControllers([status(503), status(500)], async (apis, asked) => {
        await assert.rejects(sign({ api: apis }), (error: PhotonError) => {
          assert.equal(error.code, 'api_unreachable');
          const each = apis.map((api, at) => `${api}: the controller answered ${[503, 500][at]}: it gave no reason`);
          assert.equal(error.message, `none of the 2 known controllers can serve the request: ${each.join('; ')}`);
          return true;
        });
        assert.deepEqual(asked, [0, 1]);
      }));
  });
});
