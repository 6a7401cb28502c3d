// Reads the certificates of this machine's programs, for doctor: the node's own, and that of each service with a
// sidecar.
import { X509Certificate } from 'node:crypto';
import { readdir, readFile, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { type AgentPaths, sequenceFile } from '#model/nodes/node-files.ts';
import { nodeCertificateInUse } from '#plan/certificates/lifetime.ts';
import { parseSavedConfig } from '#plan/core/node/sidecar-config.ts';
import { fingerprintSha256, readCertificates, validityOfCertificate } from '#pki/x509/certificate.ts';
import { caIdOf, readPrivateKey } from '#pki/x509/keys.ts';
import type { SpiffeIdentity } from '#pki/spiffe.ts';
import { trustAnchors, verifyPeer } from '#pki/verify.ts';
import type { HolderFacts, OwnCertificate } from '#plan/explain/doctor/facts.ts';
import { known } from '#ops/store/known.ts';

interface Files {
  cert: string;
  key: string;
  bundle: string;
}

/** Returns the roots in a file; none if it is missing, empty or invalid. */
export async function rootsIn(file: string): Promise<X509Certificate[]> {
  const text = (await read(file)) ?? '';
  return unlessThrown(() => trustAnchors(text)) ?? [];
}

/** Returns the certificate that the node's agent uses. */
export async function nodeHolder(identity: SpiffeIdentity, directory: string, nowMs: number): Promise<HolderFacts> {
  const certificate = await known(async () => {
    const names = (await namesIn(directory)).filter((name) => /^[0-9a-f]{64}$/.test(name));
    const found = await Promise.all(
      names.map(async (name) => {
        const own = join(directory, name);
        const files = { cert: join(own, 'cert.pem'), key: join(own, 'key.pem'), bundle: join(directory, 'bundle.pem') };
        const certificate = await certificateOf(files, identity, nowMs);
        return certificate ? [{ ...certificate, sequence: Number(await read(join(own, sequenceFile))) || 0 }] : [];
      }),
    );
    return nodeCertificateInUse(found.flat(), nowMs);
  });
  return { kind: 'node', name: identity.name, certificate };
}

/** Returns the services that have a configuration file for their sidecar, with the certificate that it names. */
export async function serviceHolders(clusterId: string, paths: AgentPaths, nowMs: number): Promise<HolderFacts[]> {
  const files = (await readdir(paths.meshConfig)).filter((name) => name.endsWith('.toml'));
  return Promise.all(
    files.sort().map(async (file) => {
      const identity = { clusterId, kind: 'service', name: basename(file, '.toml') } as const;
      const certificate = await known(async () =>
        certificateOf(await configuredFiles(paths, identity.name), identity, nowMs),
      );
      return { kind: 'service', name: identity.name, certificate };
    }),
  );
}

/** Returns the files that the configuration of a service names. Throws if that is not as the agent wrote it. */
async function configuredFiles(paths: AgentPaths, service: string): Promise<Files> {
  const file = join(paths.meshConfig, `${service}.toml`);
  const saved = parseSavedConfig((await read(join(paths.savedMeshConfig, `${service}.json`))) ?? '');
  if (saved?.digest !== sha256Hex((await read(file)) ?? ''))
    throw new PhotonError('invalid_config', 'this file is not as the agent wrote it', {
      where: file,
      next: 'check that the agent runs and reaches the store: it then writes the file again',
    });
  const { ca_cert_path: bundle, cert_path: cert, key_path: key } = saved.config.mtls;
  return { cert, key, bundle };
}

/** Reads a certificate; undefined if it or its key is missing or invalid. */
async function certificateOf(
  files: Files,
  identity: SpiffeIdentity,
  nowMs: number,
): Promise<OwnCertificate | undefined> {
  const [cert, key] = await Promise.all([files.cert, files.key].map(read));
  if (cert === undefined || key === undefined) return undefined;
  const anchors = await rootsIn(files.bundle);
  try {
    const chain = readCertificates(cert);
    const [leaf, issuer] = chain.map((bytes) => new X509Certificate(bytes));
    if (!leaf) return undefined;
    const { notAfter, notBefore } = validityOfCertificate(leaf);
    const verdict = verifyPeer(chain, {
      anchors,
      clusterId: identity.clusterId,
      expect: identity,
      // doctor reports the expiry separately: an expired certificate still gets all other checks.
      now: nowMs >= notBefore && nowMs <= notAfter ? nowMs : notBefore,
      revoked: new Set(),
    });
    return {
      files,
      fingerprint: fingerprintSha256(cert),
      notBefore,
      notAfter,
      caId: issuer && caIdOf(issuer.publicKey),
      keyFits: leaf.checkPrivateKey(readPrivateKey(key)),
      refusal: verdict.ok ? undefined : verdict.message,
    };
  } catch {
    return undefined;
  }
}

async function namesIn(directory: string): Promise<string[]> {
  return (await stat(directory).catch(absent)) ? readdir(directory) : [];
}

function read(path: string): Promise<string | undefined> {
  return readFile(path, 'utf8').catch(absent);
}

function absent(thrown: NodeJS.ErrnoException): undefined {
  if (thrown.code !== 'ENOENT') throw thrown;
}
