// Which service may call which: refusals in the form of each protocol, also on open connections, through real sockets
// and mTLS.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type IncomingMessage, request as requestHttp1 } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { connect as connectTcp } from 'node:net';
import { after, afterEach, before, describe, it } from 'node:test';
import { connect as connectTls } from 'node:tls';
import { Client, credentials, Metadata, type ServiceError, status } from '@grpc/grpc-js';
import { WebSocket } from 'ws';
import { freePort, patienceMs, waitFor } from '#testing/scratch.ts';
import { keyOf } from '#model/core/keys.ts';
import { apps, grpcMethods, type Protocol, request, seen } from '#mesh-agent/testing/apps.ts';
import { type Ask, clients, type Ending } from '#mesh-agent/testing/clients.ts';
import { clusterId, Mesh, MeshClock } from '#mesh-agent/testing/fixture.ts';

const protocols: Protocol[] = ['http1', 'http2', 'grpc', 'websocket', 'tcp'];
const serviceProtocols = { http1: 'http', http2: 'http', grpc: 'grpc', websocket: 'http', tcp: 'tcp' } as const;
const clientOf = { ...clients, grpc: clients.grpcUnary };
const refusals: Record<Protocol, Ending> = {
  http1: '403 access_denied',
  http2: '403 access_denied',
  grpc: 'PERMISSION_DENIED',
  websocket: '403 access_denied',
  tcp: 'ECONNRESET',
};

let mesh: Mesh;
/** Of the callees' sidecars. */
const meshPorts = new Map<Protocol, number>();
/** Of the callers: `front` for HTTP, `front tcp` for the service `tcp`. */
const ports = new Map<string, number>();
const policies = new Set<string>();

before(async () => {
  mesh = await Mesh.create('prod', new MeshClock());
  for (const name of protocols) {
    const app = await apps[name]();
    mesh.onClose(app.close);
    const port = await freePort();
    meshPorts.set(name, port);
    const protocol = serviceProtocols[name];
    await mesh.service(name, { protocol, ports: { [protocol]: 8080 } });
    await mesh.instance(name, `${name}-0`, port);
    await mesh.placeIdentity(name);
    await mesh.place({ name, protocol, instances: [{ id: `${name}-0`, app: app.port, mesh: port }] });
  }
  for (const name of ['front', 'other', 'ingress']) {
    const control = await freePort();
    const tcp = await freePort();
    ports.set(name, control).set(`${name} tcp`, tcp);
    await mesh.placeIdentity(name);
    await mesh.place({ name, control, upstreams: [{ service: 'tcp', port: tcp }] });
  }
  // As between two nodes; shortcuts.test.ts has the calls on one.
  await mesh.start({}, { hasLocalCalls: false });
  await waitFor('the sidecar', () => mesh.agent.unready() === undefined);
});

after(() => mesh.close());

afterEach(async () => {
  for (const id of policies) await mesh.remove(keyOf(clusterId, 'policy', id));
  policies.clear();
  await mesh.cluster();
  await Promise.all(protocols.map((name) => becomes(name, 'front', 'whole')));
  mesh.logLines.length = 0;
});

async function access(source: string, target: string, decision: 'allow' | 'deny'): Promise<void> {
  const id = `access-${policies.size}`;
  policies.add(id);
  await mesh.access(id, source, target, decision);
}

function askOf(protocol: Protocol, source: string): Ask {
  const port = ports.get(protocol === 'tcp' ? `${source} tcp` : source) ?? 0;
  return { port, service: protocol, framing: 'sized', deadlineMs: patienceMs };
}

const call = (protocol: Protocol, source: string): Promise<Ending> => clientOf[protocol](askOf(protocol, source));

async function becomes(protocol: Protocol, source: string, ending: Ending): Promise<void> {
  await waitFor(`${source} → ${protocol} to end with ${ending}`, async () => (await call(protocol, source)) === ending);
}

const count = async (service: string): Promise<{ rule: unknown; value: number }[]> => {
  const metric = await mesh.registry.getSingleMetric('photoncloud_mesh_refusals_total')?.get();
  const own = (metric?.values ?? []).filter(
    ({ labels }) => labels['service'] === service && labels['reason'] === 'access_denied',
  );
  return own.map(({ labels, value }) => ({ rule: labels['rule'], value }));
};

describe('a refused caller', () => {
  for (const protocol of protocols) {
    it(`gets the reason in the form of its protocol: ${protocol}`, async () => {
      let begun = 0;
      const onBegun = (): void => void begun++;
      await access('front', protocol, 'deny');
      await becomes(protocol, 'front', refusals[protocol]);
      const before = (await count(protocol)).find(({ rule }) => String(rule).includes('front'))?.value ?? 0;
      mesh.logLines.length = 0;
      seen.on(`${protocol} begun`, onBegun);
      assert.equal(await call(protocol, 'front'), refusals[protocol]);
      seen.off(`${protocol} begun`, onBegun);
      assert.equal(begun, 0);
      assert.equal(await call(protocol, 'other'), 'whole');

      const rule = `policy access-0 (front → ${protocol})`;
      assert.deepEqual(await count(protocol), [{ rule, value: before + 1 }]);
      const logged = mesh.logLines.filter(({ msg, side }) => msg === 'call' && side === 'inbound');
      assert.deepEqual(
        logged.map(({ source, target, code, rule: by }) => [source, target, code, by]),
        [[`spiffe://photoncloud/${clusterId}/service/front`, protocol, 'access_denied', rule]],
      );
    });
  }

  it('gets a sentence for users', async () => {
    await access('front', 'http1', 'deny');
    await becomes('http1', 'front', refusals.http1);
    const answer = await new Promise<string>((resolve, reject) => {
      const headers = { host: 'http1' };
      requestHttp1({ host: '127.0.0.1', port: ports.get('front'), headers, agent: false }, (res) => {
        let text = '';
        res.on('data', (part) => (text += String(part))).on('end', () => resolve(text));
      })
        .on('error', reject)
        .end();
    });
    assert.equal(answer, 'front may not call http1: policy access-0 (front → http1)\n');
  });
});

describe('deny by default', () => {
  it('admits exactly the allowed callers; Caddy is one of them', async () => {
    for (const protocol of protocols) await access('front', protocol, 'allow');
    await access('ingress', 'http1', 'allow');
    await mesh.cluster({ mesh_access: 'deny' });
    for (const protocol of protocols) {
      await becomes(protocol, 'other', refusals[protocol]);
      assert.equal(await call(protocol, 'front'), 'whole');
    }
    assert.equal(await call('http1', 'ingress'), 'whole');
    assert.equal(await call('http2', 'ingress'), refusals.http2);
  });
});

interface OpenCall {
  /** Resolves when the call is open for the client too. */
  begun?: Promise<unknown>;
  /** How the client sees the end. */
  ended: Promise<string>;
}

/** Begin a call and leave it open. */
const open: Record<Protocol, () => OpenCall> = {
  http1: () => {
    const headers = { host: 'http1', 'content-length': request.length };
    const req = requestHttp1({ host: '127.0.0.1', port: ports.get('front'), method: 'POST', headers, agent: false });
    req.write('request');
    const answered = once(req, 'response').then(
      ([{ statusCode, headers }]) => `${statusCode} ${headers['x-photoncloud-error']}`,
    );
    return { ended: answered.catch(({ code }) => String(code)) };
  },
  http2: () => {
    const session = connectHttp2(`http://127.0.0.1:${ports.get('front')}`).on('error', () => undefined);
    const stream = session.request({ ':method': 'POST', ':path': '/', ':authority': 'http2' });
    let answer = 'reset';
    stream
      .on('error', () => undefined)
      .on('response', (headers) => (answer = `${headers[':status']} ${String(headers['x-photoncloud-error'])}`));
    stream.resume().write('request');
    const ended = once(stream, 'close').then(() => answer);
    return { ended: ended.finally(() => session.destroy()) };
  },
  grpc: () => {
    const options = { 'grpc.default_authority': 'grpc', 'grpc.enable_retries': 0 };
    const client = new Client(`127.0.0.1:${ports.get('front')}`, credentials.createInsecure(), options);
    const { path, requestSerialize, responseDeserialize } = grpcMethods.stream;
    const stream = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, new Metadata());
    stream.resume().write(Buffer.from('request'));
    const ended = new Promise<string>((resolve) =>
      stream.on('error', (error: ServiceError) => resolve(status[error.code] ?? '')),
    );
    return { ended: ended.finally(() => client.close()) };
  },
  websocket: () => {
    const socket = new WebSocket(`ws://127.0.0.1:${ports.get('front')}/`, { headers: { host: 'websocket' } });
    return { begun: once(socket, 'open'), ended: once(socket, 'close').then(([code]) => `close ${code}`) };
  },
  tcp: () => {
    const socket = connectTcp({ host: '127.0.0.1', port: ports.get('front tcp') ?? 0 });
    socket.resume().write('request');
    return {
      ended: once(socket, 'close').then(
        () => 'closed',
        ({ code }) => String(code),
      ),
    };
  },
};

describe('a policy that changes to deny', () => {
  const endings: Record<Protocol, RegExp> = {
    http1: /^502 upstream_failed$/,
    http2: /^(reset|502 upstream_failed)$/,
    grpc: /^UNAVAILABLE$/,
    websocket: /^close 1006$/,
    tcp: /^ECONNRESET$/,
  };
  for (const protocol of protocols) {
    it(`ends an open call at once: ${protocol}`, async () => {
      const atApp = once(seen, `${protocol} begun`);
      const { begun, ended } = open[protocol]();
      await Promise.all([atApp, begun]);
      await access('front', protocol, 'deny');
      assert.match(await ended, endings[protocol]);
      assert.equal(await call(protocol, 'front'), refusals[protocol]);
    });
  }

  it('leaves the calls of other services alone', async () => {
    const begun = once(seen, 'tcp begun');
    const { ended } = open.tcp();
    await begun;
    await access('other', 'tcp', 'deny');
    await becomes('tcp', 'other', refusals.tcp);
    // A reset would arrive before the end of a later call on the same way.
    assert.equal(await Promise.race([ended, call('tcp', 'front')]), 'whole');
  });
});

describe('a caller without an identity', () => {
  /** One request to the sidecar of `http1`, in plaintext or with TLS but without a certificate. */
  function knock(transport: 'plain' | 'tls'): Promise<string> {
    const to = { host: '127.0.0.1', port: meshPorts.get('http1') ?? 0 };
    const socket = transport === 'plain' ? connectTcp(to) : connectTls({ ...to, rejectUnauthorized: false });
    socket.on('error', () => undefined).write('GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n');
    let text = '';
    socket.on('data', (bytes) => (text += bytes.toString('latin1', 0, 300)));
    return once(socket, 'close').then(() => /^HTTP\/1.1 (\d+)/.exec(text)?.[1] ?? 'closed');
  }

  it('is refused if any service is, also where the mode accepts it', async () => {
    policies.add('open');
    await mesh.policy('open', '*', 'http1', 'disabled', false);
    // The app answers 400, as it expects another request.
    for (const transport of ['plain', 'tls'] as const)
      await waitFor(`${transport} to be accepted`, async () => (await knock(transport)) === '400');
    await access('other', 'http1', 'deny');
    for (const transport of ['plain', 'tls'] as const)
      await waitFor(`${transport} to be refused`, async () => (await knock(transport)) === '403');
    // Its sidecar uses plaintext too, as the policy says.
    assert.equal(await call('http1', 'front'), refusals.http1);

    await mesh.cluster({ mesh_access: 'deny' });
    policies.add('all');
    await mesh.access('all', '*', 'http1', 'allow');
    await mesh.access('access-1', 'other', 'http1', 'allow');
    await waitFor('the open target to accept it', async () => (await knock('plain')) === '400');
  });
});

it('the sidecar remembers the callers of a day, and marks those that it refused', async () => {
  await access('*', 'grpc', 'deny');
  await becomes('grpc', 'front', refusals.grpc);
  assert.equal(await call('grpc', 'ingress'), refusals.grpc);
  const calls = mesh.agent.seenCalls().map(({ denied, source, target }) => `${source} ${denied ? '↛' : '→'} ${target}`);
  assert.ok(calls.includes('ingress ↛ grpc') && calls.includes('front ↛ tcp'), calls.join());
  assert.ok(calls.includes('front → grpc') && calls.includes('* → http1'), calls.join());
  assert.ok(!calls.includes('ingress → grpc'));
  assert.equal(new Set(calls).size, calls.length);
});

it('the history counts requests once, but no connections and no refused calls, and only Caddy can name a route', async () => {
  await access('other', 'http1', 'deny');
  await becomes('http1', 'other', refusals.http1);
  mesh.agent.takeRequests();
  for (const protocol of ['http2', 'grpc', 'tcp'] as const) await call(protocol, 'front');
  for (const source of ['front', 'other', 'ingress']) {
    const headers = { host: 'http1', 'x-photoncloud-route': `of-${source}` };
    const sent = requestHttp1({
      host: '127.0.0.1',
      port: ports.get(source),
      method: 'POST',
      path: '/sized',
      headers,
      agent: false,
    });
    const [response] = (await once(sent.end(request), 'response')) as [IncomingMessage];
    await once(response.resume(), 'end');
  }
  const counted = mesh.agent.takeRequests().map(({ route, service, sums }) => `${service} ${route} ${sums.requests}`);
  assert.deepEqual(
    [counted, mesh.agent.takeRequests()],
    [['http2  1', 'grpc  1', 'http1  1', 'http1 of-ingress 1'], []],
  );
});
