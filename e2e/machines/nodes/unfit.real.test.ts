// A machine that can't do its work, a flushed firewall, and what doctor finds with real packets.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import type { Node } from '#model/core/generated.ts';
import type { Finding } from '#plan/core/finding.ts';
import { setTimings } from '#testing/cluster.ts';
import { waitFor } from '#testing/scratch.ts';
import { instances, readRecord, readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';

let cluster: InstalledCluster;
let worker: Machine;

before(async () => {
  cluster = await installCluster({ name: 'unfit', machines: [{}, {}] });
  worker = cluster.machine(2);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

/** The findings of the trial, as `CHECK RESULT`, and their texts. */
async function doctor(machine: Machine): Promise<{ results: string; text: string; code: number }> {
  const { code, stdout } = await machine.run('photoncloud-ctl doctor machine -o json');
  const found = (JSON.parse(stdout) as Finding[]).filter(({ check }) =>
    ['containers', 'isolation', 'names', 'way_out'].includes(check),
  );
  return { code, results: found.map(({ check, result }) => `${check} ${result}`).join(), text: JSON.stringify(found) };
}

const healthy = 'isolation pass,names pass,way_out pass';

const faultsOf = async ({ name }: Machine): Promise<string[]> =>
  ((await readRecord<Node>(cluster, `nodes/${name}`))?.conditions ?? [])
    .map(({ type }) => type)
    .filter((type) => /^(engine|disk_full|disk_read|sidecar_down|isolation)/.test(type));

/** Starts a service on the worker. It has no probe that could show that it is dead. */
async function startOnWorker(name: string, run: object = {}): Promise<void> {
  await waitFor('the worker to recover', async () => (await faultsOf(worker)).length === 0);
  await cluster.admin.ctl(['node', 'cordon', cluster.first.name]);
  await cluster.admin.apply([serviceOf(name, { health: { type: 'none' } }, { image: busyboxImage, ...run })]);
  await readyInstances(cluster, name, 1);
  await cluster.admin.ctl(['node', 'uncordon', cluster.first.name]);
}

test('on an empty cluster without a way to the internet, doctor passes and leaves nothing behind', async () => {
  const inventory = (): Promise<string> =>
    worker.must('docker ps -aq; docker images -aq; docker network ls -q; docker volume ls -q');
  const previous = await inventory();
  const [onFirst, onWorker] = await Promise.all([doctor(cluster.first), doctor(worker)]);
  assert.deepEqual([onFirst.results, onFirst.code], ['isolation pass,names pass,way_out warn', 0], onFirst.text);
  assert.deepEqual([onWorker.results, onWorker.code], [healthy, 0], onWorker.text);
  assert.equal(await inventory(), previous);
});

test('after a restart of nftables, a running container has its way out again, and new services start', async () => {
  await startOnWorker('data', { volumes: [{ source: 'data', target: '/data' }] });
  const container = (await worker.must('docker ps -q')).trim();
  const startedAt = (): Promise<string> =>
    worker.must(`docker inspect -f '{{.State.StartedAt}}' ${container}; pidof dockerd`);
  const previous = await startedAt();
  const reaches = async (host: string, port: number): Promise<boolean> =>
    (await worker.run(`docker exec ${container} nc -w 2 ${host} ${port} -e true`)).code === 0;
  await worker.must(`docker run -d --name foreign ${busyboxImage}`);
  const foreign = (
    await worker.must("docker inspect -f '{{.NetworkSettings.Networks.bridge.IPAddress}}' foreign")
  ).trim();
  await worker.must('systemctl restart nftables; systemctl restart nftables');
  await waitFor('the way out', () => reaches(cluster.first.ip, 22));
  assert.equal(await reaches(foreign, 8080), false, 'it reaches no container of others');
  await waitFor(
    "Docker's chains",
    async () => (await worker.run('iptables -S DOCKER-USER | grep photoncloud')).code === 0,
  );
  await startOnWorker('published', { host_port: 8088 });
  await worker.must('curl -fsS 127.0.0.1:8088/healthz');
  assert.equal(await startedAt(), previous);
  assert.equal((await doctor(worker)).results, healthy);
  await cluster.admin.ctl(['delete', 'service', 'published']);
});

test('doctor fails behind a firewall that drops packets of containers, and without address translation', async () => {
  // As ufw by default. The first translation of a connection counts.
  await worker.must('nft -f -', {
    input: `table ip faults {
      chain input { type filter hook input priority 0; ct state new iifname "br-*" drop; }
      chain untranslated { type nat hook postrouting priority 0; iifname "br-*" snat to ip saddr; }
    }`,
  });
  const { code, results, text } = await doctor(worker);
  await worker.must('nft delete table ip faults');
  assert.deepEqual([results, code], ['isolation pass,names fail,way_out fail', 1], text);
  assert.match(text, /ufw allow in on br-\+ from 10\.208\.\d+\.0\/18/);
});

test('after a flush while no agent runs, a new service starts', async () => {
  await worker.must('systemctl stop photoncloud-agent; nft flush ruleset; systemctl start photoncloud-agent');
  await startOnWorker('later');
  await cluster.admin.ctl(['delete', 'service', 'later']);
  await waitFor('its end', async () => (await instances(cluster, 'later')).length === 0);
});

test("doctor fails if Docker's rules are flushed while no agent runs, and if a container has no rules", async () => {
  await worker.must('systemctl stop photoncloud-agent; nft flush ruleset');
  assert.match((await doctor(worker)).text, /"containers","result":"fail".*restart dockerd/);
  await worker.must('systemctl restart docker');
  const { results, text } = await doctor(worker);
  await waitFor('doctor to name the stopped agent', async () =>
    /^FAIL +daemons +node \S+ has stopped responding/m.test((await worker.run('photoncloud-ctl doctor')).stdout),
  );
  await worker.must('systemctl start photoncloud-agent');
  assert.equal(results, 'isolation fail,names fail,way_out pass', text);
  assert.match(text, /another user of this machine reached a container/);
});

test('while dockerd is stopped, its running containers stay ready', async () => {
  await startOnWorker('steady');
  const previous = await instances(cluster, 'steady');
  await worker.must('systemctl stop docker.socket docker');
  await waitFor('the condition', async () => (await faultsOf(worker)).includes('engine_unreachable'));
  assert.match((await cluster.admin.ctl(['why', 'steady'])).stdout, /moves_soon/);
  await worker.must('systemctl start docker');
  await waitFor('the worker to recover', async () => (await faultsOf(worker)).length === 0);
  const places = (all: typeof previous): string[] => all.map(({ instance_id: id, state }) => `${id} ${state}`);
  assert.deepEqual(places(await instances(cluster, 'steady')), places(previous));
  assert.doesNotMatch((await cluster.admin.ctl(['events', '--for', 'steady'])).stdout, /unhealthy/);
});

/** Waits until a new service has left the worker because of a fault. The instance with data stays. */
async function movesAfter(name: string, condition: string, fault: () => Promise<unknown>): Promise<void> {
  await setTimings(cluster.admin.ctl, { unfit_after_s: 1 });
  await startOnWorker(name);
  await fault();
  const isMoved = async (): Promise<boolean> =>
    (await instances(cluster, name)).some(
      ({ node_id: node, state }) => node === cluster.first.name && state === 'ready',
    );
  await waitFor(`${name} to move`, isMoved);
  assert.ok((await faultsOf(worker)).includes(condition), (await faultsOf(worker)).join());
  const data = (await instances(cluster, 'data')).map(({ desired, node_id: node }) => `${desired} ${node}`);
  assert.deepEqual(data, [`running ${worker.name}`]);
}

test('a node whose dockerd hangs loses what can move', async () => {
  await movesAfter('hung', 'engine_unreachable', () => worker.must('systemctl kill --kill-who=main -s STOP docker'));
  await worker.must('systemctl kill --kill-who=main -s CONT docker');
});

test('a node whose containerd hangs loses what can move', async () => {
  await movesAfter('stuck', 'engine_unreachable', () => worker.must('kill -STOP $(pgrep -x containerd)'));
  await worker.must('kill -CONT $(pgrep -x containerd)');
});

test('a node with a full or read-only disk loses what can move', async () => {
  // The disks of the machines are directories of the tests' own disk.
  const cover = (options: string): Promise<string> =>
    worker.must(
      `mount -t tmpfs -o size=1m full /var/lib/docker; head -c 1m /dev/zero >/var/lib/docker/fill; mount -o remount,${options} /var/lib/docker`,
    );
  await movesAfter('full', 'disk_full', () => cover('rw'));
  await worker.must('umount /var/lib/docker');
  await movesAfter('frozen', 'disk_read_only', () => cover('ro'));
  await worker.must('umount /var/lib/docker');
});

test('a node that cannot load its firewall rules loses what can move', async () => {
  await movesAfter('unfiltered', 'isolation_off', () =>
    worker.must('mv /usr/sbin/nft /root/; systemctl restart photoncloud-agent'),
  );
  await worker.must('mv /root/nft /usr/sbin/');
});

test('a node whose sidecar cannot start loses what can move', async () => {
  const program = await worker.must(
    'pgrep -af photoncloud-mesh-agent | grep -om1 "/[^ ]*/photoncloud-mesh-agent[^ ]*" | head -1',
  );
  await movesAfter('unserved', 'sidecar_down', () =>
    worker.must(`mount --bind /bin/false ${program.trim()}; kill -KILL $(pgrep -f '[p]hotoncloud-mesh-agent --')`),
  );
  // A new agent has forgotten the crashes.
  await worker.must(`umount ${program.trim()}; systemctl restart photoncloud-agent`);
});

test('if dockerd fails at boot, no instance there is ready, and why names Docker', async () => {
  await movesAfter('booted', 'engine_unreachable', async () => {
    await worker.write('/etc/docker/daemon.json', '{ broken');
    await worker.cutPower();
    await worker.boot();
  });
  const [data] = await instances(cluster, 'data');
  assert.deepEqual([data?.state, data?.reason_code], ['unhealthy', 'engine_lost']);
  const { stdout } = await cluster.admin.ctl(['why', 'data']);
  assert.match(stdout, /systemctl status docker/);
  assert.doesNotMatch(stdout, /probe_failed/);
});
