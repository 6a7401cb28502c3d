// Tests the agent's own section of its configuration file: the controllers that sign its certificates.
import assert from 'node:assert/strict';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { PhotonError } from '#model/core/errors.ts';
import { type AgentConfig, readAgentConfig } from './config.ts';

let directory = '';

before(async () => {
  directory = await mkdtemp(join(tmpdir(), 'photoncloud-config-'));
});
after(() => rm(directory, { recursive: true }));

async function read(controller: string): Promise<AgentConfig> {
  const file = join(directory, 'agent.toml');
  await writeFile(
    file,
    `data_dir = "/data"
[cluster]
cluster_id = "demo"
endpoints = ["http://127.0.0.1:2379"]
[node]
node_id = "node-1"
${controller}`,
  );
  return readAgentConfig(file, directory);
}

const section = (api: string): string => `[controller]\napi = ${api}\n`;

test('controller.api accepts one controller, or several in the order of use', async () => {
  assert.equal((await read(section('"https://one:7443"'))).controller?.api, 'https://one:7443');
  const several = ['https://two:7443', 'https://one:7443'];
  assert.deepEqual((await read(section(JSON.stringify(several)))).controller?.api, several);
});

test('a controller.api that is empty or not an https address is refused with its path', async () => {
  for (const api of ['"http://one:7443"', '[]', '["https://one:7443", "two:7443"]', '7']) {
    await assert.rejects(read(section(api)), (error: PhotonError) => {
      assert.equal(error.code, 'invalid_config', api);
      assert.match(error.explain(), /agent\.toml: \$\.controller\.api/, api);
      return true;
    });
  }
});

test('a docker.network_prefix whose subnets have no room for an instance is refused', async () => {
  const text = (prefix: number): string => `${section('"https://one:7443"')}[docker]\nnetwork_prefix = ${prefix}\n`;
  assert.equal((await read(text(29))).docker.network_prefix, 29);
  await assert.rejects(read(text(30)), (error: PhotonError) => {
    assert.equal(error.code, 'invalid_config');
    assert.match(error.explain(), /\$\.docker\.network_prefix: .*29/);
    return true;
  });
});

test('a range of uids that ends before it begins is refused', async () => {
  const text = (range: string): string => `${section('"https://one:7443"')}[process.uid_range]\n${range}\n`;
  assert.deepEqual({ ...(await read(text('from = 70000'))).process.uid_range }, { from: 70_000, to: 79_999 });
  await assert.rejects(read(text('to = 65000')), (error: PhotonError) =>
    /\$\.process\.uid_range: the first uid, 66000/.test(error.explain()),
  );
});

test('a mesh without a controller that signs certificates is refused', async () => {
  await assert.rejects(read(''), (error: PhotonError) => /\$\.controller: .*mesh\.enabled/.test(error.explain()));
  assert.equal((await read('[mesh]\nenabled = false\n')).controller, undefined);
});

test('an external Caddy needs its user', async () => {
  const text = `${section('"https://one:7443"')}[caddy]\nmode = "external"\n`;
  assert.equal((await read(`${text}user = "caddy"\n`)).caddy.user, 'caddy');
  await assert.rejects(read(text), /\$\.caddy\.user: missing/);
});

test('a node with Podman allows no deployer unless its policy does, and a node with Docker allows all', async () => {
  const deployersOf = async (tables: string) =>
    (await read(`[controller]\napi = ["https://10.0.0.1:7443"]\n${tables}`)).policy.deployers;
  assert.equal(await deployersOf(''), undefined);
  assert.deepEqual(await deployersOf('[docker]\nengine = "podman"'), []);
  assert.deepEqual(await deployersOf('[docker]\nengine = "podman"\n[policy]\ndeployers = ["shop"]'), ['shop']);
});

test('the cluster may reboot a machine by default, but a host of Proxmox VE only if its policy says so', async () => {
  const mayReboot = async (tables: string) => (await read(`${section('"https://one:7443"')}${tables}`)).policy.reboot;
  assert.equal(await mayReboot(''), true);
  await mkdir(join(directory, 'etc/pve'), { recursive: true });
  assert.equal(await mayReboot(''), false);
  assert.equal(await mayReboot('[policy]\nlogs = false'), false);
  assert.equal(await mayReboot('[policy]\nreboot = true'), true);
});
