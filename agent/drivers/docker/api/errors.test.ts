import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { engineError, pullAdvice, pullProblem } from './errors.ts';

describe("an engine error gets a code and a next step, and keeps the engine's message", () => {
  const table: [string, string, RegExp?][] = [
    ['driver failed: Bind for 127.0.0.1:80 failed: port is already allocated', 'port_taken'],
    ['write /var/lib/docker/x: no space left on device', 'disk_full'],
    ['network 3f2a9c not found', 'unit_broken'],
    ['failed to set up container networking: Address already in use', 'unit_broken'],
    ['No such image: app:9', 'image_missing'],
    ['OCI runtime create failed: executable file not found in $PATH', 'process_failed'],
    ['unable to find user app: no matching entries in passwd file', 'process_failed'],
    [
      "no available IPv4 addresses on this network's address pools: pc_c_n_web (1)",
      'engine_failed',
      /max_per_node.*network_prefix/,
    ],
    [
      'iptables failed: iptables -t nat -I DOCKER: iptables: No chain/target/match by that name.',
      'engine_failed',
      /Restart dockerd/,
    ],
    [
      "iptables --wait -I FORWARD -o br-1 -j DOCKER: iptables v1.8.11 (nf_tables): Chain 'DOCKER' does not exist",
      'engine_failed',
      /Restart dockerd/,
    ],
    ['could not select device driver "" with capabilities: [[gpu]]', 'process_failed', /NVIDIA/],
  ];
  for (const [message, code, next = /./] of table) {
    test(message, () => {
      const error = engineError({ statusCode: 500, message }, 'start container 1');
      assert.equal(error.code, code);
      assert.ok(error.message.includes(message));
      assert.match(error.next ?? '', next);
    });
  }
});

test("the client's prefix is removed from the engine's message", () => {
  const thrown = {
    statusCode: 500,
    message: '(HTTP code 500) server error - Head "http://r/v2/": no basic auth credentials ',
  };
  assert.equal(
    engineError(thrown, 'pull r/app:1').message,
    'could not pull r/app:1: Head "http://r/v2/": no basic auth credentials',
  );
});

test('a refused connection is reported as engine_unreachable', () => {
  assert.equal(
    engineError({ code: 'ECONNREFUSED', message: 'connect ECONNREFUSED' }, 'list containers').code,
    'engine_unreachable',
  );
});

describe('a proxy of the Docker socket', () => {
  const pages = {
    HAProxy: (title: string) => `<html><body><h1>${title}</h1>\nThe text of this page.\n</body></html>\n`,
    'socket-proxy': (title: string) => `${title.slice(4)}\n`,
    'a proxy without words': () => '',
  };
  for (const [name, page] of Object.entries(pages)) {
    test(`${name}: the error names the family to allow, or says that the engine is unreachable`, () => {
      const request = { method: 'DELETE', path: '/v1.41/networks/a1?force=true' };
      const failure = (title: string) => {
        const statusCode = Number.parseInt(title);
        return {
          statusCode,
          message: `(HTTP code ${statusCode}) unexpected - ${page(title)} `,
          json: Buffer.from(page(title)),
          request,
        };
      };
      const refused = engineError(failure('403 Forbidden'), 'remove network a');
      assert.equal(
        refused.message,
        'could not remove network a: the proxy of the Docker socket refuses DELETE /networks/a1',
      );
      assert.match(refused.next ?? '', /NETWORKS with DELETE/);
      assert.equal(engineError(failure('405 Method Not Allowed'), 'remove network a').next, refused.next);
      assert.match(
        engineError(failure('503 Service Unavailable'), 'remove network a').message,
        /does not reach the engine/,
      );
      for (const { code } of [refused, engineError(failure('502 Bad Gateway'), '')])
        assert.equal(code, 'engine_unreachable');
    });
  }

  test('the engine itself may refuse a request', () => {
    const message = 'network a has active endpoints';
    const refused = {
      statusCode: 403,
      message: `(HTTP code 403) unexpected - ${message} `,
      json: { message },
      request: { method: 'DELETE', path: '/networks/a' },
    };
    assert.equal(engineError(refused, 'remove network a').code, 'engine_failed');
  });
});

test('after a failed pull, the next step fits the cause, and only a missing image is to be pushed', () => {
  const adviceOn = (words: string): string => pullAdvice(words, 'r.example:5000');
  assert.match(adviceOn('manifest for r/app:1 not found: manifest unknown'), /^Push the image or correct its name/);
  for (const [words, expected] of [
    ['Get "https://r/v2/": dial tcp: lookup r on 10.0.0.1:53: no such host', /reaches the registry/],
    [
      'tls: failed to verify certificate: x509: certificate signed by unknown authority',
      /\/certs\.d\/r\.example:5000\/ca\.crt/,
    ],
    [
      'tls: failed to verify certificate: x509: certificate has expired or is not yet valid',
      /valid certificate for r\.example:5000/,
    ],
    ['toomanyrequests: You have reached your pull rate limit', /registry login r\.example:5000/],
    ['no matching manifest for linux/arm64/v8 in the manifest list entries', /architecture of the node/],
    ['received unexpected HTTP status: 503 Service Unavailable', /registry's log/],
  ] as const) {
    assert.match(adviceOn(words), expected);
    assert.doesNotMatch(adviceOn(words), /push/i);
  }
});

test('the problem of a pull names its kind and status, and quotes no response', () => {
  for (const [words, expected] of [
    ['error parsing HTTP 400 response body: invalid character: "secret"', /refused \(status 400\)$/],
    ['unknown: secret', /^the registry refused$/],
    ['error pulling image configuration: blob unknown: secret', /docker pull on the node/],
    ['received unexpected HTTP status: 503 secret', /status 503/],
    ['unexpected status from HEAD request to https://r.example/v2/secret/manifests/1: 400 Bad Request', /status 400/],
    ['manifest for r/app:1 not found: manifest unknown: secret', /no such image/],
    ['Head "https://r/v2/": unauthorized: secret', /denied access/],
    ['Get "https://secret/v2/": x509: certificate signed by unknown authority', /TLS certificate .* unknown authority/],
    ['Get "https://r/v2/": dial tcp: lookup secret on 10.0.0.1:53: no such host', /name of the registry/],
    ['write /secret: no space left on device', /^no space left on device$/],
    ['malformed HTTP response "secret"', /docker pull on the node/],
  ] as const) {
    assert.match(pullProblem(words), expected);
    assert.doesNotMatch(pullProblem(words), /secret/);
  }
});

test('an error about a missing program contains its name', () => {
  const create = 'OCI runtime create failed: runc create failed: unable to start container process: ';
  const table: [words: string, command: string | undefined][] = [
    [`${create}exec: "backup": executable file not found in $PATH: unknown`, 'backup'],
    [
      `${create}error during container init: exec: "/app/backup": stat /app/backup: no such file or directory: unknown`,
      '/app/backup',
    ],
    [`${create}exec: "/app/backup": permission denied: unknown`, undefined],
  ];
  for (const [message, command] of table) {
    const { code, facts, message: text } = engineError({ statusCode: 400, message }, 'start');
    assert.doesNotMatch(text, /OCI|unknown/);
    assert.deepEqual([code, facts], ['process_failed', command === undefined ? {} : { command }]);
  }
});

test('an error about a port in use contains the address and port', () => {
  const table: [words: string, address: string | undefined][] = [
    ['driver failed: Bind for 127.0.0.1:80 failed: port is already allocated', '127.0.0.1:80'],
    ['error starting userland proxy: listen tcp4 10.0.0.1:20003: bind: address already in use', '10.0.0.1:20003'],
    ['failed to bind host port for 10.0.0.1:20003:172.17.0.2:80/tcp: address already in use', '10.0.0.1:20003'],
    ['failed to bind host port [::1]:20003/tcp: address already in use', '[::1]:20003'],
    ['could not run r/web@sha256:41ab: port is already allocated', undefined],
  ];
  for (const [message, address] of table) {
    const { code, facts } = engineError({ statusCode: 500, message }, 'start');
    assert.equal(code, 'port_taken');
    assert.deepEqual(facts, address === undefined ? {} : { address, port: Number(address.split(':').at(-1)) });
  }
});
