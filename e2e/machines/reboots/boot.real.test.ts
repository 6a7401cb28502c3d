// Reboots and power cuts: under load, in the order of dependencies, without the store, and without a mount.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { readStore } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import {
  call,
  failures,
  instances,
  type Manifest,
  readyInstances,
  serviceOf,
  steadyCalls,
} from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage as image } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';

let cluster: InstalledCluster;
let worker: Machine;

/** Runs on the worker, and notes its start and its stop signal in /srv/notes/log there. */
function noting(name: string, first: string, fields: Manifest = {}, run: Manifest = {}): Manifest {
  const note = (text: string): string => `echo ${name} ${text} >>/notes/log`;
  const serve = `trap '${note('USR1')}; exit' USR1; trap '${note('TERM')}; exit' TERM; httpd -f -p 8080 -h /www & wait`;
  const hook = `mkdir /www/cgi-bin; printf '#!/bin/sh\\n${note('hook')}; printf "Content-Length: 0\\\\r\\\\n\\\\r\\\\n"' >/www/cgi-bin/stop; chmod +x /www/cgi-bin/stop`;
  const command = ['sh', '-c', `${first} || { ${note('failed')}; exit 1; }; ${note('started')}; ${hook}; ${serve}`];
  const volumes = [{ source: '/srv/notes', target: '/notes' }];
  const placement = { constraints: ['zone==b'] };
  return serviceOf(
    name,
    { placement, ...fields },
    { image, command, volumes, stop_signal: 'SIGUSR1', stop_timeout_s: 300, ...run },
  );
}

/** The notes since the previous call. */
const takeNotes = async (): Promise<string[]> =>
  (await worker.must('cat /srv/notes/log; : >/srv/notes/log')).trim().split('\n');
const answers = (machine: Machine, host: string): Promise<boolean> =>
  waitFor(
    `${host} on ${machine.name}`,
    async () => (await call({ host: machine.ip, port: 80 }, host, '/healthz')).body === 'ok\n',
  );
const ids = async (): Promise<string[]> => (await instances(cluster)).map(({ instance_id: id }) => id).sort();

/** A response without a body cannot be cut in the middle. */
function load(ingress: Machine): { more: () => Promise<unknown>; stop: () => Promise<string[]> } {
  const clients = Array.from({ length: 4 }, () => steadyCalls({ host: ingress.ip, port: 80 }, 'web.example', '/empty'));
  return {
    more: () => Promise.all(clients.map((client) => client.more(10))),
    stop: async () => failures((await Promise.all(clients.map((client) => client.stop()))).flat(), 200),
  };
}

before(async () => {
  cluster = await installCluster({
    name: 'boot',
    machines: [{ roles: 'ingress' }, { roles: 'ingress', labels: 'zone=b' }],
  });
  worker = cluster.machine(2);
  // The default of most systems: systemd then knows each container as a unit.
  await worker.write(
    '/etc/docker/daemon.json',
    '{ "live-restore": true, "exec-opts": ["native.cgroupdriver=systemd"] }',
  );
  await worker.must('systemctl restart docker; systemctl restart photoncloud-agent; mkdir -m 777 /srv/notes');
  const command = ['sh', '-c', 'touch /www/empty; trap exit TERM; httpd -f -p 8080 -h /www & wait'];
  const front = {
    after: ['db'],
    routes: [{ host: 'front.example' }],
    pre_stop: { path: '/cgi-bin/stop', timeout_s: 300 },
  };
  await cluster.admin.apply(
    [
      {
        kind: 'MTLSPolicy',
        policy_id: 'front-db',
        environment: 'prod',
        source_service: 'front',
        target_service: 'db',
        access: 'allow',
      },
      serviceOf(
        'web',
        { replicas: 2, placement: { max_per_node: 1 }, routes: [{ host: 'web.example' }] },
        { image, command },
      ),
      serviceOf(
        'single',
        { placement: { constraints: ['zone==b'] }, disconnect: { stop_after_s: 600, replace_after_s: 700 } },
        { image },
      ),
      // On the host network, a container has a slice of its own.
      noting('db', 'sleep 2', {}, { network: 'host' }),
      noting('front', 'wget -q -O /dev/null http://db:8080/healthz', front),
    ],
    '--allow-host-access',
    '--wait=300s',
  );
  await Promise.all(cluster.machines.map((machine) => answers(machine, 'web.example')));
  await takeNotes();
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('a container starts while the agent stops', async () => {
  const dropIn = '/run/systemd/system/photoncloud-agent.service.d/slow.conf';
  await worker.write(dropIn, "[Service]\nExecStop=sh -c 'until test -e /run/go; do sleep 0.1; done'\n");
  await worker.must('systemctl daemon-reload; systemctl restart --no-block photoncloud-agent');
  const { code, stderr } = await worker.run(`docker run --rm --network none --entrypoint true ${image}`);
  await worker.must(`touch /run/go; rm ${dropIn}; systemctl start photoncloud-agent; systemctl daemon-reload`);
  assert.equal(code, 0, stderr);
});

test('a clean reboot fails no request, keeps the order of dependencies, moves nothing, and counts no crash', async () => {
  const previous = await ids();
  const calls = load(cluster.first);
  await calls.more();
  await worker.reboot();
  await waitFor('front to start', async () => (await worker.read('/srv/notes/log')).includes('front started'));
  await Promise.all([readyInstances(cluster, 'web', 2), readyInstances(cluster, 'front', 1)]);
  await calls.more();
  assert.deepEqual(await calls.stop(), []);
  assert.deepEqual(await takeNotes(), ['front hook', 'front USR1', 'db USR1', 'db started', 'front started']);
  assert.deepEqual(await ids(), previous);
  const events = (await cluster.admin.ctl(['events'])).stdout;
  assert.match(events, /its machine shuts down/);
  assert.doesNotMatch(events, /crashed|restarted/);
});

test('a clean reboot of the machine with the store and the controller fails no request', async () => {
  const calls = load(worker);
  await calls.more();
  await cluster.first.reboot();
  await answers(cluster.first, 'web.example');
  await readyInstances(cluster, 'web', 2);
  assert.deepEqual(await calls.stop(), []);
  assert.doesNotMatch((await cluster.admin.ctl(['events'])).stdout, /crashed|restarted/);
});

test('after a power cut, requests go to the other machine before the node counts as lost', async (t) => {
  const calls = load(cluster.first);
  await calls.more();
  await worker.cutPower();
  const cutAt = performance.now();
  await calls.more();
  t.diagnostic(`each client had ten more answers ${Math.round(performance.now() - cutAt)} ms after the cut`);
  assert.deepEqual(await calls.stop(), []);
  assert.equal((await readStore(cluster, 'liveness/')).records.size, 2);
});

test('without the store, a worker starts Caddy and its apps in order, except those with stop_after_s, and shuts down in order', async () => {
  await cluster.first.cutPower();
  await worker.boot();
  await answers(worker, 'front.example');
  await answers(worker, 'web.example');
  assert.deepEqual(await takeNotes(), ['db started', 'front started']);
  assert.equal(await worker.must('docker ps --quiet --filter label=photoncloud.service=single'), '');
  await worker.reboot();
  await answers(worker, 'front.example');
  assert.deepEqual(await takeNotes(), ['front hook', 'front USR1', 'db USR1', 'db started', 'front started']);
});

test('an app waits for the mount of its path, and all containers for that of Docker', async () => {
  // The mount must bring the copy that the apps have used.
  await worker.must('mv /srv/notes /srv/disk; mkdir -m 777 /srv/notes; touch /srv/notes/log');
  await worker.write(
    '/etc/systemd/system/srv-notes.mount',
    '[Mount]\nWhat=/srv/disk\nWhere=/srv/notes\nType=none\nOptions=bind\n',
  );
  await worker.cutPower();
  await Promise.all([cluster.first.boot(), worker.boot()]);
  const why = (name: string, text: string): Promise<boolean> =>
    waitFor(text, async () => (await cluster.admin.ctl(['why', name])).stdout.includes(text));
  await why('db', '/srv/notes, which is not mounted');
  await why('front', 'waits for db');
  assert.deepEqual(await takeNotes(), ['']);
  await worker.must('systemctl start srv-notes.mount');
  await Promise.all([readyInstances(cluster, 'front', 1), readyInstances(cluster, 'single', 1)]);
  assert.deepEqual(await takeNotes(), ['db started', 'front started']);
  await worker.must('echo "tmpfs /var/lib/docker/volumes tmpfs noauto" >>/etc/fstab; systemctl restart docker');
  await why('node/node-2', '/var/lib/docker/volumes was not mounted');
});
