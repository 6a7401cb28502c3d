// Conformance to RFC 9113 and RFC 7541, with raw frames on real sockets: on the control port and on the mesh port,
// towards callers and towards apps.
import assert from 'node:assert/strict';
import { connect } from 'node:net';
import type { Duplex } from 'node:stream';
import { after, afterEach, before, describe, it } from 'node:test';
import { connect as connectTls, createSecureContext, type SecureContext } from 'node:tls';
import { freePort } from '#testing/scratch.ts';
import { answerRows, isFailure, limits, uselessGreetings } from '#mesh-agent/testing/answers.ts';
import { rows, Trial } from '#mesh-agent/testing/conformance.ts';
import { Mesh } from '#mesh-agent/testing/fixture.ts';
import { endHeaders, endStream, headers, kinds, magic, settings } from '#mesh-agent/testing/frames.ts';
import { fields } from '#mesh-agent/testing/hpack.ts';
import { Peer, valueOf } from '#mesh-agent/testing/peer.ts';
import { type Asked, ok, RawApp } from '#mesh-agent/testing/raw-app.ts';

let mesh: Mesh;
let app: RawApp;
let control: number;
let meshPort: number;
let identity: SecureContext;

const tcp = (port: number): Duplex => connect({ port, host: '127.0.0.1', noDelay: true });

/** Each port, with a service whose requests are parsed only by this port's sidecar. */
const doors: Record<string, { service: string; open: () => Duplex }> = {
  'the control port': { service: 'unread', open: () => tcp(control) },
  'the mesh port': {
    service: 'read',
    open: () => connectTls({ socket: tcp(meshPort), secureContext: identity, rejectUnauthorized: false }),
  },
};

before(async () => {
  mesh = await Mesh.create();
  app = await RawApp.listen();
  control = await freePort();
  for (const [name, traffic] of [
    ['unread', {}],
    ['read', { peer_id: true }],
  ] as const) {
    meshPort = await freePort();
    await mesh.service(name, { protocol: 'grpc', ports: { grpc: 8080 }, traffic });
    await mesh.instance(name, `${name}-0`, meshPort);
    await mesh.placeIdentity(name);
    await mesh.place({ name, protocol: 'grpc', instances: [{ id: `${name}-0`, app: app.port, mesh: meshPort }] });
  }
  await mesh.policy('all', '*', '*', 'strict', true);
  const { certPem: cert, keyPem: key } = await mesh.placeIdentity('front');
  identity = createSecureContext({ cert, key });
  await mesh.place({ name: 'front', control });
  await mesh.start();
  mesh.onClose(() => app.close());
});

after(() => mesh.close());

async function connected(open: () => Duplex): Promise<Peer> {
  const peer = new Peer(open(), 'client');
  peer.send(magic, settings());
  await peer.hears(
    'settings and their acknowledgement',
    () => peer.heard.filter(({ kind }) => kind === kinds.settings).length === 2,
  );
  return peer;
}

let trials = 0;

/** Runs a trial on its own connection. Fails if the sidecar sent anything invalid to the caller or the app. */
async function tried(door: string, run: (trial: Trial) => Promise<void>, bare = false): Promise<void> {
  const { service, open } = doors[door] ?? assert.fail(door);
  const peer = bare ? new Peer(open(), 'client') : await connected(open);
  await run(new Trial(peer, service, `/echo/${trials++}`, (path) => app.seen(path)));
  assert.deepEqual([...peer.faults, ...app.takeFaults()], []);
  peer.close();
}

/** Resolves when the app receives a request for this path. */
function askedFor(path: string, answer: (asked: Asked) => Promise<void> | void): Promise<Asked> {
  return new Promise((resolve) => {
    app.answers.set(path, (asked) => {
      resolve(asked);
      return answer(asked);
    });
  });
}

for (const door of Object.keys(doors)) {
  describe(`requests on ${door}`, () => {
    for (const { section, about, run, outcome, bare } of rows) {
      it(`${section} ${about}${outcome.name && ': '}${outcome.name}`, () =>
        tried(
          door,
          async (trial) => {
            await run(trial);
            await outcome.check(trial);
          },
          bare,
        ));
    }
  });

  describe(`answers to ${door}`, () => {
    for (const { section, about, answer, outcome, asks } of answerRows) {
      it(`${section} ${about}: ${outcome.name}`, () =>
        tried(door, async (trial) => {
          const { peer, path } = trial;
          const other = askedFor(`${path}/other`, () => undefined);
          peer.send(headers(1, trial.askFor(`${path}/other`)));
          const { peer: upstream, stream } = await other;
          const asked = askedFor(path, answer);
          if (asks === 'unread') peer.unread.add(3);
          const request = fields(...trial.pseudo(asks === 'head' ? { ':method': 'HEAD' } : {}));
          peer.send(headers(3, request, asks === 'open' ? endHeaders : endHeaders | endStream));
          const answered = await peer.whole(3);
          await outcome.check(await asked, answered);
          if (outcome.alone) upstream.send(headers(stream, ok));
          const { fields: head, ended } = await peer.whole(1);
          assert.equal(ended && valueOf(head, ':status') === '200', outcome.alone, upstream.story);
          peer.send(headers(5, trial.askFor('/echo')));
          await trial.echo(5);
        }));
    }
  });

  describe(`an app behind ${door} whose first frames are`, () => {
    afterEach(() => app.greetWith(settings()));

    for (const [name, greeting] of Object.entries(limits)) {
      it(`3.4 ${name}: gets no more requests than it allows`, () =>
        tried(door, async (trial) => {
          app.greetWith(greeting);
          const bodies = [1, 3, 5, 7].map(async (stream) => {
            trial.send(headers(stream, trial.askFor('/echo'), endHeaders));
            await trial.peer.sendBody(stream, Buffer.alloc(50_000));
            assert.equal((await trial.echo(stream)).bytes, 50_000);
          });
          await Promise.all(bodies);
        }));
    }

    for (const [name, greeting] of Object.entries(uselessGreetings)) {
      it(`3.4 ${name}: the call fails, and the next one succeeds`, () =>
        tried(door, async (trial) => {
          app.greetWith(greeting);
          trial.send(headers(1, trial.askFor('/echo')));
          assert.ok(isFailure(await trial.peer.whole(1)));
          app.greetWith(settings());
          trial.send(headers(3, trial.askFor('/echo')));
          await trial.echo(3);
        }));
    }
  });
}
