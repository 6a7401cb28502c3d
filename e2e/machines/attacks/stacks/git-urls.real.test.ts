// An installed machine fetches with its own git, and a URL reaches nothing there that a stranger's container could not.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { ClusterAgents } from '#api/cluster-agents.ts';
import { type GitServer, startGitServer } from '#testing/git-server.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage as image } from '#e2e/machines/images.ts';
import { readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import type { GitRemote } from '#model/stacks/git.ts';
import { openRepository } from '#ops/stacks/repository.ts';
import { opContext } from '#ops/testing/context.ts';
import { systemRandom } from '#platform/random.ts';
import { systemClock } from '#platform/time/clock.ts';
import { openEtcd } from '#store/etcd/client.ts';

let cluster: InstalledCluster;
let git: GitServer;
let store: ReturnType<typeof openEtcd>;

before(async () => {
  cluster = await installCluster({ name: 'git-urls' });
  git = await startGitServer(cluster.net.gateway, ['git.example']);
  const { ca, cert, key } = cluster.admin.identity;
  store = openEtcd({
    endpoints: cluster.endpoints,
    identity: () => ({ ca: String(ca), cert: String(cert), key: String(key) }),
  });
  await cluster.first.write('/usr/local/share/ca-certificates/git.crt', git.caPem);
  await cluster.first.must('update-ca-certificates; cat >>/etc/hosts', {
    input: `${cluster.net.gateway} git.example\n127.0.0.1 local.example\n169.254.169.254 metadata.example\n`,
  });
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  await store?.close();
  await git?.stop();
  await cluster?.stop();
});

function open(remote: GitRemote) {
  const { cert, key } = cluster.admin.identity;
  const base = { ...opContext(), store, clusterId: cluster.clusterId, clock: systemClock, random: systemRandom };
  const principal = { ...base, user: 'admin', certificate: { certPem: String(cert), keyPem: String(key) } };
  return openRepository({ ...base, openAgents: () => ClusterAgents.open(principal) }, { stack: 'shop', remote });
}

const byName = (url: string): string => url.replace(cluster.net.gateway, 'git.example');

test('the first machine is a builder, and fetches by name over HTTPS with a CA of the machine, and over SSH', async () => {
  const commit = await git.push('shop', { a: '1' });
  const key = await git.newKey();
  git.allowKeys(key.publicKey);
  const url = byName(git.sshUrl('shop'));
  const { host_key } = await (await open({ url })).scanHostKey();
  const remotes = [
    { url: byName(git.httpsUrl('shop')), token: git.token },
    { url, host_key, private_key: key.privateKey },
  ];
  for (const remote of remotes) {
    const repository = await open(remote);
    assert.deepEqual(
      [await repository.resolve(), await repository.readTexts(commit, ['a'])],
      [{ ref: 'main', commit }, { a: '1' }],
    );
  }
});

test("a URL reaches no container of another stack, and a host's name leads neither to loopback nor to metadata", async () => {
  await cluster.admin.apply([serviceOf('victim', {}, { image })]);
  await readyInstances(cluster, 'victim', 1);
  const format = '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}';
  const address = (await cluster.first.must(`docker inspect -f '${format}' $(docker ps -q -f name=victim)`)).trim();
  // Root does reach it.
  await cluster.first.must(`curl --fail http://${address}:8080/healthz`);
  await assert.rejects((await open({ url: `http://${address}:8080/a.git` })).resolve(), {
    code: 'git_unreachable',
    message: /connect/,
  });
  for (const host of ['local.example', 'metadata.example'])
    await assert.rejects((await open({ url: `http://${host}/a.git` })).resolve(), { code: 'policy_refused' });
});
