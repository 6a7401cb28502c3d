// A move survives the end of each program in each phase, or returns its service to the source. No acknowledged write is
// lost.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import type { Move, ServiceInstance, Volume } from '#model/core/generated.ts';
import { failNodes } from '#testing/cluster.ts';
import { readRecord, readStore, revokeLease } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';

let cluster: InstalledCluster;
/** The machines without the controller. */
let pair: Machine[];

/**
 * Appends numbered lines to its volume, then acknowledges each on its machine. A file there delays its start or its
 * stop.
 */
const writer = `gate() { while [ -e /outside/gate-$1 ]; do sleep 0.1; done; }
  trap 'stop=1' TERM; gate start
  [ -e /data/filler ] || head -c 2000000 /dev/urandom >/data/filler
  httpd -p 8080 -h /www
  n=$(cat /data/log | wc -l)
  while [ -z "$stop" ] || [ -e /outside/gate-stop ]; do
    n=$((n + 1)); echo "$n $HOSTNAME" >>/data/log && echo "$n $HOSTNAME" >>/outside/acks-$NAME; sleep 0.1
  done`;

/** The agent starts du and rsync through setpriv. A file delays their end, and so that of a phase. */
const gates = `#!/bin/sh
case "$*" in *" du "*) gate=du ;; *--blocking-io*) gate=rsync ;; *) exec /usr/bin/setpriv "$@" ;; esac
exec /usr/bin/setpriv --pdeathsig KILL sh -c 'touch /srv/outside/begun-$0; /usr/bin/setpriv "$@"; code=$?
  while [ -e /srv/outside/gate-$0 ]; do sleep 0.1; done; exit $code' $gate "$@"`;
type Gate = 'du' | 'rsync' | 'start' | 'stop';

const close = (machine: Machine, gate: Gate): Promise<string> =>
  machine.must(`cd /srv/outside; rm -f begun-${gate}; touch gate-${gate}`);
const open = (machine: Machine, gate: Gate): Promise<string> => machine.must(`rm -f /srv/outside/gate-${gate}`);
const begun = (machine: Machine, gate: Gate): Promise<boolean> =>
  waitFor(
    `${gate} on ${machine.name}`,
    async () => (await machine.run(`test -e /srv/outside/begun-${gate}`)).code === 0,
  );

async function ctl(...args: string[]): Promise<string> {
  const { code, stderr, stdout } = await cluster.admin.ctl(args);
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

async function deploy(name: string, volume: object = {}): Promise<void> {
  const volumes = [
    { source: `${name}-data`, target: '/data', ...volume },
    { source: '/srv/outside', target: '/outside', local: false },
  ];
  const run = { image: busyboxImage, command: ['sh', '-c', writer], env: { NAME: name }, stop_timeout_s: 600, volumes };
  const rest = { protocol: 'http', ports: { http: 8080 }, health: { path: '/healthz', interval_s: 1 } };
  await cluster.admin.apply([{ name, run, ...rest }], '--allow-host-access', '--wait=300s');
}

before(async () => {
  cluster = await installCluster({ name: 'move-faults', machines: [{}, {}, {}] });
  pair = cluster.machines.slice(1);
  await onAll(pair, async (machine) => {
    await machine.write('/usr/local/bin/setpriv', gates, 0o755);
    await machine.must('mkdir /srv/outside /mnt/small; mount -t tmpfs -o size=80m tmpfs /mnt/small');
    await cluster.configureAgent(machine, { pools: { small: '/mnt/small' } });
  });
  await ctl('node', 'cordon', cluster.first.name);
  await deploy('db');
});
afterEach(async (t) => {
  await cluster?.explainFailure(t);
  if (pair) await onAll(pair, async (machine) => machine.run('rm -f /srv/outside/gate-*'));
});
after(() => cluster?.stop());

async function recordsBelow<R>(path: string): Promise<R[]> {
  return [...(await readStore(cluster, path)).records.values()].map((text) => JSON.parse(text) as R);
}

/** The machine with the data, and the other one. */
async function sides(service = 'db'): Promise<{ source: Machine; target: Machine }> {
  const { node_id: home } = (await readRecord<Volume>(cluster, `volumes/${service}/0`)) ?? assert.fail();
  const [source, target] = pair.toSorted((a, b) => Number(b.name === home) - Number(a.name === home));
  assert.ok(source && target);
  return { source, target };
}

/** Waits until the last move of a service is in this phase, and fails if it ends in another one. */
async function reach(phase: Move['phase'], service = 'db'): Promise<Move> {
  const move = await waitFor(`the phase ${phase}`, async () => {
    const last = (await recordsBelow<Move>(`moves/${service}/`))
      .sort((a, b) => a.created_at.localeCompare(b.created_at))
      .at(-1);
    return (last?.phase === phase || last?.ended_at !== undefined) && last;
  });
  assert.equal(move.phase, phase, move.problem);
  return move;
}

/**
 * The service writes on this machine, where its volume has each line that was ever acknowledged, and no number twice.
 */
async function assertWhole(home: Machine, service = 'db'): Promise<void> {
  await waitFor(`${service} to be ready on ${home.name}`, async () => {
    const [first, other] = await recordsBelow<ServiceInstance>(`instances/${service}/`);
    return !other && first?.node_id === home.name && first.state === 'ready' && first.desired === 'running';
  });
  assert.equal((await sides(service)).source, home);
  const acks = await Promise.all(
    pair.map(async (machine) => (await machine.run(`cat /srv/outside/acks-${service}`)).stdout),
  );
  const log = await home.must(`docker exec $(docker ps -qf label=photoncloud.service=${service}) cat /data/log`);
  const lines = log.trim().split('\n');
  const lost = acks
    .flatMap((text) => text.split('\n'))
    .filter((line) => line !== '' && lines[Number.parseInt(line, 10) - 1] !== line);
  assert.deepEqual(lost, []);
  await waitFor('the end of all orders', async () => (await readStore(cluster, 'orders/')).records.size === 0);
}

/** Starts a move, and returns when its last pass runs. That can't end until the gate `rsync` of the source opens. */
async function untilLastPass(source: Machine, ...command: string[]): Promise<void> {
  await close(source, 'stop');
  await ctl(...command);
  await reach('stopping');
  await close(source, 'rsync');
  await open(source, 'stop');
  await begun(source, 'rsync');
}

test('volume move shows its progress, and the outdated copy is deleted at the time that was set', async (t) => {
  const { source, target } = await sides();
  await close(source, 'rsync');
  const moving = ctl('volume', 'move', 'db-data', '--to', target.name, '--bandwidth', '300K', '--delete-after', '0');
  const says = async (): Promise<string | false> => {
    const text = await ctl('why', 'db');
    return /copied [\d.]+ \w*B of [\d.]+ MiB, [\d.]+ \w*B\/s/.test(text) && text;
  };
  t.diagnostic(await waitFor('bytes and a rate', says));
  await open(source, 'rsync');
  await reach('done');
  const printed = await moving;
  t.diagnostic(printed + (await ctl('activity', 'list', 'move')));
  assert.match(
    printed,
    new RegExp(`db/0 moved from ${source.name} to ${target.name}: [\\d.]+ MiB, stopped for [\\d.]+ s\n$`),
  );
  await waitFor('the deletion', async () => !(await source.must('docker volume ls')).includes('db-data'));
  await assertWhole(target);
});

const kill = (machine: Machine, unit: string): Promise<string> =>
  machine.must(
    `systemctl start ${unit}; pid=$(systemctl show --value -p MainPID ${unit}); [ $pid != 0 ]; kill -KILL $pid`,
  );

for (const victim of ['source', 'target', 'controller'] as const) {
  test(`a move completes although the ${victim} is killed in each phase`, async () => {
    const both = await sides();
    const { source, target } = both;
    const [machine, unit] =
      victim === 'controller' ? [cluster.first, 'photoncloud-controller'] : [both[victim], 'photoncloud-agent'];
    const killIn = async (phase: Move['phase'], gate?: Gate): Promise<void> => {
      await reach(phase);
      if (gate) await begun(source, gate);
      await kill(machine, unit);
      if (victim === 'controller') await revokeLease(cluster, 'controller/leader');
    };
    await Promise.all([close(source, 'du'), close(source, 'rsync'), close(source, 'stop'), close(target, 'start')]);
    await ctl('volume', 'move', 'db-data', '--to', target.name, '--bandwidth', '1M', '--detach');
    await killIn('preparing', 'du');
    await open(source, 'du');
    await killIn('copying', 'rsync');
    await open(source, 'rsync');
    await killIn('stopping');
    await close(source, 'rsync');
    await open(source, 'stop');
    await killIn('finishing', 'rsync');
    await open(source, 'rsync');
    await killIn('starting');
    await open(target, 'start');
    await reach('done');
    await assertWhole(target);
  });
}

test('a move waits for a link that is cut during the copy, and during the last pass', async () => {
  const { source, target } = await sides();
  const cutUntilReported = async (): Promise<void> => {
    await source.must(`ip route add blackhole ${target.ip}`);
    await open(source, 'rsync');
    await waitFor('the report of the cut', async () =>
      / moves to .*; node \S+: /.test(await ctl('activity', 'list', 'move', '-o', 'json')),
    );
    await source.must(`ip route del blackhole ${target.ip}`);
  };
  await Promise.all([close(source, 'rsync'), close(source, 'stop')]);
  await ctl('volume', 'move', 'db-data', '--to', target.name, '--bandwidth', '1M', '--detach');
  await begun(source, 'rsync');
  await cutUntilReported();
  await reach('stopping');
  await close(source, 'rsync');
  await open(source, 'stop');
  await begun(source, 'rsync');
  await cutUntilReported();
  await reach('done');
  await assertWhole(target);
});

test('a cancel in the last pass of a drain returns the service to the draining node; another drain moves it', async (t) => {
  const { source, target } = await sides();
  await untilLastPass(source, 'node', 'drain', source.name);
  await ctl('activity', 'cancel', 'move', 'db-data');
  await reach('cancelled');
  await assertWhole(source);
  assert.doesNotMatch(await target.must('docker volume ls --quiet'), /^db-data$/m);
  await open(source, 'rsync');
  const printed = await ctl('node', 'drain', source.name, '--wait=300s');
  t.diagnostic(printed);
  assert.match(printed, /drained: nothing in use is left on it/);
  await assertWhole(target);
  await ctl('node', 'uncordon', source.name);
});

test("a move fails if the target's disk fills, and is a problem; the service keeps running", async (t) => {
  await deploy('small', { pool: 'small' });
  const { source, target } = await sides('small');
  await close(source, 'rsync');
  const moving = cluster.admin.ctl(['volume', 'move', 'small-data', '--to', target.name]);
  await begun(source, 'rsync');
  await source.must('head -c 20M /dev/urandom >$(echo /mnt/small/photoncloud/*/small-data/_data)/more');
  await target.run('cat /dev/zero >/mnt/small/filler');
  await open(source, 'rsync');
  await reach('failed', 'small');
  const { code, stderr, stdout } = await moving;
  t.diagnostic(stdout + stderr);
  assert.equal(code, 1);
  assert.match(stdout, new RegExp(`the disk of ${target.name} is full`));
  assert.match((await cluster.admin.ctl(['status'])).stdout, /move_failed/);
  await assertWhole(source, 'small');
  await ctl('delete', 'service', 'small', '--wait');
});

test('if the target loses its power in the last pass, the service returns to the source', async () => {
  const { source, target } = await sides();
  await untilLastPass(source, 'volume', 'move', 'db-data', '--to', target.name, '--detach');
  await target.cutPower();
  await failNodes(cluster, cluster.admin.ctl, [target.name]);
  await reach('failed');
  await waitFor('the service to write again', () =>
    source.must('docker ps --quiet --filter label=photoncloud.service=db'),
  );
  await target.boot();
  await assertWhole(source);
  assert.doesNotMatch(await target.must('docker volume ls --quiet'), /^db-data$/m);
});

test('if the target dies after the switch, the command of why returns to the old copy, and the newer one stays as diverged', async () => {
  const { source, target } = await sides();
  const log = '/var/lib/docker/volumes/db-data/_data/log';
  await ctl('volume', 'move', 'db-data', '--to', target.name);
  await assertWhole(target);
  const left = await source.must(`cat ${log}`);
  await target.cutPower();
  await failNodes(cluster, cluster.admin.ctl, [target.name]);
  const advice = /photoncloud-ctl (volume move \S+ --to \S+ --machine-is-off)/;
  const command = await waitFor(
    'the advice',
    async () => advice.exec((await cluster.admin.ctl(['why', 'db'])).stdout)?.[1],
  );
  await ctl(...command.split(' '));
  await waitFor('new writes', async () => (await source.must(`cat ${log}`)) !== left);
  assert.ok((await source.must(`cat ${log}`)).startsWith(left));
  await target.boot();
  await waitFor('the mark', async () =>
    new RegExp(`\ndb-data +${target.name} .* diverged\n`).test(await ctl('volume', 'list')),
  );
  assert.ok((await target.must(`cat ${log}`)).startsWith(left));
  await waitFor(
    'the end of its instance',
    async () => (await target.must('docker ps -qf label=photoncloud.service=db')) === '',
  );
});
