// The output and the usage of services, as photoncloud-ctl prints it: in a cluster whose store has neither TLS nor
// permissions.
import assert from 'node:assert/strict';
import { syncBuiltinESMExports } from 'node:module';
import { after, before, test } from 'node:test';
import tls from 'node:tls';
import { type Cluster, direct, startCluster } from '#testing/cluster.ts';
import { waitFor } from '#testing/scratch.ts';
import { checkNumbers, numbersIn, startCtl } from '#e2e/scenarios/followers.ts';
import {
  apply,
  eventually,
  instances,
  type Manifest,
  nodesActive,
  nodesOf,
  probing,
  readyInstances,
  rollOut,
} from '#e2e/scenarios/support.ts';

let cluster: Cluster;

before(async () => {
  cluster = await startCluster({ name: 'logs', nodes: 2, firstHost: 205, caddy: false });
  await apply(cluster, ...nodesOf(cluster));
  await nodesActive(cluster);
});

after(() => cluster?.stop());

/** Prints a number every few milliseconds, and a last line when it ends. */
const script = `
const id = process.pid;
let line = 0;
const say = (text) => require('node:fs').writeSync(1, id + ' ' + text + '\\n');
const timer = setInterval(() => say(line++), 5);
process.on('SIGTERM', () => { clearInterval(timer); say(line + ' end'); process.exit(0); });
require('node:http').createServer((_, answer) => answer.end('ok')).listen(process.env.PORT, process.env.HOST ?? '127.0.0.1');
`;

const counter = (version: string): Manifest => ({
  name: 'counter',
  protocol: 'http',
  ports: { http: 8080 },
  replicas: 2,
  run: { driver: 'process', command: [process.execPath, '-e', script], env: { VERSION: version }, stop_timeout_s: 300 },
  health: { type: 'http', path: '/', ...probing },
  drain_s: 1,
});

test('a follower of a service gets each line of old and new instances once and in order, during an update and while an agent restarts', async () => {
  await rollOut(cluster, counter('1'));
  await readyInstances(cluster, 'counter', 2);
  const program = startCtl(cluster, 'logs', 'counter', '-f');
  const printed = () =>
    numbersIn(
      program
        .log()
        .replace(/[^\n]*$/, '')
        .replaceAll(/^.*; retrying\n/gm, ''),
    );
  await waitFor('output of both instances', () => printed().size === 2);
  const [agent] = cluster.agents;
  await agent?.program.stop();
  agent?.start();
  await rollOut(cluster, counter('2'));
  await eventually(cluster, 'the old instances to end', async () => (await instances(cluster, 'counter')).length === 2);
  await waitFor('the last lines of the old instances, and a hundred lines of each new one', () => {
    const all = [...printed().values()];
    const running = all.filter(({ hasEnded }) => !hasEnded);
    return all.length >= 4 && running.length <= 2 && running.every(({ numbers }) => numbers.length >= 100);
  });
  assert.equal(await program.stop('SIGINT'), 0, program.log().slice(-500));
  const found = printed();
  assert.equal(found.size, 4);
  assert.equal([...found.values()].filter(({ hasEnded }) => hasEnded).length, 2);
  for (const output of found.values()) checkNumbers(output);
});

test('the output of instances that are gone is kept', async () => {
  const { code, stdout, stderr } = await cluster.ctl(['logs', 'counter', '--previous']);
  assert.equal(code, 0, stderr);
  const found = numbersIn(stdout);
  assert.equal(found.size, 2);
  for (const output of found.values()) {
    assert.ok(output.hasEnded);
    checkNumbers(output);
  }
  const [, id = ''] = /^(counter-\S+)/.exec(stdout) ?? [];
  assert.match((await cluster.ctl(['logs', id, '--tail', '1'])).stdout, /^\d+ \d+ end\n$/);
});

test('logs prints the last lines, those with a text, and JSON', async () => {
  const [instance] = await readyInstances(cluster, 'counter', 2);
  assert.ok(instance);
  const lines = async (...args: string[]): Promise<string[]> => {
    const { code, stdout, stderr } = await cluster.ctl(['logs', ...args]);
    assert.equal(code, 0, stderr);
    return stdout.trimEnd().split('\n');
  };
  assert.equal((await lines('counter', '--tail', '3')).length, 6);
  // With the space, the text never matches the process id at the start of each line.
  const [first, second] = await lines(instance.instance_id, '--grep', ' 7', '--tail', '2');
  assert.deepEqual((await lines(`counter/${instance.instance_id}`, '--tail', '1')).length, 1);
  assert.match((await cluster.ctl(['logs', 'node/nod-1'])).stderr, /there is no node\/nod-1 .*did you mean node-1\?/);
  assert.match(`${first}\n${second}`, /^\d+ 7\d*\n\d+ 7\d*$/);
  const [text = ''] = await lines(`instance/${instance.instance_id}`, '--tail', '1', '-o', 'json');
  const { instance_id, node_id, service } = JSON.parse(text) as Record<string, string>;
  assert.deepEqual([service, instance_id, node_id], ['counter', instance.instance_id, instance.node_id]);
  const programs = (await lines(`node/${instance.node_id}`)).map((line) => line.split(' ')[0]);
  assert.deepEqual(new Set(programs), new Set([`${instance.node_id}/agent`, `${instance.node_id}/mesh-agent`]));
  const { code, stderr } = await cluster.ctl(['logs', 'countr']);
  assert.deepEqual([code, /there is no service\/countr .*did you mean counter\?/.test(stderr)], [1, true], stderr);
});

test('if the nodes are unreachable for the operator, a controller passes the requests on', async () => {
  const nodes = await cluster.ctlJson<{ api_port: number }[]>(['get', 'node']);
  const ports = new Set<unknown>(nodes.map(({ api_port }) => api_port));
  const { connect } = tls;
  let refused = 0;
  // photoncloud-ctl runs in this process, the controller does not.
  tls.connect = ((options: tls.ConnectionOptions, done: () => void) => {
    if (ports.has(options.port)) refused++;
    return connect(ports.has(options.port) ? { ...options, port: 1 } : options, done);
  }) as typeof tls.connect;
  syncBuiltinESMExports();
  try {
    for (const flags of [[], direct]) {
      const { code, stdout, stderr } = await cluster.ctl([...flags, 'logs', 'counter', '--tail', '5']);
      assert.equal(code, 0, stderr);
      assert.equal(stdout.trimEnd().split('\n').length, 10);
      assert.equal(refused, flags === direct ? 2 : 0);
      assert.equal((await cluster.ctl([...flags, 'logs', 'counter', '--previous'])).code, 0);
      await eventually(
        cluster,
        'the usage of both nodes',
        async () => (await cluster.ctl([...flags, 'top', 'nodes'])).code === 0,
      );
    }
  } finally {
    tls.connect = connect;
    syncBuiltinESMExports();
  }
});

test('why, and an apply that fails, end with the last output of what failed', async () => {
  const command = [process.execPath, '-e', "console.log('no such database'); process.exit(3)"];
  const broken = {
    ...counter('1'),
    kind: 'Service',
    name: 'broken',
    replicas: 1,
    run: { driver: 'process', command },
    update: { deadline_s: 1 },
  };
  await apply(cluster, broken);
  await eventually(
    cluster,
    'the output of a restart',
    async () => (await cluster.ctl(['logs', 'broken'])).stdout.split('\n').length > 2,
  );
  const applied = await cluster.ctl(['apply', '-f', '-', '--wait=300s'], JSON.stringify(broken));
  assert.equal(applied.code, 1, applied.stdout + applied.stderr);
  assert.match(applied.stderr, /last output of broken-0-\S+:\n {2}no such database\n/);
  assert.match((await cluster.ctl(['why', 'broken'])).stdout, /last output of broken-0-\S+:\n {2}no such database\n/);
  assert.match((await cluster.ctl(['status'])).stdout, /do: .*read its output: photoncloud-ctl logs broken-0-/);
});

test('the output from before a restart is in the output of the instance, and --previous says so', async () => {
  assert.match((await cluster.ctl(['logs', 'broken'])).stdout, /^(broken-0-\S+ \| no such database\n){2,}$/);
  const { code, stdout, stderr } = await cluster.ctl(['logs', 'broken', '--previous']);
  assert.deepEqual([code, stdout, /earlier output: leave out --previous/.test(stderr)], [0, '', true], stderr);
});

test('the output of a finished run of a job is read from its node', async () => {
  const command = [process.execPath, '-e', "console.log('saved 3 files')"];
  await apply(cluster, { kind: 'Job', name: 'backup', run: { driver: 'process', command } });
  const run = await cluster.ctlJson<{ run_id: string }>(['job', 'run', 'backup']);
  const { code, stdout, stderr } = await cluster.ctl(['logs', `job-run/backup/${run.run_id}`]);
  assert.equal(code, 0, stderr);
  assert.match(stdout, /^backup-\S+ \| saved 3 files\n$/);
});

test('top shows the usage of a service, and names a node that does not respond', async () => {
  // top gives a node two seconds to answer.
  const rows = await eventually(cluster, 'the usage', () => cluster.ctlJson<Record<string, unknown>[]>(['top']));
  const row = rows.find(({ service }) => service === 'counter');
  assert.equal(row?.['instances'], 2);
  assert.ok(Number(row?.['memory_bytes']) > 10_000_000 && Number(row?.['cpu_millicores']) >= 0, JSON.stringify(row));
  assert.equal(row?.['network_sent_bytes_per_s'], undefined, 'processes share the network of their node');
  const [first, second] = cluster.agents;
  assert.ok(first && second);
  await second.program.stop();
  const { code, stdout, stderr } = await eventually(cluster, 'the usage of the first node', async () => {
    const out = await cluster.ctl(['top', 'nodes']);
    return out.stdout.includes(first.nodeId) ? out : undefined;
  });
  const program = startCtl(cluster, 'top', 'nodes', '--watch');
  await waitFor('three tables', () => program.log().split(`\n${first.nodeId} `).length > 3);
  assert.equal(await program.stop('SIGINT'), 0, program.log());
  second.start();
  assert.deepEqual(
    [code, stderr],
    [1, `${second.nodeId} does not respond; for the reason: photoncloud-ctl why node/${second.nodeId}\n`],
  );
  assert.match(stdout, new RegExp(`^NODE .*\\n${first.nodeId} +\\d+ +\\d+m +\\d+% of \\d+m .*\\n$`));
});
