import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { copyFileSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { connect } from 'node:tls';
import { waitFor } from '#testing/scratch.ts';
import { StoreCertificates } from '#testing/store-certificates.ts';
import { startChainfire } from '#chainfire/testing/subjects.ts';

test('the store presents a renewed certificate without a restart', async (t) => {
  const first = new StoreCertificates('prod');
  const next = new StoreCertificates('prod');
  const own = first.tls();
  const renewed = next.tls();
  const server = await startChainfire({ tls: { cert: own.certFile, key: own.keyFile } });
  t.after(async () => {
    await server.stop();
    for (const certificates of [first, next]) certificates.close();
  });
  const presents = async (file: string): Promise<boolean> => {
    const { hostname: host, port } = new URL(server.url);
    const socket = connect({ host, port: Number(port), rejectUnauthorized: false });
    await once(socket, 'secureConnect');
    const { fingerprint256 } = socket.getPeerCertificate();
    socket.destroy();
    return fingerprint256 === new X509Certificate(readFileSync(file)).fingerprint256;
  };
  await waitFor('the first certificate', () => presents(own.certFile));
  for (const file of ['keyFile', 'certFile'] as const) copyFileSync(renewed[file], own[file]);
  await waitFor('the renewed certificate', () => presents(renewed.certFile));
});
