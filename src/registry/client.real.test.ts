// The client against Debian's registry.
import assert from 'node:assert/strict';
import { createHash, generateKeyPairSync, sign } from 'node:crypto';
import { after, before, test } from 'node:test';
import { createScratch, type Scratch } from '#testing/scratch.ts';
import { startRegistry } from '#testing/servers/registry.ts';
import { checkSignatures, signatureTagOf } from './cosign.ts';
import { RegistryClient } from './client.ts';

let scratch: Scratch;
let registry: string;
before(async () => {
  scratch = await createScratch('registry-client');
  registry = await startRegistry(scratch, 'registry');
});
after(() => scratch?.close());

const digestOf = (text: string): string => `sha256:${createHash('sha256').update(text).digest('hex')}`;

interface Blob {
  mediaType: string;
  digest: string;
  size: number;
  annotations?: Record<string, string>;
}

async function pushBlob(text: string, mediaType: string): Promise<Blob> {
  const begun = await fetch(`http://${registry}/v2/team/app/blobs/uploads/`, { method: 'POST' });
  const place = new URL(begun.headers.get('location') ?? '', `http://${registry}`);
  place.searchParams.set('digest', digestOf(text));
  assert.equal((await fetch(place, { method: 'PUT', body: text })).status, 201);
  return { mediaType, digest: digestOf(text), size: Buffer.byteLength(text) };
}

/** Pushes a manifest, and returns its digest. */
async function push(tag: string, config: string, layer: Blob): Promise<string> {
  const mediaType = 'application/vnd.oci.image.manifest.v1+json';
  const manifest = {
    schemaVersion: 2,
    mediaType,
    config: await pushBlob(config, 'application/vnd.oci.image.config.v1+json'),
    layers: [layer],
  };
  const body = JSON.stringify(manifest);
  const url = `http://${registry}/v2/team/app/manifests/${tag}`;
  assert.equal((await fetch(url, { method: 'PUT', headers: { 'content-type': mediaType }, body })).status, 201);
  return digestOf(body);
}

test('a tag has the digest of its manifest, and the signatures that cosign stores beside it', async () => {
  const layer = await pushBlob('layer', 'application/vnd.oci.image.layer.v1.tar+gzip');
  const client = new RegistryClient({ configDirectory: scratch.dir });
  const digest = await push('1', '{"a":1}', layer);
  assert.equal(await client.digestOf(`${registry}/team/app:1`), `${registry}/team/app@${digest}`);
  assert.equal(await checkSignatures([], digest, client.signaturesOf(`${registry}/team/app@${digest}`)), 'none');
  await assert.rejects(client.digestOf(`${registry}/team/app:2`), { code: 'not_found' });

  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const critical = { image: { 'docker-manifest-digest': digest }, type: 'cosign container image signature' };
  const payload = JSON.stringify({ critical, optional: null });
  const signature = sign('sha256', Buffer.from(payload), privateKey).toString('base64');
  const signed = await pushBlob(payload, 'application/vnd.dev.cosign.simplesigning.v1+json');
  await push(signatureTagOf(digest), '{}', {
    ...signed,
    annotations: { 'dev.cosignproject.cosign/signature': signature },
  });
  const found = () => client.signaturesOf(`${registry}/team/app@${digest}`);
  assert.deepEqual((await found().next()).value, { form: 'payload', payload, signature });
  assert.equal(await checkSignatures([publicKey], digest, found()), 'signed');
});
