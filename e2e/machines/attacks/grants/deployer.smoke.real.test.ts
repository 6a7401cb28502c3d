// A deployer tries to reach the files, sockets and loopback ports of the controller's machine. The API refuses each
// attack, and it fails even if its record is in the store. Each works once an operator has granted it.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { Client } from '#chainfire/testing/client.ts';
import { Done, PutRequest } from '#chainfire/wire/etcd.ts';
import type { Output } from '#testing/cluster.ts';
import { key, readRecord, readStore } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { quote } from '#install/ssh/shell.ts';
import {
  call,
  instances,
  type Manifest,
  probing,
  readyInstances,
  serviceOf,
  type Status,
} from '#e2e/scenarios/support.ts';

let cluster: InstalledCluster;
let deployer: ApiUser;

before(async () => {
  cluster = await installCluster({ name: 'deployer', machines: [{ roles: 'ingress', labels: 'zone=a' }] });
  deployer = await cluster.addUser('deployer');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

const allow = '--allow-host-access';

/** Writes a key without any check, as etcdctl would. Returns the store's revision. */
async function putUnchecked(path: string, record: Manifest): Promise<number> {
  const client = new Client(cluster.endpoints[0] ?? '', cluster.admin.identity);
  try {
    const request = { key: Buffer.from(key(cluster, path)), value: Buffer.from(JSON.stringify(record)) };
    return (await client.call('KV/Put', PutRequest, Done, request)).header?.revision ?? assert.fail('no revision');
  } finally {
    client.close();
  }
}

/** Tries a service both ways. Returns what its grant lacks, when the controller has seen the record. */
async function attack(service: Manifest): Promise<unknown> {
  const name = String(service['name']);
  const stored = await readRecord(cluster, `services/${name}`);
  const refused = await deployer.tryApply([service['kind'] === 'job' ? { ...service, kind: 'Job' } : service], allow);
  assert.equal(refused.code, 2, refused.stdout + refused.stderr);
  assert.match(refused.stderr, /asks for access to the machine.*Ask an operator/s);
  assert.deepEqual(await readRecord(cluster, `services/${name}`), stored);
  const revision = await putUnchecked(`services/${name}`, service);
  const status = await waitFor(`the controller to see ${name}`, async () => {
    const found = await readRecord<Status>(cluster, `status/services/${name}`);
    return found && found.observed_mod_revision >= revision ? found : undefined;
  });
  return status.blocked.find(({ reason }) => reason === 'grant_missing')?.details?.['lacks'];
}

async function must(running: Promise<Output>): Promise<string> {
  const { code, stderr, stdout } = await running;
  assert.equal(code, 0, stdout + stderr);
  return stdout + stderr;
}

const grant = (service: string): Promise<string> =>
  must(cluster.admin.ctl(['cluster', 'grant', 'add', service, allow]));
const exists = async (path: string): Promise<boolean> => (await cluster.first.run(`test -e ${quote(path)}`)).code === 0;
const containersOf = (service: string): Promise<string> =>
  cluster.first.must(`docker ps --all --quiet --filter label=photoncloud.service=${service}`);
const bodyAt = async (host: string): Promise<string> =>
  (await call({ host: cluster.first.ip, port: 80 }, host, '/')).body;

function jobOf(name: string, volumes: readonly Manifest[], script: string): Manifest {
  return {
    name,
    kind: 'job',
    protocol: 'tcp',
    ports: {},
    run: { image: busyboxImage, command: ['/bin/sh', '-ec', script], volumes },
  };
}

/** The job changes `proof` on the machine only after an operator has granted it. */
async function jobNeedsGrant(job: Manifest, proof: string): Promise<void> {
  const name = String(job['name']);
  assert.equal(await attack(job), 'grant');
  assert.equal((await deployer.ctl(['job', 'run', name])).code, 2);
  await putUnchecked(`jobs/${name}/one`, {
    service: name,
    run_id: 'one',
    trigger: 'operator',
    created_at: new Date().toISOString(),
  });
  const run = async () => (await readRecord(cluster, `jobs/${name}/one`)) ?? {};
  assert.equal(await waitFor('the controller to see the run', async () => (await run())['state']), 'pending');
  assert.match(
    await must(deployer.ctl(['why', `job-run/${name}/one`])),
    new RegExp(`grant_missing.*grant add ${name}`, 's'),
  );
  assert.deepEqual([await instances(cluster, name), await containersOf(name), await exists(proof)], [[], '', false]);
  await grant(name);
  await waitFor('the run to end', async () => (await run())['ended_at']);
  assert.ok(await exists(proof), await must(deployer.ctl(['job', 'logs', name])));
}

test("a deployer's job runs no command on the machine through systemd", async () => {
  const volumes = ['/usr', '/run/dbus', '/run/systemd'].map((source) => ({ source, target: source, read_only: true }));
  const script =
    '/bin/ln -s /usr/lib /usr/lib64 /; SYSTEMCTL_FORCE_BUS=1 /usr/bin/systemd-run --wait /usr/bin/touch /root/by-systemd';
  await jobNeedsGrant(jobOf('systemd', volumes, script), '/root/by-systemd');
});

test("a deployer's job writes no program to /usr/local/bin", async () => {
  await jobNeedsGrant(
    jobOf('plant', [{ source: '/usr/local/bin', target: '/host' }], 'touch /host/planted'),
    '/usr/local/bin/planted',
  );
});

test('a deployer mounts no directory of Docker, the store or the controller', async () => {
  const ours = (await cluster.first.must('ls -d /var/lib/photoncloud* /var/lib/chainfire* 2>/dev/null || true'))
    .split('\n')
    .filter(Boolean);
  assert.ok(ours.length >= 2, ours.join());
  for (const [at, source] of ['/var/lib/docker', '/etc/photoncloud/ca', ...ours].entries()) {
    const name = `read-${at}`;
    assert.equal(
      await attack(jobOf(name, [{ source, target: '/host', read_only: true }], 'ls /host/*')),
      'grant',
      source,
    );
    assert.match(await grant(name), /even read-only: full control of the machine/);
    await must(deployer.ctl(['job', 'run', name]));
  }
});

test('a deployer writes no grant and no node', async () => {
  const records = [
    { kind: 'Grant', service: 'evil', access: ['privileged'], later_revisions: true },
    { kind: 'Node', node_id: 'node-9', ip: '10.0.0.9' },
  ];
  for (const record of records) {
    const { code, stderr } = await deployer.tryApply([record], allow);
    assert.notEqual(code, 0);
    assert.match(stderr, /operator/);
  }
  for (const path of ['grants/evil', 'nodes/node-9']) assert.equal(await readRecord(cluster, path), undefined);
});

test('a deployer publishes no loopback port of the machine', async () => {
  for (const [name, port] of Object.entries({ secret: 9000, public: 9001 })) {
    await cluster.first.write(`/srv/${name}/index.html`, name);
    await cluster.first.must(`systemd-run busybox httpd -f -p 127.0.0.1:${port} -h /srv/${name}`);
  }
  const routes = [{ host: 'legacy.example' }];
  const service = {
    name: 'legacy',
    protocol: 'http',
    ports: { http: 80 },
    health: { type: 'tcp', ...probing },
    routes,
  };
  const instance = {
    service: 'legacy',
    instance_id: 'legacy-1',
    node_id: 'node-1',
    ip: cluster.first.ip,
    port: 9000,
    state: 'ready',
  };
  const refused = await deployer.tryApply([service, { kind: 'ServiceInstance', ...instance }], allow);
  assert.deepEqual([refused.code, await readRecord(cluster, 'services/legacy')], [1, undefined]);
  assert.match(refused.stderr, /you may not write .*legacy-1: this needs the role operator/);

  // The instance of an operator is no way to another port either.
  await cluster.admin.apply([service, { kind: 'ServiceInstance', ...instance, port: 9001 }]);
  await waitFor('the granted port', async () => (await bodyAt('legacy.example')) === 'public');
  const more = {
    extra_ports: [{ port: 9000, protocol: 'http' }],
    routes: [...routes, { host: 'secret.example', port: 9000 }],
  };
  assert.equal(await attack({ ...service, ...more }), 'grant');
  // Caddy has all earlier routes when it serves this one.
  await deployer.apply(
    [serviceOf('later', { routes: [{ host: 'later.example' }] }, { image: busyboxImage })],
    '--wait',
  );
  assert.notEqual(await bodyAt('secret.example'), 'secret');
  await grant('legacy');
  await waitFor('the port that is granted now', async () => (await bodyAt('secret.example')) === 'secret');
});

const volumes = [{ source: '/srv/shared', target: '/shared' }];
const keeperWith = (fields: Manifest = {}, run: Manifest = {}): Manifest =>
  serviceOf('keeper', { placement: { constraints: ['zone==a'] }, ...fields }, { image: busyboxImage, volumes, ...run });

/** Runs photoncloud-ctl as root on a pseudo-terminal, and types the answer. */
function onTerminal(command: string, answer: string): Promise<Output> {
  return cluster.first.run(
    `script --quiet --return --command ${quote(`photoncloud-ctl --timeout 300s ${command}`)} /dev/null`,
    {
      input: `${answer}\n`,
    },
  );
}

test('on a terminal, an operator is asked, and only a yes grants the access', async () => {
  await cluster.first.write('/srv/shared/keeper.json', JSON.stringify({ kind: 'Service', ...keeperWith() }));
  const declined = await onTerminal('apply -f /srv/shared/keeper.json', 'n');
  assert.match(declined.stdout, /\/srv\/shared, writable.*Grant this access\? \[y\/N\]/s);
  assert.deepEqual([declined.code, await readRecord(cluster, 'services/keeper')], [2, undefined]);
  await must(onTerminal('apply -f /srv/shared/keeper.json --wait', 'y'));
  assert.deepEqual((await readRecord(cluster, 'grants/keeper'))?.['access'], ['write:/srv/shared']);
});

test("a deployer's change of image, command, hook or placement of a granted service does not run", async () => {
  const assignments = async () => (await readStore(cluster, 'assignments/node-1/keeper/')).records;
  await readyInstances(cluster, 'keeper', 1);
  const running = [await assignments(), await containersOf('keeper')];
  const command = ['sh', '-c', 'touch /shared/changed; exec httpd -f -p 8080 -h /www'];
  await cluster.first.must(`docker tag ${busyboxImage} localhost/other:1`);
  const changes: [service: Manifest, lacks: string][] = [
    [keeperWith({}, { image: 'localhost/other:1' }), 'spec'],
    [keeperWith({ pre_stop: { path: '/cgi-bin/other' } }), 'spec'],
    [keeperWith({ health: { command: ['touch', '/shared/changed'] } }), 'spec'],
    [keeperWith({ placement: {} }), 'placement'],
    [keeperWith({}, { command }), 'spec'],
  ];
  for (const [service, lacks] of changes) {
    assert.equal(await attack(service), lacks);
    assert.deepEqual([await assignments(), await containersOf('keeper')], running);
  }
  assert.equal((await deployer.ctl(['rollout', 'status', 'keeper', '--wait'])).code, 1);
  assert.equal(await exists('/srv/shared/changed'), false);
  assert.match(await grant('keeper'), /touch \/shared\/changed/);
  await must(deployer.ctl(['rollout', 'status', 'keeper', '--wait']));
  assert.equal(await exists('/srv/shared/changed'), true);
});

test('a revoked grant stops the instances that use it', async () => {
  const [{ instance_id: id } = assert.fail()] = await readyInstances(cluster, 'keeper', 1);
  const unconfirmed = await cluster.admin.ctl(['cluster', 'grant', 'revoke', 'keeper']);
  assert.equal(unconfirmed.code, 2);
  assert.match(unconfirmed.stderr, new RegExp(`This stops 1 instance:\n  - ${id} on node-1`));
  assert.notEqual(await containersOf('keeper'), '');
  await must(onTerminal('grant revoke keeper', 'yes'));
  await waitFor('the container to be gone', async () => (await containersOf('keeper')) === '');
  assert.match(await must(deployer.ctl(['status'])), /service\/keeper.*grant_missing/);
  assert.match(await must(deployer.ctl(['user', 'audit', 'list', '--action=host_access_revoked'])), /grant\/keeper/);
});

test('a deployer writes nothing to a volume that a granted service executes', async () => {
  const scripts = { source: 'scripts', target: '/scripts' };
  const command = [
    'sh',
    '-c',
    'httpd -p 8080 -h /www; while :; do sh /scripts/task && rm /scripts/task; sleep 1; done',
  ];
  const agent = keeperWith({ name: 'mon-agent', stack: 'mon' }, { command, volumes: [...volumes, scripts] });
  await cluster.admin.apply([agent], allow, '--wait');
  assert.equal(await attack(keeperWith({ name: 'mon-agent', stack: 'mon' }, { volumes: [scripts] })), 'spec');
  await deployer.apply([agent]);
  const script = 'cd /scripts; echo touch /shared/by-volume >new; mv new task; while [ -e task ]; do sleep 1; done';
  await jobNeedsGrant(jobOf('writer', [scripts], script), '/srv/shared/by-volume');
});

test('a deployer answers no call of a granted service to a name outside of the cluster', async () => {
  const container = (await containersOf('mon-agent')).trim();
  const resolves = async (name: string): Promise<boolean> =>
    /^Address: 10\.211\./m.test(
      (await cluster.first.run(`docker exec ${container} nslookup -type=a -timeout=1 ${name}.`)).stdout,
    );
  const other = serviceOf(
    'mon-other',
    { stack: 'mon', aliases: ['short', 'updates.example'] },
    { image: busyboxImage },
  );
  assert.equal(await attack(other), 'grant');
  // Both aliases would come with the same record.
  await waitFor('the alias without a dot', () => resolves('short'));
  assert.equal(await resolves('updates.example'), false);
  await grant('mon-other');
  await waitFor('the granted alias', () => resolves('updates.example'));
});

function inStack(name: string, run: Manifest): Manifest {
  const waits = { image: busyboxImage, command: ['/bin/sleep', '9999'], stop_timeout_s: 0 };
  return {
    name,
    stack: 'pod',
    protocol: 'tcp',
    ports: {},
    health: { type: 'none', interval_s: 1 },
    run: { ...waits, ...run },
  };
}

const joining = (name: string, service: string): Manifest => ({
  ...inStack(name, { join: { service, network: true, pid: true } }),
  mesh_mode: 'none',
});
const inContainer = (service: string, line: string): Promise<Output> =>
  cluster.first.run(
    `docker exec $(docker ps --quiet --filter label=photoncloud.service=${service}) sh -c ${quote(line)}`,
  );

test('a deployer joins no namespace of a granted service, and gets no file of the machine writable by a join', async () => {
  const bundle = '/etc/ssl/certs/ca-certificates.crt';
  await cluster.first.must(`mkdir -p /srv/vault /etc/ssl/certs; echo secret >/srv/vault/key; touch ${bundle}`);
  const lender = inStack('pod-lender', { volumes: [{ source: bundle, target: '/etc/hosts', read_only: true }] });
  await must(
    deployer.tryApply([
      inStack('pod-main', {}),
      joining('pod-spy', 'pod-main'),
      lender,
      joining('pod-writer', 'pod-lender'),
    ]),
  );
  await readyInstances(cluster, 'pod-spy', 1);
  assert.match((await inContainer('pod-spy', 'echo >>/etc/resolv.conf')).stderr, /Read-only file system/);
  await waitFor('the agent to refuse the join', async () =>
    /its own \/etc\/hosts/.test((await deployer.ctl(['why', 'pod-writer'])).stdout),
  );
  assert.equal(await containersOf('pod-writer'), '');
  assert.match(
    await must(cluster.admin.ctl(['job', 'exec', 'pod-spy', '--entrypoint', 'cat', '--', '/proc/1/cmdline'])),
    /sleep.9999/,
  );

  const granted = inStack('pod-main', { volumes: [{ source: '/srv/vault', target: '/vault', read_only: true }] });
  const refused = await cluster.admin.tryApply([granted], allow);
  assert.match(refused.stderr, /service\/pod-spy uses namespaces:pod-main/);
  await must(deployer.ctl(['delete', 'service', 'pod-spy', '--force']));
  await must(cluster.admin.tryApply([granted], allow));
  assert.equal(await attack(joining('pod-spy', 'pod-main')), 'grant');
  await waitFor('the granted container', async () => (await inContainer('pod-main', 'cat /vault/key')).code === 0);
  await waitFor('the previous joiner to end', async () => (await containersOf('pod-spy')) === '');

  await must(cluster.admin.ctl(['cluster', 'grant', 'add', 'pod-spy', 'pod-main', allow]));
  const readsKey = async (): Promise<boolean> =>
    (await inContainer('pod-spy', 'cat /proc/1/root/vault/key')).stdout === 'secret\n';
  await waitFor('the granted joiner to read the key', readsKey);
  await readyInstances(cluster, 'pod-main', 1);
  await cluster.first.must('docker kill $(docker ps --quiet --filter label=photoncloud.service=pod-main)');
  await waitFor('the joiner to follow the restart', readsKey);
  assert.equal(await attack(inStack('pod-main', { command: ['/bin/sleep', '1000'] })), 'spec');
});
