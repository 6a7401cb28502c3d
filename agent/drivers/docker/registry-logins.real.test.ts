import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, beforeEach, describe, it } from 'node:test';
import type Docker from 'dockerode';
import { dockerClient } from './client.ts';
import { type DockerEngineHandle, ensureDocker } from '#testing/dockerd.ts';
import { ensureBenchImage } from '#testing/images.ts';
import {
  pushPrivate,
  refreshToken,
  registryLogin,
  startPasswordRegistry,
  startTokenRegistry,
} from '#testing/servers/private-registry.ts';
import { startRegistry } from '#testing/servers/registry.ts';
import { createScratch, processesNaming, type Scratch } from '#testing/scratch.ts';
import type { PhotonError } from '#model/core/errors.ts';
import type { ClusterLogin } from '#platform/ports.ts';
import { DockerEngine } from './engine.ts';

const { username: user, password } = registryLogin;
const image = 'team/app:1';

let scratch: Scratch;
let handle: DockerEngineHandle;
let docker: Docker;
/** `HOST:PORT` of two registries with the same images: one requires a password, the other a token. */
let basic: string;
let tokens: string;
let config: string;
const path = process.env['PATH'];

function configure(content: object | string): void {
  writeFileSync(join(config, 'config.json'), typeof content === 'string' ? content : JSON.stringify(content), {
    mode: 0o600,
  });
}

/** Creates a credential helper in the PATH of the agent. */
function helper(script: string): string {
  const name = `test-${randomBytes(3).toString('hex')}`;
  const file = join(scratch.dir, 'bin', `docker-credential-${name}`);
  writeFileSync(file, `#!/bin/sh\n${script}\n`);
  chmodSync(file, 0o755);
  return name;
}

/** Pulls with a new engine port. Returns the digest, or the error. */
async function pull(registry: string, ofCluster: ClusterLogin = {}): Promise<string> {
  const options = {
    clusterId: 'c',
    nodeId: 'n',
    appAddr: '127.0.0.1',
    networkPool: '10.1.0.0/16',
    networkPrefix: 28,
    filesDirectory: config,
  };
  const engine = new DockerEngine({ ...options, socketPath: handle.agentSocketPath, configDirectory: config });
  return engine.images
    .ensure(`${registry}/${image}`, new AbortController().signal, () => Promise.resolve(ofCluster))
    .then(
      ({ digest }) => digest,
      (error: PhotonError) => `${error.code}: ${error.explain()}`,
    );
}

const encodedLogin = (text: string): string => Buffer.from(text).toString('base64');

describe('images of a registry with a login', () => {
  before(async () => {
    scratch = await createScratch('registry-logins');
    config = join(scratch.dir, 'config');
    for (const dir of [config, join(scratch.dir, 'bin')]) mkdirSync(dir);
    process.env['PATH'] = `${join(scratch.dir, 'bin')}:${path}`;
    handle = await ensureDocker();
    docker = dockerClient({ socketPath: handle.socketPath });
    await ensureBenchImage(handle);
    basic = await startPasswordRegistry(scratch);
    tokens = await startTokenRegistry(scratch);
    await pushPrivate(handle, `${basic}/team/app`);
  });
  beforeEach(async () => {
    for (const registry of [basic, tokens]) {
      await docker
        .getImage(`${registry}/${image}`)
        .remove()
        .catch(() => undefined);
    }
  });
  after(async () => {
    process.env['PATH'] = path;
    await scratch?.close();
    await handle?.stop();
  });

  it("are pulled with the node's login, from every kind of Docker configuration", async () => {
    const secret = (name: string, value: string): string =>
      JSON.stringify({ ServerURL: basic, Username: name, Secret: value });
    const knows = helper(`read -r server; [ "$server" = ${basic} ] && echo '${secret(user, password)}'`);
    const token = helper(`echo '${secret('<token>', refreshToken)}'`);
    for (const [what, registry, content] of [
      ['auths', basic, { auths: { [basic]: { auth: encodedLogin(`${user}:${password}`) } } }],
      [
        'auths by a whole address',
        basic,
        { auths: { [`http://${basic}/v2/`]: { auth: encodedLogin(`${user}:${password}`) } } },
      ],
      ['credHelpers', basic, { credHelpers: { [basic]: knows }, credsStore: 'no-such-helper' }],
      ['credsStore', basic, { auths: { [basic]: {} }, credsStore: knows }],
      [
        'an identity token',
        tokens,
        { auths: { [tokens]: { auth: encodedLogin('ops:'), identitytoken: refreshToken } } },
      ],
      ['an identity token of a helper', tokens, { credHelpers: { [tokens]: token } }],
    ] as const) {
      configure(content);
      assert.match(await pull(registry), /^127\.0\.0\.1:\d+\/team\/app@sha256:[0-9a-f]{64}$/, what);
      await docker.getImage(`${registry}/${image}`).remove();
    }
  });

  it('are refused with advice if the login is missing or wrong, and the error contains no secret', async () => {
    const wrong = 'open barley';
    const silent = helper('sleep 1000');
    for (const [content, helps] of [
      [{}, new RegExp(`add the missing login: photoncloud-ctl cluster registry login ${basic} --user USER$`)],
      [{ credsStore: helper('echo credentials not found in native keychain; exit 1') }, /add the missing login/],
      [{ auths: { [basic]: { auth: encodedLogin(`${user}:${wrong}`) } } }, /Renew the refused login in .*config\.json/],
      [{ auths: { [basic]: { auth: 'nonsense' } } }, /config\.json: auth of 127.* is not USER:PASSWORD in base64$/],
      [`{"auths": {"${basic}": {"auth": "${encodedLogin(wrong)}"`, /config\.json: it is not JSON$/],
      [
        { credsStore: 'no-such-helper' },
        /docker-credential-no-such-helper, which .*config\.json names, is not in the PATH of the program that reads it$/,
      ],
      [{ credsStore: '../../bin/sh' }, /credential helper for 127.* has an invalid name$/],
      [{ credHelpers: { [basic]: helper(`echo '${wrong}'`) } }, /returned no valid login$/],
      [{ credHelpers: { [basic]: helper(`echo '${wrong}'; exit 3`) } }, /failed with code 3$/],
      [{ credHelpers: { [basic]: silent } }, /did not respond within 10 s$/],
    ] as const) {
      configure(content);
      const said = await pull(basic);
      assert.match(said, /^image_missing: could not pull /);
      assert.match(said, helps);
      for (const text of [wrong, encodedLogin(wrong), encodedLogin(`${user}:${wrong}`)])
        assert.ok(!said.includes(text), said);
    }
    assert.deepEqual(processesNaming(`docker-credential-${silent}`), [], 'a helper that hung is ended');
  });

  it("are pulled with the cluster's login instead of the node's; the node's still counts if no controller answers", async () => {
    configure({ auths: { [basic]: { auth: encodedLogin(`${user}:${password}`) } } });
    const refused = await pull(basic, { login: { username: user, password: 'open barley' }, stack: 'shop' });
    assert.match(
      refused,
      /replace the refused login: photoncloud-ctl cluster registry login \S+ --user USER --stack shop$/,
    );
    assert.match(await pull(tokens, { problem: 'no response' }), /from a controller: no response$/);
    assert.match(await pull(basic, { problem: 'no response' }), /@sha256:/);
  });

  it('do not affect others: an image without a login is pulled despite a broken credential helper', async () => {
    configure({ credsStore: 'no-such-helper' });
    const open = await startRegistry(scratch, 'open');
    assert.match(await pull(open), /@sha256:/);
    await docker.getImage(`${open}/${image}`).remove();
  });
});
