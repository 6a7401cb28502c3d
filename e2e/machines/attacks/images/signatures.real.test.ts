// A node that requires signed images, with cosign 3 and Debian's registry on its machine. A deployer chooses the
// images, with a grant for that loopback port.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, afterEach, before, test } from 'node:test';
import { condaProgram } from '#testing/real-parts.ts';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { instances, readyInstances, serviceOf } from '#e2e/scenarios/support.ts';
import { worded } from '#e2e/scenarios/wording.ts';
import type { Node } from '#model/core/generated.ts';

const registry = '127.0.0.1:5000';
/** As in docs/guides/node-policy.md#require-signed-images: the machine can't reach Sigstore's servers. The format stays the default. */
const offline = '--yes --use-signing-config=false --tlog-upload=false';

let cluster: InstalledCluster;
let deployer: ApiUser;

const cosign = (args: string): Promise<string> => cluster.first.must(`cd /root; COSIGN_PASSWORD= cosign ${args}`);

before(async () => {
  const programs = { cosign: condaProgram('cosign'), 'docker-registry': '/usr/bin/docker-registry' };
  cluster = await installCluster({ name: 'signatures' });
  const { first } = cluster;
  for (const [name, path] of Object.entries(programs))
    await first.write(`/usr/local/bin/${name}`, readFileSync(path), 0o755);
  const settings = {
    version: '0.1',
    storage: { filesystem: { rootdirectory: '/srv/images' } },
    http: { addr: registry },
  };
  await first.write('/etc/registry.yml', JSON.stringify(settings));
  await first.must('systemd-run docker-registry serve /etc/registry.yml');
  for (const name of ['trusted', 'other']) await cosign(`generate-key-pair --output-key-prefix ${name}`);
  await cluster.configureAgent(first, { policy: { signed_by: ['/root/trusted.pub'] } });
  await waitFor('the policy', async () => (await readRecord<Node>(cluster, 'nodes/node-1'))?.policy?.signed_by);
  await waitFor('the registry', () => first.must(`curl -fs http://${registry}/v2/`));
  deployer = await cluster.addUser('deployer');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

/** Pushes a new image, and returns its name with the digest. */
async function push(name: string): Promise<string> {
  const tagged = `${registry}/${name}:1`;
  const output =
    await cluster.first.must(`docker commit --change 'LABEL name=${name}' "$(docker create ${busyboxImage})" ${tagged}
    docker push ${tagged}`);
  return `${registry}/${name}@${/digest: (\S+)/.exec(output)?.[1]}`;
}

async function deploy(name: string): Promise<void> {
  await cluster.admin.apply([{ kind: 'Grant', service: name, access: ['loopback:5000'], later_revisions: true }]);
  await deployer.apply([serviceOf(name, {}, { image: `${registry}/${name}:1` })]);
}

test('an image that cosign 3 has signed runs, in the bundle format and in the earlier one', async () => {
  await cosign(`sign --key trusted.key ${offline} ${await push('bundle')}`);
  assert.doesNotMatch(await cluster.first.must(`curl -fs http://${registry}/v2/bundle/tags/list`), /\.sig/);
  await cosign(`sign --key trusted.key ${offline} --new-bundle-format=false ${await push('earlier')}`);
  for (const name of ['bundle', 'earlier']) await deploy(name);
  for (const name of ['bundle', 'earlier']) await readyInstances(cluster, name, 1);
});

test('an image without a signature, with that of another key or with only an attestation is refused, and why says which', async () => {
  const unsigned = await push('unsigned');
  const foreign = await push('foreign');
  const attested = await push('attested');
  await cosign(`sign --key other.key ${offline} ${foreign}`);
  await cosign(`attest --key trusted.key ${offline} --type custom --predicate /etc/hostname ${attested}`);
  const cases = [
    ['unsigned', 'none', `it has no signature.*cosign sign --key cosign.key ${unsigned}`],
    ['foreign', 'other_key', 'it is signed by another key.*add it to policy.signed_by'],
    ['attested', 'attestation', 'it has an attestation, but no signature.*cosign sign'],
  ] as const;
  for (const [name] of cases) await deploy(name);
  for (const [name, found, text] of cases) {
    const refused = await waitFor(`the refusal of ${name}`, async () =>
      (await instances(cluster, name)).find(({ reason_code: code }) => code === 'policy_refused'),
    );
    assert.equal(refused.reason_details?.['found'], found);
    const { stdout } = await deployer.ctl(['why', name]);
    assert.match(stdout.replaceAll(/\s+/g, ' '), worded(new RegExp(text)));
  }
  assert.doesNotMatch(await cluster.first.must('docker ps --all --no-trunc'), /unsigned|foreign|attested/);
  await cosign(`sign --key trusted.key ${offline} ${attested}`);
  await readyInstances(cluster, 'attested', 1);
});

test('a service that follows its tag keeps its signed image if the tag moves to an unsigned one', async () => {
  const [running] = await readyInstances(cluster, 'bundle', 1);
  await push('bundle');
  const update = { follow: { schedule: '* * * * *' }, deadline_s: 10 };
  await deployer.apply([serviceOf('bundle', { update }, { image: `${registry}/bundle:1` })]);
  await waitFor('the return', async () => (await deployer.ctl(['why', 'bundle'])).stdout.includes('update_returned'));
  assert.equal((await readyInstances(cluster, 'bundle', 1))[0]?.instance_id, running?.instance_id);
});
