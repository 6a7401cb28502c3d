// The node's own policy: what its configuration allows the cluster to run here.
// Guarantees: no record of the store changes it. Before a container or process is created, its paths are checked as this machine
// resolves them, and a container gets the resolved paths: a link that changes later leads nowhere else.
import { createPublicKey, type KeyObject } from 'node:crypto';
import { readFile, realpath } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { PhotonError } from '#model/errors.ts';
import type { DriverName, NodePolicy } from '#model/generated.ts';
import { isSignedBy } from '#registry/cosign.ts';
import { harmlessFiles, hostAccessOf } from '#plan/access/host-access.ts';
import { beyondCeiling, type PolicyRefusal } from '#plan/access/node-policy.ts';
import type { UnitSpec } from '#plan/shared/unit.ts';
import { RegistryClient } from '#registry/client.ts';
import type { AgentConfig } from './config.ts';

export interface LocalPolicy {
  readonly rules: () => NodePolicy;
  /** Throws `policy_refused`. Returns the spec with resolved paths. */
  readonly admit: (driver: DriverName, spec: UnitSpec) => Promise<UnitSpec>;
  /** Throws `policy_refused` if an image lacks a signature. `digest`: `NAME@sha256:…`, or the id of an image that no registry has. */
  readonly admitImage: (digest: string) => Promise<void>;
}

export async function openPolicy(
  { policy }: AgentConfig,
  registry: Pick<RegistryClient, 'signaturesOf'> = new RegistryClient({ timeoutMs: 30_000 }),
): Promise<LocalPolicy> {
  const keys = policy.signed_by && (await Promise.all(policy.signed_by.map(readPublicKey)));
  return {
    rules: () => policy,
    admit: (driver, spec) => admit(policy, driver, spec),
    admitImage: async (digest) => {
      if (!keys) return;
      const [, own] = digest.split('@');
      const signatures = own === undefined ? [] : await registry.signaturesOf(digest);
      if (!signatures.some((signature) => isSignedBy(keys, own ?? '', signature))) throw refused({ rule: 'signed_by', value: digest });
    },
  };
}

async function admit({ host_access: ceiling }: NodePolicy, driver: DriverName, spec: UnitSpec): Promise<UnitSpec> {
  const at = async <Mount extends { source: string }>(mount: Mount): Promise<Mount> =>
    harmlessFiles.includes(mount.source) ? mount : { ...mount, source: await resolved(mount.source) };
  const [volumes, secretFiles] = [await Promise.all(spec.volumes.map(at)), await Promise.all(spec.secretFiles.map(at))];
  const envFile = spec.envFile && (await resolved(spec.envFile));
  const devices = spec.container?.devices && (await Promise.all(spec.container.devices.map(at)));
  const files = { secret_files: secretFiles, ...(devices && { devices }), ...(envFile !== undefined && { env_file: envFile }) };
  const access = hostAccessOf({ driver, ...files, volumes: volumes.map((one) => ({ ...one, read_only: one.readOnly })) });
  const value = ceiling && beyondCeiling(ceiling, access);
  if (value !== undefined) throw refused({ rule: 'host_access', value });
  const container = devices && { ...spec.container, devices };
  return { ...spec, volumes, secretFiles, ...(envFile !== undefined && { envFile }), ...(container && { container }) };
}

export function refused(refusal: PolicyRefusal): PhotonError {
  return new PhotonError('policy_refused', `the policy of this node refuses ${refusal.value}`, { facts: { ...refusal } });
}

async function readPublicKey(file: string): Promise<KeyObject> {
  const invalid = (problem: string, cause?: unknown): PhotonError =>
    new PhotonError('invalid_config', `$.policy.signed_by: ${file} ${problem}`, { expected: 'a public key of cosign, in PEM', cause });
  const key = await readFile(file, 'utf8')
    .then(createPublicKey)
    .catch((error: Error) => {
      throw invalid(`can't be read: ${error.message}`, error);
    });
  if (key.asymmetricKeyType !== 'ec') throw invalid(`has a key of type ${key.asymmetricKeyType}`);
  return key;
}

/** The path without symbolic links. Its last parts may be missing; names of volumes stay as they are. */
async function resolved(path: string): Promise<string> {
  if (!path.startsWith('/')) return path;
  try {
    return await realpath(path);
  } catch {
    return path === '/' ? path : join(await resolved(dirname(path)), basename(path));
  }
}
