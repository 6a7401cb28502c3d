// What an operator reads when something is wrong on an installed machine.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { readStore } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import type { Event, ServiceRevision } from '#model/core/generated.ts';
import type { Finding } from '#plan/core/finding.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { hasControllers } from '#e2e/machines/systems.ts';

let cluster: InstalledCluster;

const serve = 'httpd -f -p 8080 -h /www';
const appOf = (name: string, script: string, fields = {}) =>
  serviceOf(name, fields, { image: busyboxImage, command: ['sh', '-c', script] });
const containerOf = (service: string): string =>
  `"$(docker ps --all --quiet --filter label=photoncloud.service=${service})"`;
const printed = async (...args: string[]): Promise<string> => (await cluster.admin.ctl(args)).stdout;

async function recordsBelow<T>(path: string): Promise<T[]> {
  return [...(await readStore(cluster, path)).records.values()].map((text) => JSON.parse(text) as T);
}

const reasonsOf = async (service: string): Promise<string[]> =>
  (await recordsBelow<Event>('reports/node-1/events/'))
    .filter((event) => event.service === service)
    .map(({ reason }) => reason);

before(async () => {
  cluster = await installCluster({ name: 'answers' });
  // First, as the agent reports callers only once a minute.
  await cluster.admin.apply([
    appOf('db', serve, { protocol: 'tcp', ports: { tcp: 8080 }, health: {} }),
    appOf('shop', `${serve} & while sleep 1; do echo | nc db 8080; done`),
  ]);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

if (hasControllers)
  test('a child that is killed for its memory has an event, and a later exit has its own code', async () => {
    const script = `${serve} & until [ -e /tmp/end ]; do sleep 0.2; done; rm /tmp/end; exit 3`;
    await cluster.admin.apply([appOf('greedy', script, { resources: { memory_bytes: 32 * 2 ** 20 } })]);
    await readyInstances(cluster, 'greedy', 1);
    await cluster.first.run(`docker exec ${containerOf('greedy')} dd if=/dev/zero of=/dev/null bs=200M count=1`);
    await waitFor('the event of the kill', async () => (await reasonsOf('greedy')).includes('process_killed'));
    await cluster.first.run(`docker exec ${containerOf('greedy')} touch /tmp/end`);
    const crash = await waitFor('the crash', async () =>
      (await reasonsOf('greedy')).find((reason) => /^(crashed|out_of_memory)$/.test(reason)),
    );
    assert.equal(crash, 'crashed');
  });

test('logs -f --tail 0 prints only new lines, even after null bytes in the file', async () => {
  await cluster.admin.apply([appOf('talker', `seq 1 6; ${serve}`)]);
  await readyInstances(cluster, 'talker', 1);
  const container = containerOf('talker');
  const say = (text: string): Promise<string> =>
    cluster.first.must(`docker exec ${container} sh -c '${text} >/proc/1/fd/1'`);
  await waitFor('the first lines', async () => (await printed('logs', 'talker')).endsWith('6\n'));
  // Few, for the reason in agent/drivers/docker/logs.real.test.ts. In place, as a current Docker remembers the size of
  // the file.
  await cluster.first.must(`file=$(docker inspect -f '{{.LogPath}}' ${container})
    dd if=/dev/zero of=$file bs=1 count=16 seek=$(head -n 3 $file | wc -c) conv=notrunc`);
  const all = await waitFor('the last line', async () => /^.*6\n$/s.exec(await printed('logs', 'talker'))?.[0]);
  // At a damage, Docker discards the lines that it has read but not yet sent.
  assert.match(all.replaceAll(/^talker\S* \| /gm, ''), /^(1\n(2\n(3\n)?)?)?.*missing.*\n5\n6\n$/);
  const follower = cluster.first.start('photoncloud-ctl logs talker -f --tail 0 | head -1');
  await waitFor('a new line', async () => (await say('echo new')) === '' && follower.output() !== '');
  assert.match(follower.output(), /\| new\n$/);
});

test('a registry without TLS is asked only if Docker calls it insecure', async () => {
  const registry = `${cluster.first.ip}:5000`;
  const digest = `sha256:${'1'.repeat(64)}`;
  const server = `require("http").createServer((_, r) => r.writeHead(200, { "docker-content-digest": "${digest}" }).end()).listen(5000)`;
  await cluster.first.must(
    `systemd-run node -e '${server}'; until busybox nc ${cluster.first.ip} 5000 </dev/null; do sleep 0.1; done`,
  );
  const revisionOf = async (name: string): Promise<ServiceRevision> => {
    await cluster.admin.apply([serviceOf(name, {}, { image: `${registry}/app:1` })]);
    return waitFor('its revision', async () => (await recordsBelow<ServiceRevision>(`revisions/${name}/`))[0]);
  };
  assert.match((await revisionOf('refused')).image_problem ?? '', /responds without TLS: .*insecure-registries/);
  const daemon: unknown = JSON.parse(await cluster.first.read('/etc/docker/daemon.json'));
  await cluster.first.write(
    '/etc/docker/daemon.json',
    JSON.stringify({ ...(daemon as object), 'insecure-registries': [registry] }),
  );
  assert.equal((await revisionOf('pinned')).image_digest, `${registry}/app@${digest}`);
});

test('if the user may not read the configuration, the error says so', async () => {
  const { code, stderr } = await cluster.first.run('photoncloud-ctl status', { user: 'daemon' });
  assert.equal(code, 2);
  assert.match(stderr, /can't read \/etc\/photoncloud\/config\.toml.*sudo/s);
});

test("with a node's own certificate, doctor has one warning about what it may not read", async () => {
  const { stdout } = await cluster.first.run('photoncloud-ctl --config /dev/null --timeout 300s doctor -o json');
  // A single machine has no other one to reach.
  const findings = (JSON.parse(stdout) as Finding[]).filter(({ check }) => check !== 'way_out');
  const unchecked = findings.filter(({ message }) => message.startsWith('not checked'));
  assert.deepEqual(
    unchecked.map(({ check }) => check),
    ['cluster'],
  );
});

test('a TCP call that no policy allows is in status, and in why of both services', async () => {
  const refusal = /refused calls from shop to db: no policy allows them/;
  await waitFor('the report', async () =>
    JSON.stringify(await recordsBelow('reports/node-1/calls')).includes('"denied":true'),
  );
  for (const args of [['status'], ['why', 'shop'], ['why', 'db']]) assert.match(await printed(...args), refusal);
});
