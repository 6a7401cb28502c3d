// Tests an agent whose only configured controller is dead, or refuses its certificate.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { systemClock } from '#platform/time/clock.ts';
import { diskFiles } from '#platform/system/files.ts';
import { StateFiles } from '#platform/system/state-files.ts';
import { systemRandom } from '#platform/random.ts';
import { keyOf } from '#model/core/keys.ts';
import { createAuthorities } from '#pki/ca/authority.ts';
import { createCsr, readCsr } from '#pki/x509/csr.ts';
import { issueLeaf, issueServerCertificate } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { createSigner } from '#api/signer-client.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { TestLog } from '#store/testing/helpers.ts';
import { parseAgentConfig } from '#agent/config/config.ts';
import { openOwnStore } from '#agent/store.ts';
import { KnownControllers, readControllers } from './controller-addresses.ts';
import { nodeCertificates } from './node-certificate.ts';

const dead = 'https://127.0.0.1:1';
const third = 'https://127.0.0.3:8443';

test('if the configured controller is dead, a node gets its certificate from one in the store, and remembers it', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'photoncloud-controllers-'));
  const log = new TestLog();
  const files = new StateFiles(diskFiles, log, () => Date.now());
  const config = parseAgentConfig(
    `data_dir = "${directory}"
     cluster = { cluster_id = "demo", environment = "prod", endpoints = ["http://127.0.0.1:2"] }
     node = { node_id = "node-1" }
     controller = { api = "${dead}/" }`,
    'node-agent.toml',
  );
  const store = new MemoryStore(systemClock).client('agent');
  const signing = await startSigning();
  const known = await KnownControllers.open(config, files, log);
  const signer = createSigner({
    ...signing.asking,
    api: () => known.apis(),
    onAnswer: (api, living) => known.answered(api, living),
  });
  const csrPem = createCsr(generateKey().privateKey);
  try {
    assert.deepEqual(known.apis(), [dead]);
    await assert.rejects(signer.sign({ csrPem }), { code: 'api_unreachable' });
    known.follow(store, 'demo', { clock: systemClock, random: systemRandom, log });
    const record = {
      controller_id: 'c-2',
      api: [signing.api],
      master_key_ids: [],
      endpoints: [],
      node_addresses: [],
      ca_ids: ['0123'],
      version: '1',
    };
    await store.transact([], [{ type: 'put', key: keyOf('demo', 'controller', 'c-2'), value: JSON.stringify(record) }]);
    await waitFor('the second controller', () => known.apis().length === 2);
    assert.match((await signer.sign({ csrPem })).certPem, /BEGIN CERTIFICATE/);
    assert.deepEqual(known.apis(), [signing.api, dead, third], 'the controller names a third one');
    await known.close();
    assert.deepEqual((await KnownControllers.open(config, files, log)).apis(), [dead, signing.api, third]);
    assert.deepEqual(await readControllers(config, diskFiles), [dead, signing.api, third]);
  } finally {
    await known.close();
    await store.close();
    signing.close();
    await rm(directory, { recursive: true });
  }
});

test('a node whose certificate was revoked while it was offline gets a new one, although the store refuses it', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'photoncloud-refused-'));
  const log = new TestLog();
  const files = new StateFiles(diskFiles, log, () => Date.now());
  const config = parseAgentConfig(
    `data_dir = "${directory}"
     cluster = { cluster_id = "demo", environment = "prod", endpoints = ["https://127.0.0.1:2"] }
     node = { node_id = "node-1" }
     controller = { api = "${dead}" }`,
    'node-agent.toml',
  );
  const { api, asking, close } = await startSigning();
  const { store } = await openOwnStore(config, asking.credentials, { ...asking, api }, { log, files });
  const reading = store.get('a').catch(() => undefined);
  try {
    const certificates = nodeCertificates(config, files, systemClock);
    await waitFor('another certificate', async () => {
      await certificates.scan();
      return certificates.current() !== undefined;
    });
  } finally {
    await store.close();
    await reading;
    close();
    await rm(directory, { recursive: true });
  }
});

/**
 * A controller that signs for node-1, reports a third controller, and refuses everything else, as it does for a revoked
 * certificate.
 */
async function startSigning() {
  const now = Date.now();
  const { root, issuing } = createAuthorities({ clusterId: 'demo', now });
  const key = generateKey();
  const { certPem } = issueServerCertificate(issuing, { dns: [], ips: ['127.0.0.1'], publicKey: key.privateKey, now });
  const leafFor = (publicKey: Parameters<typeof issueLeaf>[1]['publicKey']) =>
    issueLeaf(issuing, { identity: { clusterId: 'demo', kind: 'node', name: 'node-1' }, publicKey, now });
  const server = createServer({ key: key.privateKeyPem, cert: certPem + issuing.certPem }, (request, response) => {
    let body = '';
    request.setEncoding('utf8').on('data', (chunk: string) => (body += chunk));
    request.on('end', () => {
      if (request.method === 'GET') return void response.writeHead(401).end();
      const { csr_pem: csrPem } = JSON.parse(body) as { csr_pem: string };
      const certificate = {
        cert_pem: leafFor(readCsr(csrPem).publicKey).certPem,
        chain_pem: issuing.certPem,
        bundle_pem: root.certPem,
      };
      response.end(JSON.stringify({ ...certificate, controllers: [api, third] }));
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const api = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const own = generateKey();
  const credentials = {
    certPem: leafFor(own.privateKey).certPem + issuing.certPem,
    keyPem: own.privateKeyPem,
    bundlePem: root.certPem,
  };
  return {
    api,
    asking: {
      credentials: () => Promise.resolve(credentials),
      clusterId: 'demo',
      nodeId: 'node-1',
      clock: systemClock,
    },
    close: () => void server.close(),
  };
}
