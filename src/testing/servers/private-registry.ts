// Debian's registry behind a password or a token service, and images for it.
import assert from 'node:assert/strict';
import { sign } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { dockerClient } from '#agent/drivers/docker/client.ts';
import { benchImage } from '#testing/images.ts';
import { OpensslWorkshop } from '#testing/openssl.ts';
import { freePort, type Scratch } from '#testing/scratch.ts';
import type { DockerEngineHandle } from '#testing/dockerd.ts';
import { startRegistry } from './registry.ts';

export const registryLogin = { username: 'ops', password: 'open sesame' };
/** bcrypt, the only format that the registry accepts. */
const hash = '$2b$05$f0vCPuhE/TIALWqzMjw7t./vmORyf7Hx35PRHBgS8z8x44TlozMPi';
export const refreshToken = 'refresh-me';

/** Requires `registryLogin`. Returns its `HOST:PORT`. */
export function startPasswordRegistry(scratch: Scratch): Promise<string> {
  const path = join(scratch.dir, 'passwords');
  writeFileSync(path, `${registryLogin.username}:${hash}\n`);
  return startRegistry(scratch, 'passwords', { htpasswd: { realm: 'tests', path } });
}

/**
 * Its token service lets callers with `registryLogin` or `refreshToken` pull. `realm`: what the registry names instead
 * of it.
 */
export async function startTokenRegistry(scratch: Scratch, realm?: string): Promise<string> {
  const openssl = new OpensslWorkshop();
  scratch.onClose(() => openssl.close());
  const { certFile, certPem, keyPem } = openssl.certificate(undefined, {});
  const encoded = (part: object): string => Buffer.from(JSON.stringify(part)).toString('base64url');
  const header = { typ: 'JWT', alg: 'ES256', x5c: [certPem.replace(/-----.*?-----|\s/g, '')] };
  const tokenFor = (name: string | undefined): string => {
    const now = Math.floor(Date.now() / 1000);
    const access = name === undefined ? [] : [{ type: 'repository', name, actions: ['pull'] }];
    const claims = {
      iss: 'tests',
      sub: 'ops',
      aud: 'images',
      exp: now + 3600,
      nbf: now - 60,
      iat: now,
      jti: 'one',
      access,
    };
    const body = `${encoded(header)}.${encoded(claims)}`;
    return `${body}.${sign('sha256', Buffer.from(body), { key: keyPem, dsaEncoding: 'ieee-p1363' }).toString('base64url')}`;
  };
  const basic = `Basic ${btoa(`${registryLogin.username}:${registryLogin.password}`)}`;
  const server = createServer((request, response) => {
    void text(request).then((body) => {
      const form = new URLSearchParams(body || request.url?.split('?')[1]);
      const isKnown = request.headers.authorization === basic || form.get('refresh_token') === refreshToken;
      // As at Docker Hub, a caller without a login gets a token without rights.
      const isAnonymous = request.method === 'GET' && request.headers.authorization === undefined;
      const token = tokenFor(isKnown ? form.get('scope')?.split(':')[1] : undefined);
      response.writeHead(isKnown || isAnonymous ? 200 : 401, { 'content-type': 'application/json' });
      response.end(
        JSON.stringify(isKnown || isAnonymous ? { access_token: token, expires_in: 3600 } : { details: 'no' }),
      );
    });
  });
  // A registry on loopback may lead only to its own port.
  const port = await freePort();
  await once(server.listen(port, '127.0.0.2'), 'listening');
  scratch.onClose(() => void server.close());
  const token = {
    realm: realm ?? `http://127.0.0.2:${port}/token`,
    rootcertbundle: certFile,
    service: 'images',
    issuer: 'tests',
  };
  return startRegistry(scratch, `tokens-${port}`, { token }, port);
}

/**
 * Pushes `benchImage` as `REPOSITORY:1` to a registry of `startPasswordRegistry`. The engine then lacks that name.
 * Returns its digest. With a `variant`, it is an image with an id of its own.
 */
export async function pushPrivate(
  { socketPath }: DockerEngineHandle,
  repository: string,
  variant?: string,
): Promise<string> {
  const docker = dockerClient({ socketPath });
  if (variant === undefined) await docker.getImage(benchImage).tag({ repo: repository, tag: '1' });
  else {
    const container = await docker.createContainer({ Image: benchImage, Labels: { variant } });
    await container.commit({ repo: repository, tag: '1' });
    await container.remove();
  }
  const image = docker.getImage(`${repository}:1`);
  const said = await text(
    await image.push({ authconfig: { ...registryLogin, serveraddress: repository.split('/')[0] ?? '' } }),
  );
  await image.remove();
  return /digest: (sha256:[0-9a-f]{64})/.exec(said)?.[1] ?? assert.fail(said);
}
