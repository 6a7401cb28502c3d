// A builder builds the commits of a stack behind the firewall of its node, and its images outlive it.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, afterEach, before, test } from 'node:test';
import { failNodes } from '#testing/cluster.ts';
import { type GitServer, startGitServer } from '#testing/git-server.ts';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import type { Node, Service } from '#model/core/generated.ts';
import { serveMetadata } from '#e2e/machines/cloud.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { hasControllers } from '#e2e/machines/systems.ts';

let cluster: InstalledCluster;
let [one, builder] = [] as unknown as [Machine, Machine];
let git: GitServer;

before(async () => {
  cluster = await installCluster({
    name: 'stack-builds',
    machines: [{ agent: { policy: { git: false } } }, { roles: 'builder' }],
  });
  one = cluster.first;
  builder = cluster.machine(2);
  git = await startGitServer(cluster.net.gateway);
  await builder.must('mkdir -p /etc/ssl/certs; cat >>/etc/ssl/certs/ca-certificates.crt', { input: git.caPem });
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  await git?.stop();
  await cluster?.stop();
});

async function ctl(...args: string[]): Promise<string> {
  const { code, stderr, stdout } = await cluster.admin.ctl(args);
  assert.equal(code, 0, stdout + stderr);
  return stdout + stderr;
}

/** Deploys a commit whose page is the output of a step. Returns what the command prints. */
async function deploy(step: string, node: Machine, base = 'scratch'): Promise<string> {
  const Dockerfile = `FROM ${base}
COPY busybox /bin/busybox
RUN ["/bin/busybox", "--install", "-s", "/bin"]
RUN mkdir /www; { ${step}; } >/www/page
CMD trap exit TERM; httpd -f -p 8080 -h /www & wait
`;
  const compose = `services: { web: { build: ., ports: ['8081:8080'], deploy: { placement: { constraints: [node.id == ${node.name}] } } } }`;
  await git.push('public-shop', {
    Dockerfile,
    'compose.yaml': compose,
    busybox: { executable: readFileSync('/bin/busybox') },
  });
  return ctl('stack', 'deploy', 'shop', '--from', git.httpsUrl('public-shop'));
}

const web = '$(docker ps --quiet --latest --filter label=photoncloud.service=shop-web)';
const pageOn = (machine: Machine): Promise<string> => machine.must(`docker exec ${web} cat /www/page`);

test('a second node has the image before the deployment, even if only the builder may run it', async () => {
  const printed = await deploy('echo first', builder);
  if (hasControllers) assert.match(printed, /limits: CPUs [\d.]+, memory [\d.]+ .iB, processes 2048/);
  assert.equal(await pageOn(builder), 'first\n');
  const image = (await readRecord<Service>(cluster, 'services/shop-web'))?.run?.image ?? '';
  assert.deepEqual((await readRecord<Node>(cluster, `nodes/${one.name}`))?.images, [image]);
  const { pulled } = JSON.parse(await one.read('/var/lib/photoncloud/state/images.json')) as {
    pulled: { id: string; stacks?: string[] }[];
  };
  assert.deepEqual(pulled.find(({ id }) => id === image)?.stacks, ['shop']);
});

test("a name in the builder's /etc/hosts leads to the registry of a base image, but a step does not know it", async () => {
  await builder.must(`echo '${one.ip} registry.internal' >>/etc/hosts`);
  await assert.rejects(deploy('true', builder, 'registry.internal:9/base'), {
    actual: 1,
    message: new RegExp(`dial tcp ${one.ip}:9`),
  });
  await deploy('grep -c registry.internal /etc/hosts || true', builder);
  assert.equal(await pageOn(builder), '0\n');
});

test('if all nodes have lost a built image, the controller builds it again', async () => {
  const image = (await readRecord<Service>(cluster, 'services/shop-web'))?.run?.image ?? assert.fail();
  await ctl('stack', 'stop', 'shop', '--wait');
  for (const machine of [one, builder]) await machine.must(`docker rmi --force ${image}`);
  await ctl('stack', 'start', 'shop');
  await waitFor('an instance', async () => /^shop-web .*1\/1/m.test(await ctl('stack', 'status', 'shop')));
  assert.equal(await pageOn(builder), '0\n');
});

test('a step of a build reaches other machines and published ports, but neither metadata, nor a service, nor another port of its node', async () => {
  await serveMetadata(builder, ['169.254.169.254']);
  const inspect = (template: string) =>
    builder.must(`docker inspect -f '${template}' ${web}`).then((text) => text.trim());
  const address = await inspect('{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}');
  const apiPort = (await readRecord<Node>(cluster, `nodes/${builder.name}`))?.api_port ?? assert.fail();
  // Other machines reach these.
  for (const open of [22, apiPort]) await one.must(`bash -c ': </dev/tcp/${builder.ip}/${open}'`);
  const ofNode = [`${builder.ip} 22`, `${builder.ip} ${apiPort}`];
  const targets = [`${one.ip} 22`, `${builder.ip} 8081`, '169.254.169.254 80', `${address} 8080`, ...ofNode];
  const step = `for target in ${targets.map((text) => `'${text}'`).join(' ')}; do nc -w 3 $target -e true && echo open || echo closed; done`;
  await deploy(step, one);
  assert.equal(await pageOn(one), `open\nopen\n${'closed\n'.repeat(4)}`);
  await builder.waitFor(
    'the bridge to go',
    async () => (await builder.must('docker network ls -q --filter name=_builds')) === '',
  );
});

test('after the loss of the builder, a rollback has its image', async () => {
  await deploy('echo last', one);
  assert.match(await ctl('logs', '--stack', 'shop', '--build'), /CACHED[^]*echo last/);
  await builder.cutPower();
  await failNodes(cluster, cluster.admin.ctl, [builder.name]);
  await ctl('rollout', 'undo', 'stack/shop', '--wait');
  assert.match(await pageOn(one), /^open\n/);
});
