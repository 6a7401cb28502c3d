// The checks of keepalived's script, through real Caddys and a sidecar.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { describe, test, type TestContext } from 'node:test';
import { condaProgram } from '#testing/real-parts.ts';
import { createScratch, freePort, waitFor } from '#testing/scratch.ts';
import { startCaddy } from '#testing/servers/caddy.ts';
import { reservedService } from '#model/network/rules.ts';
import { desiredServer } from '#plan/ingress/node/caddy.ts';
import { keepalivedScript } from '#agent/ingress/keepalived-files.ts';
import { Mesh } from '#mesh-agent/testing/fixture.ts';

const address = '10.0.0.100';
const device = 'eth0';
const ip = '10.0.0.1';

/** Returns a function that runs a check as keepalived does, and resolves with whether it has passed. */
async function checksOf(t: TestContext, caddyPort: number, sidecarPort: number) {
  const scratch = await createScratch('check');
  t.after(() => scratch.close());
  const script = join(scratch.dir, 'steps.sh');
  const node = { address, held: { address, device }, ip, device, peers: [], isDraining: false };
  const absent = { command: undefined, controllerPort: undefined };
  writeFileSync(script, keepalivedScript({ ...node, ...absent, caddyPort, sidecarPort }));
  return async (check: string): Promise<boolean> =>
    (await once(spawn('bash', [script, 'check', check], { stdio: 'inherit' }), 'close'))[0] === 0;
}

/** Starts Caddy with a route to the port of a sidecar. */
async function startIngress(t: TestContext, command: string, sidecarPort: number) {
  const caddy = await startCaddy(command);
  const caddyPort = await freePort();
  t.after(() => caddy.stop());
  const listen = [`127.0.0.1:${caddyPort}`];
  const route = { id: 'r', host: 'web.example', path: '/', service: 'web', created_revision: 1 };
  const routes = [{ ...route, upstream_addr: `127.0.0.1:${sidecarPort}` }];
  const photoncloud = desiredServer(
    { revision: 1, listen, routes, floating: { address, ip, peers: [] } },
    { listen },
    [],
  );
  const headers = { 'content-type': 'application/json', origin: caddy.admin };
  const body = JSON.stringify({ http: { servers: { photoncloud } } });
  const loaded = await fetch(`${caddy.admin}/config/apps`, { method: 'POST', headers, body });
  assert.ok(loaded.ok, await loaded.text());

  const visit = () => get({ host: '127.0.0.1', port: caddyPort, headers: { host: route.host } }).on('error', () => {});
  return { caddy, passes: await checksOf(t, caddyPort, sidecarPort), visit };
}

/** Starts a process that listens and responds to nothing. It then runs the code `work`. */
async function startSilentProxy(t: TestContext, work: string): Promise<number> {
  const listen = "net.createServer((socket) => socket.on('error', () => {})).listen(0, '127.0.0.1', function () {";
  const child = spawn(process.execPath, ['-e', `${listen} console.log(this.address().port); ${work} })`]);
  t.after(() => child.kill());
  const [port] = (await once(child.stdout, 'data')) as [Buffer];
  return Number(port.toString());
}

const serveOthers = "const sink = fs.openSync('/dev/null', 'w'); setInterval(() => fs.writeSync(sink, 'response'), 1)";

function testCaddy(command: () => string): void {
  for (const protocol of ['http', 'tcp'] as const)
    test(`an app of protocol ${protocol} that hangs with all connections of the ingress fails no check`, async (t) => {
      const mesh = await Mesh.create();
      const port = await freePort();
      t.after(() => mesh.close());
      let connections = 0;
      const app = createServer((socket) => {
        connections++;
        socket.on('error', () => undefined);
      });
      await once(app.listen(0, '127.0.0.1'), 'listening');
      t.after(() => void app.close());
      await mesh.service('web', { protocol, ports: { [protocol]: 8080 }, mesh_mode: 'none' });
      await mesh.instance('web', 'web-0', undefined, { port: (app.address() as AddressInfo).port });
      await mesh.placeIdentity(reservedService);
      await mesh.place({ name: reservedService, upstreams: [{ service: 'web', port }] });
      await mesh.start({ clientConnections: 1 });
      const { passes, visit } = await startIngress(t, command(), port);

      visit();
      await waitFor('the request to reach the app', () => connections === 1);
      await waitFor('both checks to pass', async () => (await passes('answers')) && passes('sidecar'));
      assert.equal(connections, 1);
    });

  test('a sidecar that only listens fails its check, and a stopped Caddy fails both', async (t) => {
    const { caddy, passes } = await startIngress(t, command(), await startSilentProxy(t, ''));
    assert.equal(await passes('sidecar'), false);
    await waitFor('the check of Caddy to pass', () => passes('answers'));
    process.kill(caddy.pid, 'SIGSTOP');
    assert.deepEqual(await Promise.all([passes('answers'), passes('sidecar')]), [false, false]);
    process.kill(caddy.pid, 'SIGCONT');
  });

  test('a missing sidecar fails its check', async (t) => {
    const { passes } = await startIngress(t, command(), await freePort());
    assert.equal(await passes('sidecar'), false);
  });

  test('an overloaded sidecar that misses the check passes while it writes to other clients', async (t) => {
    const { passes } = await startIngress(t, command(), await startSilentProxy(t, serveOthers));
    await waitFor('the check to pass', () => passes('sidecar'));
  });
}

describe('Caddy 2.6', () => testCaddy(() => 'caddy'));
describe('a current Caddy', () => testCaddy(() => condaProgram('caddy')));

test('an overloaded Caddy fails neither its own check nor that of an idle sidecar', async (t) => {
  const passes = await checksOf(t, await startSilentProxy(t, serveOthers), await startSilentProxy(t, ''));
  await Promise.all(['answers', 'sidecar'].map((check) => waitFor(`${check} to pass`, () => passes(check))));
});
