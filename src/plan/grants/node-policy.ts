// What the configuration of a node's agent allows the cluster to run there. Pure: the controller evaluates it before it
// places an instance, and the agent before each start.
// Guarantees: a field of the policy does not compile unless it has a rule or is a switch. Paths are compared without
// `.`, `..` and repeated slashes; only the agent can resolve symbolic links.
import { claimedPortsOf, type PortsSpec } from '#model/network/ports.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import type { Assignment, Node, NodePolicy, Run } from '#model/core/generated.ts';
import { isImageId, registryHostOf } from '#plan/images/reference.ts';
import { hostAccessOf, loopbackAccessOf, parseAccess, streamAccessOf, unitAccessOf } from './host-access.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import type { Stream } from '#model/ingress/routes.ts';
import { isIndirect } from './reserved.ts';
import type { PolicySwitch } from '#model/access/policy-switches.ts';

/** The rule that refuses an instance, and what it refuses. */
export interface PolicyRefusal {
  rule: keyof NodePolicy;
  value: string;
}

/** The part of an assignment that a policy may refuse. */
export type PolicyRequest = Pick<Assignment, 'run' | 'image_digest'> & PortsSpec & { stack?: string | undefined };

/** Returns the first value that it refuses. */
type Rule<Allowed> = (allowed: Allowed, run: Run, request: PolicyRequest) => string | undefined;
type Rules = { readonly [R in Exclude<keyof NodePolicy, PolicySwitch>]-?: Rule<Required<NodePolicy>[R]> };

const lowestOpenPort = 1024;
const pathKinds = ['read', 'write', 'device'];

const describeImageWithoutRegistry = ({ build, image = '' }: Run): string | undefined =>
  build ? 'a built image' : isImageId(image) ? 'a pushed image' : undefined;

/** Returns the rule of a policy that forbids pushed images, which have neither a registry nor a signature. */
export function ruleAgainstPushes(policy: NodePolicy): 'registries' | 'signed_by' | undefined {
  return (['registries', 'signed_by'] as const).find((rule) => policy[rule] !== undefined);
}

/** Returns why the node's policy forbids users a function of its agent; undefined if it allows it. */
export function functionRefusal(asked: PolicySwitch | 'push' | 'takeover', policy: NodePolicy): string | undefined {
  // No entry of a list of host access covers the containers of other programs.
  if (asked === 'takeover')
    return policy.host_access
      ? 'the policy of this node does not allow it (policy.host_access)'
      : functionRefusal('volumes', policy);
  const forbiddingRule = asked === 'push' ? ruleAgainstPushes(policy) : policy[asked] === false ? asked : undefined;
  return forbiddingRule && `the policy of this node does not allow it (policy.${forbiddingRule})`;
}

/** Checks whether `policy.deployers` lets the deployers of a stack decide what a container executes. */
export function allowsDeployers(stacks: NodePolicy['deployers'], stack: string | undefined): boolean {
  return stacks?.some((allowed) => allowed === '*' || allowed === stack) ?? true;
}

const rules: Rules = {
  host_access: (ceiling, run, request) => beyondCeiling(ceiling, [...hostAccessOf(run), ...unitAccessOf(request)]),
  deployers: (stacks, run, { stack }) => {
    if (!run.by_deployer || allowsDeployers(stacks, stack)) return undefined;
    return `what a deployer, a commit or a template wrote ${stack === undefined ? 'outside of a stack' : `in the stack ${stack}`}`;
  },
  strict: (isRequired, run) =>
    isRequired && abilitiesOf(run).isContainer && !run.sandbox?.strict
      ? 'a container without sandbox.strict'
      : undefined,
  registries: (allowed, run, { image_digest: digest }) =>
    abilitiesOf(run).hasImage
      ? (describeImageWithoutRegistry(run) ?? registriesOf(run.image, digest).find((host) => !allowed.includes(host)))
      : undefined,
  // Only the agent can check signatures, once it has the image.
  signed_by: (_keys, run) => describeImageWithoutRegistry(run),
  // It decides the way of calls.
  local_calls: () => undefined,
  // It decides what the agent saves.
  keep_secrets: () => undefined,
  low_ports: (isAllowed, _run, request) => {
    const low = isAllowed ? undefined : claimedPortsOf(request).find((port) => port < lowestOpenPort);
    return low === undefined ? undefined : `port ${low}`;
  },
};

const checks = Object.entries(rules) as [keyof NodePolicy, Rule<unknown>][];

/** Returns why a node refuses an instance; undefined if it may run there. */
export function policyRefusal(policy: NodePolicy, request: PolicyRequest): PolicyRefusal | undefined {
  const { run } = request;
  if (!run) return undefined;
  for (const [rule, check] of checks) {
    const value = policy[rule] === undefined ? undefined : check(policy[rule], run, request);
    if (value !== undefined) return { rule, value };
  }
  return undefined;
}

/** Returns why a node refuses a service because of its author; undefined if it does not. */
export function authorRefusal(
  { policy: { deployers } = {} }: Pick<Node, 'policy'>,
  service: PolicyRequest,
): PolicyRefusal | undefined {
  return deployers && policyRefusal({ deployers }, service);
}

/**
 * Returns why a node's policy refuses an assignment; undefined if it may run there. For an instance that was only
 * registered, it checks the loopback ports and the granted access against `policy.host_access`.
 */
export function assignmentRefusal(policy: NodePolicy, assignment: Assignment): PolicyRefusal | undefined {
  if (assignment.managed) return policyRefusal(policy, assignment);
  const { app, extra_ports: extra = [], host_access: granted = [] } = assignment;
  const ports = extra.map((port) => port.app_port);
  // The ceiling also holds for the port that the registration grants.
  const access = [...(app ? loopbackAccessOf(app.addr, app.port, ports) : []), ...granted];
  const value = policy.host_access && beyondCeiling(policy.host_access, access);
  return value === undefined ? undefined : { rule: 'host_access', value };
}

/** Returns why a node refuses a TCP or UDP route; undefined if it may listen there. */
export function streamRefusal(policy: NodePolicy, stream: Stream): PolicyRefusal | undefined {
  const value = policy.host_access && beyondCeiling(policy.host_access, streamAccessOf(stream));
  if (value !== undefined) return { rule: 'host_access', value };
  return policy.low_ports === false && stream.listen < lowestOpenPort
    ? { rule: 'low_ports', value: `port ${stream.listen}` }
    : undefined;
}

/** Returns the first access in `needed` that no entry of `policy.host_access` covers. */
export function beyondCeiling(ceiling: readonly string[], needed: readonly string[]): string | undefined {
  // Without SELinux, `relabel` changes nothing. With it, the agent requires `write`.
  const counted = needed.filter((access) => !isIndirect(access) && parseAccess(access).kind !== 'relabel');
  return counted.find((access) => !ceiling.some((entry) => covers(entry, access)));
}

/**
 * Checks whether an entry of `policy.host_access` allows an access. `write` includes `read`, a path includes all below
 * it, and an entry without a value allows its whole kind.
 */
function covers(entry: string, access: string): boolean {
  const allowed = parseAccess(entry);
  const needed = parseAccess(access);
  if (allowed.kind !== needed.kind && !(allowed.kind === 'write' && needed.kind === 'read')) return false;
  if (allowed.value === '') return true;
  return pathKinds.includes(allowed.kind)
    ? isWithin(needed.value, normalizePath(allowed.value))
    : allowed.value === needed.value;
}

/**
 * Returns the registries of an image and its digest. A digest without a repository is the id of an image that the node
 * already has.
 */
function registriesOf(image: string | undefined, digest: string | undefined): string[] {
  return [image, digest?.includes('@') ? digest : undefined].flatMap((reference) =>
    reference === undefined ? [] : [registryHostOf(reference)],
  );
}
