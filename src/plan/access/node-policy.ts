// What the configuration of a node's agent allows the cluster to run there. Pure: the controller evaluates it before it places an instance,
// and the agent before it creates one.
// Guarantees: a field of the policy does not compile without its rule. Paths are compared without `.`, `..` and repeated slashes; only the
// agent can resolve symbolic links.
import { hostPortsOf, standardCapabilities } from '#model/defaults.ts';
import { abilitiesOf } from '#model/drivers.ts';
import type { Assignment, ExtraPort, NodePolicy, Run } from '#model/generated.ts';
import { registryHostOf } from '#plan/shared/image.ts';
import { normalizePath } from './host-access.ts';

/** The rule that refuses an instance, and what it refuses. */
export interface PolicyRefusal {
  rule: keyof NodePolicy;
  value: string;
}

/** The part of an assignment that a policy may refuse. */
export type PolicyRequest = Pick<Assignment, 'run' | 'image_digest'> & { extra_ports?: readonly ExtraPort[] };

/** Returns the first value that it refuses. */
type Rule<Allowed> = (allowed: Allowed, run: Run, request: PolicyRequest) => string | undefined;
type Rules = { readonly [R in keyof NodePolicy]-?: Rule<Required<NodePolicy>[R]> };

const lowestOpenPort = 1024;

const rules: Rules = {
  root_processes: (isAllowed, run) =>
    !isAllowed && abilitiesOf(run).usesMachineUsers && run.user?.split(':').some(isRoot) ? `user ${run.user}` : undefined,
  mounts: (allowed, run) => pathsOf(run).find((path) => !allowed.some((one) => isWithin(path, normalizePath(one)))),
  protected_paths: (closed, run) =>
    pathsOf(run).find((path) => closed.map(normalizePath).some((one) => isWithin(path, one) || isWithin(one, path))),
  links: (known, run) => [...pathsOf(run), ...devicesOf(run)].find((path) => known.some((one) => path === normalizePath(one))),
  capabilities: (allowed, { sandbox }) => sandbox?.cap_add?.find((name) => !allowed.includes(name.replace(/^CAP_/, ''))),
  devices: (allowed, run) => devicesOf(run).find((path) => !allowed.some((one) => isWithin(path, normalizePath(one)))),
  gpus: (isAllowed, { gpus = [] }) => (!isAllowed && gpus.length > 0 ? `GPU ${gpus[0]}` : undefined),
  registries: (allowed, run, { image_digest: digest }) =>
    abilitiesOf(run).hasImage ? registriesOf(run.image, digest).find((host) => !allowed.includes(host)) : undefined,
  // Only the agent can check signatures, once it has the image.
  signed_by: () => undefined,
  // These limit people, not instances.
  logs: () => undefined,
  tunnel: () => undefined,
  usage: () => undefined,
  debug: () => undefined,
  volumes: () => undefined,
  low_ports: (isAllowed, _run, request) => {
    const low = isAllowed ? undefined : hostPortsOf(request).find((port) => port < lowestOpenPort);
    return low === undefined ? undefined : `port ${low}`;
  },
};

const checks = Object.entries(rules) as [keyof NodePolicy, Rule<unknown>][];

/** Why a node refuses an instance; undefined if it may run there. */
export function policyRefusal(policy: NodePolicy, request: PolicyRequest): PolicyRefusal | undefined {
  const { run } = request;
  if (!run) return undefined;
  for (const [rule, check] of checks) {
    const value = policy[rule] === undefined ? undefined : check(policy[rule], run, request);
    if (value !== undefined) return { rule, value };
  }
  return undefined;
}

/** The standard capabilities that a container gets if it starts as root. */
export function rootCapabilities({ capabilities: allowed }: NodePolicy, { sandbox }: Pick<Run, 'sandbox'>): string[] {
  return sandbox?.strict ? [] : standardCapabilities.filter((name) => allowed?.includes(name) ?? true);
}

/** Also a uid with leading zeros. */
function isRoot(part: string): boolean {
  return part === 'root' || /^0+$/.test(part);
}

/** Files and directories of the node that the instance uses. Named volumes belong to the engine. */
function pathsOf({ env_file: env, secret_files: secrets = [], volumes = [] }: Run): string[] {
  const sources = [...volumes, ...secrets].map(({ source }) => source).filter((source) => source.startsWith('/'));
  return [...sources, ...(env === undefined ? [] : [env])].map(normalizePath);
}

function devicesOf({ devices = [] }: Run): string[] {
  return devices.map(({ source }) => normalizePath(source));
}

function isWithin(path: string, directory: string): boolean {
  return path === directory || path.startsWith(directory === '/' ? '/' : `${directory}/`);
}

/** A digest without a repository is the id of an image that the node already has. */
function registriesOf(image: string | undefined, digest: string | undefined): string[] {
  return [image, digest?.includes('@') ? digest : undefined].flatMap((one) => (one === undefined ? [] : [registryHostOf(one)]));
}
