// Admission of callers: manual handshakes with a real inbound port, and the effect of changed rules on open
// connections.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { createServer, connect, type Server, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { after, before, beforeEach, describe, it } from 'node:test';
import { connect as connectTls, createSecureContext, type TLSSocket } from 'node:tls';
import { OpensslWorkshop } from '#testing/openssl.ts';
import { freePort, waitFor } from '#testing/scratch.ts';
import { shown, vectors } from '#testing/certificate-cases.ts';
import { createAuthorities, type RootAuthority } from '#pki/ca/authority.ts';
import { type Issued, Mesh, MeshClock } from '#mesh-agent/testing/fixture.ts';

const limits = { detectMs: 150, idleMs: 1500, halfClosedIdleMs: 400, handshakeMs: 500 };
const clock = new MeshClock();
let mesh: Mesh;
let app: Server;
let appPort: number;
let meshPort: number;
let appSockets: Socket[] = [];
let onApp: (socket: Socket) => void;

/** Sends nothing first; echoes, and ends when its peer has ended. */
const echo = (socket: Socket): void => {
  socket.on('data', (chunk: Buffer) => socket.write(chunk));
  socket.on('end', () => socket.end());
};

before(async () => {
  mesh = await Mesh.create('dev', clock);
  appPort = await freePort();
  meshPort = await freePort();
  app = createServer({ allowHalfOpen: true }, (socket) => {
    appSockets.push(socket);
    socket.on('error', () => undefined);
    onApp(socket);
  });
  await new Promise<void>((resolve) => app.listen(appPort, '127.0.0.1', resolve));
  mesh.onClose(() => {
    for (const socket of appSockets) socket.destroy();
    app.close();
  });
  await mesh.service('ledger', { protocol: 'tcp', ports: { tcp: 9 } });
  await mesh.policy('ledger', '*', 'ledger', 'strict', true);
  await mesh.placeIdentity('ledger');
  await mesh.place({ name: 'ledger', protocol: 'tcp', instances: [{ id: 'ledger-0', app: appPort, mesh: meshPort }] });
  await mesh.start(limits);
  await waitFor('policies', () => mesh.agent.policies('*').policies.length === 1);
});

after(() => mesh.close());

beforeEach(() => {
  appSockets = [];
  onApp = echo;
  mesh.logLines.length = 0;
});

/** One exchange over TLS: the response, or undefined if there was none. */
function talk(identity: Issued | undefined, say = 'hello'): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = dialTls(identity);
    let got = '';
    socket.on('data', (chunk: Buffer) => {
      got += chunk.toString();
      if (got === say) socket.end();
    });
    socket.on('secureConnect', () => socket.write(say));
    socket.on('error', () => undefined);
    socket.on('close', () => resolve(got === '' ? undefined : got));
  });
}

function dialTls(identity: Issued | undefined, port = meshPort): TLSSocket {
  return connectTls({
    port,
    host: '127.0.0.1',
    ca: mesh.authorities.root.certPem,
    rejectUnauthorized: false,
    // A side with a weak certificate accepts weak ones itself.
    ciphers: 'DEFAULT@SECLEVEL=0',
    ...(identity && { cert: identity.certPem, key: identity.keyPem }),
  });
}

async function renew(issued?: Issued): Promise<Issued> {
  const placed = await mesh.placeIdentity('ledger', issued);
  await mesh.agent.reload();
  return placed;
}

async function setPolicy(mode: 'strict' | 'permissive' | 'disabled', required: boolean): Promise<void> {
  await mesh.policy('ledger', '*', 'ledger', mode, required);
  await waitFor('the policy', () =>
    mesh.agent.policies('*').policies.some((p) => p.mode === mode && p.mtls_required === required),
  );
}

it('a caller that resets during its handshake is no refusal, and never reaches the app', async () => {
  const tcp = connect(meshPort, '127.0.0.1').on('error', () => undefined);
  const held: Buffer[] = [];
  let greeted = false;
  const carrier = new Duplex({
    read: () => undefined,
    write: (chunk: Buffer, _encoding, done) => {
      if (greeted) held.push(chunk);
      else tcp.write(chunk);
      greeted = true;
      done();
    },
  });
  tcp.on('data', (chunk: Buffer) => void carrier.push(chunk));
  const { certPem: cert, keyPem: key } = mesh.issue('anyone');
  const tls = connectTls({ socket: carrier, ca: mesh.authorities.root.certPem, rejectUnauthorized: false, cert, key });
  tls.on('error', () => undefined);
  await new Promise((resolve) => tls.once('secureConnect', resolve));
  await new Promise((resolve) => tls.write('hello', resolve));
  tcp.write(Buffer.concat(held));
  tcp.resetAndDestroy();
  await waitFor('the connection to close', () => inboundOpen() === 0);
  // Only this later caller reaches the app.
  assert.equal(await talk(mesh.issue('anyone')), 'hello');
  assert.deepEqual([appSockets.length, mesh.logLines.filter(({ msg }) => String(msg).startsWith('refused'))], [1, []]);
  tls.destroy();
});

describe('identity checks, in order', () => {
  it('a service of the cluster is admitted', async () => {
    assert.equal(await talk(mesh.issue('anyone')), 'hello');
  });

  it('the port presents its own service, accepts TLS 1.3 only, and resumes no session', async () => {
    const socket = dialTls(mesh.issue('anyone'));
    const sessions: Buffer[] = [];
    socket.on('session', (session) => sessions.push(session));
    await new Promise((resolve) => socket.once('secureConnect', resolve));
    assert.equal(socket.getProtocol(), 'TLSv1.3');
    assert.equal(socket.getPeerX509Certificate()?.subjectAltName, 'URI:spiffe://photoncloud/demo/service/ledger');
    socket.write('x');
    await new Promise((resolve) => socket.once('data', resolve));
    const session = sessions[0];
    if (session) {
      const again = connectTls({
        port: meshPort,
        host: '127.0.0.1',
        ca: mesh.authorities.root.certPem,
        rejectUnauthorized: false,
        session,
      });
      await new Promise((resolve) => again.once('secureConnect', resolve).once('error', resolve));
      assert.equal(again.isSessionReused(), false);
      again.destroy();
    }
    socket.destroy();
    const old = connectTls({ port: meshPort, host: '127.0.0.1', rejectUnauthorized: false, maxVersion: 'TLSv1.2' });
    assert.match(
      String(await new Promise((resolve) => old.once('error', resolve).once('secureConnect', resolve))),
      /protocol|reset|disconnected/i,
    );
  });

  it('strict refuses a caller without a certificate, also openssl s_client', async () => {
    assert.equal(await talk(undefined), undefined);
    await waitFor('the reason', () => mesh.refusals().includes('policy_refuses_tls'));
    const openssl = spawn(
      'openssl',
      ['s_client', '-connect', `127.0.0.1:${meshPort}`, '-quiet', '-servername', 'ledger'],
      {
        stdio: ['pipe', 'pipe', 'pipe'],
      },
    );
    let out = '';
    openssl.stdout.on('data', (chunk: Buffer) => {
      out += chunk.toString();
    });
    openssl.stdin.on('error', () => undefined);
    openssl.stdin.write('hello\n');
    await new Promise((resolve) => openssl.once('close', resolve));
    assert.doesNotMatch(out, /hello/);
    assert.equal(appSockets.length, 0);
  });

  const foreign = createAuthorities({ clusterId: 'demo', now: Date.now() });
  const cases: [string, () => Issued, string][] = [
    ['a foreign authority', () => mesh.issue('anyone', { authorities: foreign }), 'issuer_missing'],
    ['another cluster', () => mesh.issue('anyone', { identity: { clusterId: 'other' } }), 'wrong_cluster'],
    ['a node', () => mesh.issue('node-1', { identity: { kind: 'node' } }), 'wrong_kind'],
    [
      'an expired certificate',
      () => mesh.issue('anyone', { now: Date.now() - 10 * 86_400_000, lifetimeMs: 86_400_000 }),
      'expired',
    ],
  ];
  for (const [what, issued, reason] of cases) {
    it(`${what} is refused: ${reason}`, async () => {
      assert.equal(await talk(issued()), undefined);
      await waitFor(reason, () => mesh.refusals().includes(reason));
      assert.equal(appSockets.length, 0);
    });
  }

  const openssl = new OpensslWorkshop();
  after(() => openssl.close());
  for (const vector of vectors) {
    // Any service of the cluster may call.
    const verdict = vector.verdict === 'wrong_name' ? 'accepted' : (vector.overTls ?? vector.verdict);
    it(`made by OpenSSL: ${vector.name}: ${verdict}`, async () => {
      const { root, issuing } = mesh.authorities;
      const adopted = (authority: RootAuthority) =>
        openssl.adopt(authority.certPem, String(authority.key?.export({ type: 'pkcs8', format: 'pem' })));
      const pairs = shown({ openssl, root: adopted(root), issuing: adopted(issuing) }, vector);
      // OpenSSL dates its certificates by the real time.
      clock.jumpWall(Date.now() - clock.now());
      const answer = await talk({
        certPem: pairs.map(({ certPem }) => certPem).join(''),
        keyPem: pairs[0]?.keyPem ?? '',
        fingerprint: '',
      });
      assert.equal(answer, verdict === 'accepted' ? 'hello' : undefined);
      if (verdict !== 'accepted') await waitFor(verdict, () => mesh.refusals().includes(verdict));
    });
  }

  it('a revoked certificate is refused, and its open connection closes at once', async () => {
    const issued = mesh.issue('anyone');
    const socket = dialTls(issued);
    socket.on('error', () => undefined);
    await new Promise((resolve) => socket.once('secureConnect', resolve));
    socket.write('x');
    await new Promise((resolve) => socket.once('data', resolve));
    const closed = new Promise((resolve) => socket.once('close', resolve));
    await mesh.revoke(issued.fingerprint, 'spiffe://photoncloud/demo/service/anyone');
    await closed;
    await waitFor('the reason', () => mesh.refusals().includes('revoked'));
    assert.equal(await talk(issued), undefined);
    assert.deepEqual(
      mesh.agent.takeRefusals().filter(({ reason }) => reason === 'revoked'),
      [{ service: 'ledger', peer: 'spiffe://photoncloud/demo/service/anyone', reason: 'revoked', count: 2 }],
    );
    assert.deepEqual(mesh.agent.takeRefusals(), [], 'each refusal is reported once');
  });

  it('a future revocation takes effect at its time, slightly early for inaccurate clocks', async () => {
    const issued = mesh.issue('anyone');
    const socket = dialTls(issued);
    socket.on('error', () => undefined);
    await new Promise((resolve) => socket.once('secureConnect', resolve));
    const closed = new Promise((resolve) => socket.once('close', resolve));
    await mesh.revoke(issued.fingerprint, 'spiffe://photoncloud/demo/service/anyone', clock.now() + 90_000 + 600);
    await clock.started(600);
    await clock.advance(599);
    assert.equal(await talk(issued), 'hello');
    assert.equal(socket.closed, false);
    await clock.advance(1);
    await closed;
    assert.equal(await talk(issued), undefined);
  });
});

describe('detected protocols', () => {
  it('strict refuses plaintext, even if the server speaks first', async () => {
    onApp = (socket) => void socket.write('220 welcome');
    for (const say of ['GET / HTTP/1.1\r\n\r\n', 'opaque', '']) {
      const socket = connect(meshPort, '127.0.0.1');
      socket.on('error', () => undefined);
      if (say !== '') socket.write(say);
      const closed = new Promise((resolve) => socket.resume().once('close', resolve));
      if (!say.startsWith('GET')) await clock.expire(limits.detectMs);
      await closed;
    }
    assert.equal(appSockets.length, 0);
    assert.equal(mesh.refusals().filter((reason) => reason === 'policy_refuses_plain').length, 3);
  });

  it('permissive lets a server speak first, after the detection time', async () => {
    await setPolicy('permissive', true);
    onApp = (socket) => void socket.write('220 welcome');
    const socket = connect(meshPort, '127.0.0.1');
    await clock.expire(limits.detectMs);
    assert.equal(String(await new Promise((resolve) => socket.once('data', resolve))), '220 welcome');
    socket.destroy();
  });

  it('permissive accepts one-way TLS without an identity, and bytes that arrive one by one', async () => {
    await setPolicy('permissive', true);
    assert.equal(await talk(undefined), 'hello');
    const socket = connect(meshPort, '127.0.0.1');
    let got = '';
    socket.on('data', (chunk: Buffer) => {
      got += chunk.toString();
    });
    for (const byte of 'PRI * HTTP/2.0') {
      socket.write(byte);
      await new Promise((resolve) => setImmediate(resolve));
    }
    await clock.expire(limits.detectMs);
    await waitFor('the echo after the detection time', () => got === 'PRI * HTTP/2.0');
    socket.destroy();
  });

  it('a short message and a half-close reach an opaque app completely', async () => {
    await setPolicy('permissive', true);
    const socket = connect({ port: meshPort, host: '127.0.0.1', allowHalfOpen: true });
    socket.end('hi');
    await clock.expire(limits.detectMs);
    assert.equal((await socket.toArray()).join(''), 'hi');
  });

  it('an incomplete handshake ends at its own deadline', async () => {
    const socket = connect(meshPort, '127.0.0.1');
    socket.on('error', () => undefined);
    const closed = new Promise((resolve) => socket.once('close', resolve));
    // The head of a TLS record of 4 KB.
    socket.setNoDelay().write(Buffer.from([0x16, 3, 1, 16, 0]));
    await clock.started(limits.handshakeMs);
    for (let step = 0; step < 10; step++) {
      assert.deepEqual(mesh.refusals(), []);
      socket.write(Buffer.from([1]));
      await clock.advance(limits.handshakeMs / 10);
    }
    await closed;
    assert.equal(mesh.refusals()[0], 'handshake_timeout');
  });
});

describe('open connections', () => {
  const open = async (): Promise<TLSSocket> => {
    const socket = dialTls(mesh.issue('anyone'));
    socket.on('error', () => undefined);
    await new Promise((resolve) => socket.once('secureConnect', resolve));
    socket.write('x');
    await new Promise((resolve) => socket.once('data', resolve));
    return socket;
  };

  it('half-close: the reply of a slow app arrives after the client has ended', async () => {
    await setPolicy('strict', true);
    onApp = (socket) => {
      socket.resume();
      socket.on('end', () => void clock.advance(limits.halfClosedIdleMs - 1).then(() => socket.end('slow reply')));
    };
    const socket = connectTls({
      socket: connect({ port: meshPort, host: '127.0.0.1', allowHalfOpen: true }),
      rejectUnauthorized: false,
      ...pair(mesh.issue('anyone')),
    });
    await new Promise((resolve) => socket.once('secureConnect', resolve));
    socket.end('question');
    assert.equal((await socket.toArray()).join(''), 'slow reply');
  });

  it('a thousand peers that acknowledge FIN and never close: all connections close after the idle time, and descriptors are released', async () => {
    await setPolicy('permissive', true);
    onApp = (socket) => void socket.resume();
    const secureContext = createSecureContext(pair(mesh.issue('anyone')));
    const end = async (_: unknown, at: number): Promise<void> => {
      const tcp = { port: meshPort, host: '127.0.0.1', allowHalfOpen: true };
      const socket = at % 10 === 0 ? connectTls({ ...tcp, secureContext, rejectUnauthorized: false }) : connect(tcp);
      socket.on('error', () => undefined);
      socket.end('hello there');
      await new Promise((resolve) => socket.once('finish', resolve).once('close', resolve));
    };
    const before = readdirSync('/proc/self/fd').length;
    for (let batch = 0; batch < 20; batch++) await Promise.all(Array.from({ length: 50 }, end));
    await waitFor(
      'all ends to reach the app',
      () => appSockets.filter(({ readableEnded }) => readableEnded).length === 1000,
    );
    assert.equal(inboundOpen(), 1000);
    await clock.advance(limits.halfClosedIdleMs);
    await waitFor('the connections to close', () => inboundOpen() === 0);
    // The app runs in this process too, and has descriptors of its own.
    for (const socket of appSockets) socket.destroy();
    await waitFor('the descriptors to be released', () => readdirSync('/proc/self/fd').length <= before + 5);
  });

  it("an app's reset becomes a reset for the caller", async () => {
    const socket = await open();
    const failure = new Promise((resolve) => socket.once('error', resolve));
    appSockets.at(-1)?.resetAndDestroy();
    assert.equal(((await failure) as NodeJS.ErrnoException).code, 'ECONNRESET');
  });

  it('after a renewal, new handshakes use the new certificate, and open connections stay', async () => {
    const socket = await open();
    const before = socket.getPeerX509Certificate()?.fingerprint256;
    const issued = await renew();
    await waitFor(
      'the new certificate in use',
      () => (mesh.agent.services() as { fingerprint_sha256: string }[])[0]?.fingerprint_sha256 === issued.fingerprint,
    );
    const fresh = await open();
    assert.notEqual(fresh.getPeerX509Certificate()?.fingerprint256, before);
    socket.write('y');
    assert.equal(String(await new Promise((resolve) => socket.once('data', resolve))), 'y');
    for (const connection of [socket, fresh]) connection.destroy();
  });

  it('certificates of ten seconds over three renewals, then a failed one: each new handshake uses the last valid one', async () => {
    const shown = async (): Promise<string | undefined> => {
      const socket = await open();
      const certificate = socket.getPeerX509Certificate();
      socket.destroy();
      return certificate?.fingerprint256.replaceAll(':', '').toLowerCase();
    };
    let last = '';
    for (let renewal = 0; renewal < 3; renewal++) {
      last = (await renew(mesh.issue('ledger', { lifetimeMs: 10_000 }))).fingerprint;
      await waitFor('the certificate to be presented', async () => (await shown()) === last);
    }
    await renew({ ...mesh.issue('ledger'), certPem: 'truncated while it was written' });
    await waitFor('the problem', () => (mesh.agent.services()[0]?.problems.length ?? 0) > 0);
    assert.equal(await shown(), last);
    await renew();
    await waitFor('the next certificate', async () => (await shown()) !== last);
  });

  it('a service with a revoked certificate keeps using it until it has another; then its old connections close', async () => {
    const inUse = (): string | undefined =>
      (mesh.agent.services() as { fingerprint_sha256: string }[])[0]?.fingerprint_sha256;
    const socket = await open();
    await mesh.revoke(inUse() ?? '', 'spiffe://photoncloud/demo/service/ledger');
    const other = mesh.issue('other');
    await mesh.revoke(other.fingerprint, 'spiffe://photoncloud/demo/service/other');
    await waitFor('the revocations', async () => (await talk(other)) === undefined);
    assert.equal(
      await talk(mesh.issue('anyone')),
      'hello',
      "the service continues: refusing the certificate is its callers' task",
    );
    assert.equal(socket.destroyed, false);
    const closed = new Promise((resolve) => socket.once('close', resolve));
    const { fingerprint } = await renew();
    await closed;
    assert.equal(inUse(), fingerprint);
    assert.ok(mesh.refusals().includes('own_revoked'));
    assert.equal(await talk(mesh.issue('anyone')), 'hello');
  });

  it('a broken certificate file is reported, and the previous certificate stays in use', async () => {
    const good = (mesh.agent.services() as { fingerprint_sha256: string }[])[0]?.fingerprint_sha256;
    await renew(mesh.issue('other'));
    await waitFor('the problem', () => {
      const [problem = ''] = (mesh.agent.services() as { problems: string[] }[])[0]?.problems ?? [];
      return /ledger\.pem.*is not the service ledger/.test(problem);
    });
    assert.equal((mesh.agent.services() as { fingerprint_sha256: string }[])[0]?.fingerprint_sha256, good);
    assert.equal(await talk(mesh.issue('anyone')), 'hello');
    await renew();
    await waitFor(
      'the end of the problem',
      () => (mesh.agent.services() as { problems: string[] }[])[0]?.problems.length === 0,
    );
  });

  it('a policy that becomes strict closes plaintext connections at once, and leaves mTLS alone', async () => {
    await setPolicy('permissive', false);
    const secure = await open();
    const plain = connect(meshPort, '127.0.0.1');
    const closed = new Promise((resolve) => plain.once('close', resolve));
    plain.on('error', () => undefined);
    plain.write('x then more to be opaque');
    await Promise.race([closed, new Promise((resolve) => plain.once('data', resolve))]);
    await mesh.policy('ledger', '*', 'ledger', 'strict', true);
    await closed;
    assert.ok(mesh.refusals().includes('policy_refuses_plain'));
    secure.write('still');
    assert.equal(String(await new Promise((resolve) => secure.once('data', resolve))), 'still');
    secure.destroy();
  });

  it("a service's own policy decides whether a caller is admitted or refused", async () => {
    await setPolicy('strict', true);
    await mesh.policy('legacy', 'legacy', 'ledger', 'strict', false);
    await waitFor('the policy', () => mesh.agent.policies('*').policies.length === 2);
    // A source with one-way TLS opens the target to it; mTLS by anyone is accepted on every row.
    assert.equal(await talk(undefined), 'hello');
    assert.equal(await talk(mesh.issue('anyone')), 'hello');
  });
});

function pair({ certPem, keyPem }: Issued): { cert: string; key: string } {
  return { cert: certPem, key: keyPem };
}

function inboundOpen(): number {
  return (mesh.agent.connections('ledger', 'ledger-0') as { inbound: number }).inbound;
}
