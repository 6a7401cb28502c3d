// The node's own policy: what its configuration allows the cluster to run here.
// Guarantees: no record of the store changes it. Before a container or process is created, its paths and its user are checked as this machine
// resolves them, and a container gets the resolved paths: a link that changes later leads nowhere else.
import { createPublicKey, type KeyObject } from 'node:crypto';
import { readFile, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { PhotonError } from '#model/errors.ts';
import { abilitiesOf } from '#model/drivers.ts';
import type { DriverName, NodePolicy } from '#model/generated.ts';
import { isSignedBy } from '#registry/cosign.ts';
import { policyRefusal, type PolicyRefusal } from '#plan/access/node-policy.ts';
import type { UnitSpec } from '#plan/shared/unit.ts';
import { RegistryClient } from '#registry/client.ts';
import type { AgentConfig } from './config.ts';
import { resolveUser } from './processes/users.ts';

export interface LocalPolicy {
  /** Also what the agent has found since its start. */
  readonly rules: () => NodePolicy;
  /** Throws `policy_refused`. Returns the spec with resolved paths. */
  readonly admit: (driver: DriverName, spec: UnitSpec) => Promise<UnitSpec>;
  /** Throws `policy_refused` if an image lacks a signature. `digest`: `NAME@sha256:…`, or the id of an image that no registry has. */
  readonly admitImage: (digest: string) => Promise<void>;
}

/** As many as the record of a node accepts. */
const mostLinks = 256;
const engineSockets = ['/run/docker.sock', '/var/run/docker.sock'];
const closedPaths = ['/etc', '/root', ...engineSockets];

export async function openPolicy(
  { caddy, cluster, data_dir, docker, file, mesh, policy }: AgentConfig,
  registry: Pick<RegistryClient, 'signaturesOf'> = new RegistryClient({ timeoutMs: 30_000 }),
): Promise<LocalPolicy> {
  const keys = policy.signed_by && (await Promise.all(policy.signed_by.map(readPublicKey)));
  const own = [data_dir, file && resolve(file), docker.socket, cluster.key_file, cluster.password_file].filter(
    (path) => path !== undefined,
  );
  const closed = policy.protected_paths ?? [...closedPaths, ...own];
  const protectedPaths = [...new Set([...closed, ...(await Promise.all(closed.map(resolved)))])].sort();
  const links = new Set<string>();
  const rules = (): NodePolicy => ({ ...policy, protected_paths: protectedPaths, ...(links.size > 0 && { links: [...links].sort() }) });
  return {
    rules,
    admit: (driver, spec) =>
      admit({ rules: rules(), reserved: [mesh.user, caddy.user] }, driver, spec, (link) => {
        if (links.size < mostLinks) links.add(link);
      }),
    admitImage: async (digest) => {
      if (!keys) return;
      const [, own] = digest.split('@');
      const signatures = own === undefined ? [] : await registry.signaturesOf(digest);
      if (!signatures.some((signature) => isSignedBy(keys, own ?? '', signature))) throw refused({ rule: 'signed_by', value: digest });
    },
  };
}

/** `noteLink`: called with a path that leads to the refused one, so that the controller chooses another node. */
async function admit(
  { reserved, rules }: { reserved: readonly string[]; rules: NodePolicy },
  driver: DriverName,
  spec: UnitSpec,
  noteLink: (path: string) => void,
): Promise<UnitSpec> {
  const named = [
    ...[...spec.volumes, ...spec.secretFiles, ...(spec.container?.devices ?? [])].map(({ source }) => source),
    ...(spec.envFile === undefined ? [] : [spec.envFile]),
  ];
  const real = new Map(await Promise.all(named.map(async (path) => [path, await resolved(path)] as const)));
  const at = <Mount extends { source: string }>(mount: Mount): Mount => ({ ...mount, source: real.get(mount.source) ?? mount.source });
  const [volumes, secretFiles] = [spec.volumes.map(at), spec.secretFiles.map(at)];
  const envFile = real.get(spec.envFile ?? '');
  const user = abilitiesOf({ driver }).usesMachineUsers && spec.user !== undefined ? await effectiveUser(spec.user, reserved) : undefined;
  const devices = spec.container?.devices?.map(at);
  const files = { volumes, secret_files: secretFiles, ...(devices && { devices }), ...(envFile !== undefined && { env_file: envFile }) };
  const refusal = policyRefusal(rules, { run: { driver, ...files, ...(user !== undefined && { user }) } });
  const container = devices && { ...spec.container, devices };
  if (!refusal) return { ...spec, volumes, secretFiles, ...(envFile !== undefined && { envFile }), ...(container && { container }) };
  for (const [path, target] of real) if (target === refusal.value && path !== target) noteLink(path);
  throw refused(refusal);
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

/**
 * Uid and gid. A group that may use the container engine counts as root, because it can become root; so do the `reserved` users, who read
 * the keys of all services.
 */
async function effectiveUser(user: string, reserved: readonly string[]): Promise<string> {
  // An unknown user must fail here: it may exist at a later start, which does not check the policy.
  const found = await resolveUser(user);
  const sockets = await Promise.all(engineSockets.map((path) => stat(path).catch(() => undefined)));
  const others = await Promise.all(reserved.map((one) => resolveUser(one).catch(() => undefined)));
  const isRoot = [...sockets, ...others].some((one) => one?.gid === found.gid) || others.some((one) => one?.uid === found.uid);
  return isRoot ? `${found.uid}:0` : `${found.uid}:${found.gid}`;
}
