// The steps of docs/guides/etcdctl.md on two installed machines: after the installation, only etcdctl reads and writes
// records.
import assert from 'node:assert/strict';
import { dirname } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { quote } from '#install/ssh/shell.ts';
import { waitFor } from '#testing/scratch.ts';
import { installPorts } from '#model/install/installation.ts';
import type { ServiceInstance, ServiceStatus } from '#model/core/generated.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { etcdProgram } from '#e2e/machines/systems.ts';

let cluster: InstalledCluster;
let credit: Machine;
let gateway: Machine;

/** Starts an app that has no page at `/`, and answers elsewhere with its name and the identity of its caller. */
async function startApp(machine: Machine, name: string, port: number): Promise<void> {
  const answer = `(q, a) => a.writeHead(q.url === '/' ? 404 : 200).end('${name} for ' + q.headers['x-photoncloud-peer'])`;
  await machine.must(
    `systemd-run --unit ${name} node -e ${quote(`http.createServer(${answer}).listen(${port}, '127.0.0.1')`)}`,
  );
  await waitFor(`${name} to listen`, async () =>
    (await machine.must(`curl -sS http://127.0.0.1:${port}/x`)).startsWith(name),
  );
}

before(async () => {
  cluster = await installCluster({ name: 'etcdctl', machines: [{ name: 'n1' }, { name: 'n2' }] });
  credit = cluster.machine(1);
  gateway = cluster.machine(2);
  await credit.must('photoncloud-ctl cluster store credentials --name operator --out /root/operator');
  await startApp(credit, 'creditservice', 9100);
  await startApp(credit, 'private', 9200);
  await startApp(gateway, 'apigateway', 9100);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

function etcdctl(verb: string, key: string, ...more: string[]): Promise<string> {
  return credit.must(`cd /root/operator
    export ETCDCTL_ENDPOINTS=https://${credit.ip}:2379 ETCDCTL_CACERT=prod-ca.crt ETCDCTL_CERT=prod.crt ETCDCTL_KEY=prod.key
    ${dirname(etcdProgram)}/etcdctl --dial-timeout 60s --command-timeout 60s ${verb} photoncloud/clusters/prod/${key} ${more.map(quote).join(' ')}`);
}

const put = (key: string, record: object): Promise<string> => etcdctl('put', key, JSON.stringify(record));
const get = async <R>(key: string): Promise<R> => JSON.parse(await etcdctl('get', key, '--print-value-only')) as R;

const serviceOf = (name: string) => ({
  name,
  ports: { http: 9100 },
  protocol: 'http',
  mtls_required: true,
  mesh_mode: 'agent',
  metadata: {},
});
const instanceOf = (service: string, { ip, name }: Machine) => ({
  instance_id: 'i-1',
  service,
  node_id: name,
  ip,
  port: 9100,
  mesh_port: 19_100,
  state: 'starting',
  version: '1.0',
});
const pair = { environment: 'prod', source_service: 'apigateway', target_service: 'creditservice' };
const strict = { mtls_required: true, mode: 'strict' };
const served = '200 creditservice for spiffe://photoncloud/prod/service/apigateway';

/** Calls a service through the sidecar of another one, and returns the status and the body. */
async function call(machine: Machine, source: string, url: string): Promise<string> {
  const control = (await get<ServiceInstance>(`instances/${source}/i-1`)).local_ports?.control;
  const text = await machine.must(`curl -sS --write-out '\\n%{http_code}' --proxy http://127.0.0.1:${control} ${url}`);
  return `${text.slice(-3)} ${text.slice(0, -4)}`;
}

async function untilAnswer(start: string): Promise<void> {
  await waitFor(`the answer ${start}`, async () => {
    const answer = await call(gateway, 'apigateway', 'http://creditservice/v1/accounts');
    return answer.startsWith(start) || assert.fail(answer);
  });
}

/** Waits until the status of a service is about its present record, and returns the access that it lacks. */
async function lackedBy(name: string): Promise<unknown[]> {
  const { kvs } = JSON.parse(await etcdctl('get', `services/${name}`, '--write-out=json')) as {
    kvs: { mod_revision: number }[];
  };
  const { blocked } = await waitFor('the status', async () => {
    const status = await get<ServiceStatus>(`status/services/${name}`);
    return status.observed_mod_revision === kvs[0]?.mod_revision && status;
  });
  return blocked.flatMap(({ details, reason }) => (reason === 'grant_missing' ? details?.['access'] : reason));
}

test('two services, two instances and a policy give a call with mTLS', async () => {
  for (const [name, machine] of Object.entries({ creditservice: credit, apigateway: gateway })) {
    await put(`services/${name}`, serviceOf(name));
    await put(`instances/${name}/i-1`, instanceOf(name, machine));
  }
  for (const name of ['creditservice', 'apigateway'])
    await waitFor(`${name} to be ready`, async () => {
      const instance = await get<ServiceInstance>(`instances/${name}/i-1`);
      return instance.state === 'ready' || assert.fail(JSON.stringify(instance));
    });
  await untilAnswer('403');
  await put('mtls/policies/p1', { policy_id: 'p1', ...pair, ...strict });
  await untilAnswer(served);
  assert.match(await call(credit, 'creditservice', 'http://apigateway/v1'), /^403/);
  assert.notEqual((await gateway.run(`curl -fsS http://${credit.ip}:19100/v1/accounts`)).code, 0);
  assert.equal(await etcdctl('get', 'grants/', '--prefix'), '');
});

test("any user of the machine calls as a registered instance, except those of the agent's processes", async () => {
  const control = (await get<ServiceInstance>('instances/apigateway/i-1')).local_ports?.control;
  const callAs = (uid: number) =>
    gateway.run(
      `setpriv --reuid ${uid} --regid ${uid} --clear-groups curl -fsS --proxy http://127.0.0.1:${control} http://creditservice/v1`,
    );
  for (const uid of [1000, 80_000]) assert.equal(`200 ${(await callAs(uid)).stdout}`, served);
  for (const uid of [66_000, 79_999]) assert.match((await callAs(uid)).stderr, /^curl: \(7\)/);
});

test('a wide deny wins over that policy, and a policy with * allows nothing', async () => {
  await put('mtls/policies/p2', { policy_id: 'p2', ...pair, source_service: '*', access: 'deny' });
  await untilAnswer('403');
  await put('mtls/policies/p2', { policy_id: 'p2', ...pair, source_service: '*', ...strict });
  await untilAnswer(served);
  await etcdctl('del', 'mtls/policies/p1');
  await untilAnswer('403');
  await put('mtls/policies/p1', { policy_id: 'p1', ...pair, ...strict });
  await untilAnswer(served);
});

test('a change of the service gets no more than the port that is registered', async () => {
  const attacks: [object, string[]][] = [
    [{ ports: { http: 9200 } }, []],
    [{ extra_ports: [{ port: 9200, protocol: 'http' }] }, ['loopback:9200']],
    [{ upstreams: [{ service: 'apigateway', bind: 5432 }] }, ['loopback:5432']],
    [{ protocol: 'tcp', ports: { tcp: 9100 } }, ['loopback:9100']],
    [{ mesh_mode: 'none', mtls_required: false }, ['loopback:9100']],
  ];
  const assignment = await get('assignments/n1/creditservice/i-1');
  for (const [change, lacked] of attacks) {
    await put('services/creditservice', { ...serviceOf('creditservice'), ...change });
    assert.deepEqual(await lackedBy('creditservice'), lacked, JSON.stringify(change));
    assert.deepEqual(await get('assignments/n1/creditservice/i-1'), assignment);
  }
  await put('services/creditservice', serviceOf('creditservice'));
  await untilAnswer(served);
  assert.equal(await call(gateway, 'apigateway', 'http://creditservice:9200/v1/accounts'), served);
});

test('with a grant, an upstream gets its fixed port', async () => {
  await put('services/apigateway', {
    ...serviceOf('apigateway'),
    upstreams: [{ service: 'creditservice', bind: 8100 }],
  });
  await put('grants/apigateway', { service: 'apigateway', access: ['loopback:8100'] });
  await waitFor(
    'the upstream',
    async () => `200 ${await gateway.must('curl -fsS http://127.0.0.1:8100/v1/accounts')}` === served,
  );
});

test('the controller and the agent work while other programs have their health ports, and take them later', async () => {
  const ports = [installPorts.controllerHealth, installPorts.agentHealth];
  await credit.must('systemctl stop photoncloud-controller photoncloud-agent');
  for (const port of ports) await startApp(credit, `other-${port}`, port);
  await credit.must('systemctl start photoncloud-controller photoncloud-agent');
  await put('instances/creditservice/i-1', { ...instanceOf('creditservice', credit), port: 9200 });
  await untilAnswer('200 private');
  for (const port of ports) {
    await credit.must(`systemctl stop other-${port}`);
    await waitFor(
      `/healthz at ${port}`,
      async () => (await credit.must(`curl -fsS http://127.0.0.1:${port}/healthz`)) === 'ok\n',
    );
  }
});

test("the node's policy limits what a registration grants", async () => {
  await cluster.configureAgent(credit, { policy: { host_access: ['loopback:9100'] } });
  await waitFor(
    'the refusal',
    async () => (await get<ServiceInstance>('instances/creditservice/i-1')).reason_code === 'policy_refused',
  );
  await untilAnswer('503');
  await put('instances/creditservice/i-1', instanceOf('creditservice', credit));
  await untilAnswer(served);
});

test('deleting the instance ends the calls, and leaves the app running', async () => {
  await etcdctl('del', 'instances/creditservice/i-1');
  await untilAnswer('503');
  await credit.must('curl -fsS http://127.0.0.1:9100/v1/accounts');
});
