// Explains how the policies treat a call between two services.
import { targetSpecOf } from '#model/network/call-target.ts';
import { calledProtocolOf, extraPortsOf, hasEveryPort } from '#model/network/ports.ts';
import { joinedNetworksOf, meshModeOf } from '#model/network/defaults.ts';
import { anyMeshOf } from '#model/network/wireguard.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import type { ClusterMeta, Node, Service, ServiceInstance } from '#model/core/generated.ts';
import { nearest } from '#model/validation/did-you-mean.ts';
import { portForwardCaller, reservedService } from '#model/network/rules.ts';
import { decideAccess, describeAccess, meshAccessOf } from '#plan/network/policies/access-policy.ts';
import { asksForTls, mayCallLocally, needsSidecars, readyOnOneNode } from '#plan/network/policies/local-calls.ts';
import {
  anonymousOpenings,
  describeRule,
  type PolicyTarget,
  resolvePolicy,
} from '#plan/network/policies/mtls-policy.ts';
import { networkLookup, type NetworksOf } from '#plan/network/policies/networks.ts';
import { anyService } from '#plan/network/policies/policy-order.ts';
import { areConnected, obstacleOnNodes } from '#plan/network/wireguard/obstacles.ts';
import type { OpContext } from '#ops/core/context.ts';
import { parseWholeIds } from '#ops/store/kinds.ts';
import { type Found, listKind, readOne, readRecords } from '#ops/store/read.ts';
import { readMeta } from './meta.ts';
import { recordIn, recordsIn, keyIdsOf } from '#plan/core/entries.ts';

type Resolved = ReturnType<typeof resolvePolicy>;

/** Whether a call is allowed, and by which rule. */
export interface AccessExplanation {
  source: string;
  target: string;
  environment: ClusterMeta['environment'];
  access: 'allow' | 'deny';
  access_rule: string;
  warnings: string[];
}

/**
 * Also how the call is secured: the source uses the transport in `speaks`, and the target accepts those in `accepts`.
 */
export interface CallExplanation extends AccessExplanation, Pick<Resolved, 'mode' | 'speaks' | 'accepts'> {
  mtls_required: boolean;
  rule: string;
  /** The target learns the identity of the caller. */
  identified: boolean;
  /** False if the target has no sidecar, so that nothing enforces its access. */
  enforced: boolean;
  /**
   * TCP and UDP calls stay in the kernel, without encryption, if all ready instances of the target are on the caller's
   * node.
   */
  local: boolean;
  /** The node on which that is so now. */
  local_node?: string;
  /** Why such calls pass the sidecars on the node that both services share. */
  local_problem?: string;
  /**
   * How TCP and UDP calls, and those to the address of a container, go between machines. Absent if they always pass the
   * sidecars.
   */
  between_nodes?: 'wireguard' | 'sidecars';
  /** Why they now pass the sidecars between nodes of both services, although the cluster has the WireGuard network. */
  remote_problem?: string;
  /** HTTP and gRPC requests between two services of one node may pass its sidecar without TLS. */
  local_requests: boolean;
  /** A network of Docker that both services share on one node. No policy applies there, and calls are not encrypted. */
  outside_network?: string;
  /** Rules that open the target to callers without an identity. */
  anonymous_openings: { source: string; transports: Resolved['accepts']; rule: string }[];
}

/**
 * Evaluates the policies for a call. The source `*` is a caller without an identity. For `port-forward` only access is
 * explained: agents always secure the connections of users. Throws `invalid_argument` for a malformed name, and
 * `not_found` without a valid meta record.
 * @role viewer for stacks
 */
export async function explainPolicy(
  context: OpContext,
  input: { source: string; target: string },
): Promise<AccessExplanation | CallExplanation> {
  return explainCall(context, input, await listKind(context, 'policy'));
}

/**
 * Explains a call between two services: whether the policies allow it, how it is secured, and whether it bypasses the
 * sidecars. For `port-forward` as the source, it explains only the access.
 */
export async function explainCall(
  context: OpContext,
  input: { source: string; target: string },
  policies: readonly Found<'policy'>[],
): Promise<AccessExplanation | CallExplanation> {
  const call = await readCall(context, input, policies);
  const { query, source, target, warnings } = call;
  const { environment, targetService } = query;
  const accessFor = (caller: string | undefined): Pick<AccessExplanation, 'access' | 'access_rule'> => {
    const { allowed, rule } = decideAccess(query, caller);
    return { access: allowed ? 'allow' : 'deny', access_rule: describeAccess(rule) };
  };
  if (source === portForwardCaller) return { source, target, environment, ...accessFor(source), warnings };

  const resolution = resolvePolicy({ ...query, source });
  const identified = source !== anyService && resolution.speaks === 'mtls';
  const openings = anonymousOpenings(query).map((opening) => ({
    source: opening.source,
    transports: opening.transports,
    rule: describeRule(opening.rule),
  }));
  for (const opening of openings)
    warnings.push(
      `${opening.rule} allows calls to ${target} from anonymous callers (${opening.transports.join(', ')}); to refuse them, add a strict policy for ${opening.source}`,
    );

  const { isLocal, outside, pathFields } = await explainPath(context, call);
  if (outside !== undefined)
    warnings.push(`both are on Docker's network ${outside}, where no policy applies, and calls are not encrypted`);
  const access =
    outside === undefined
      ? accessFor(identified ? source : undefined)
      : ({ access: 'allow', access_rule: `Docker's network ${outside}`, outside_network: outside } as const);

  const invalid = policies.filter(({ ok }) => !ok).flatMap(keyIdsOf);
  if (invalid.length > 0) warnings.push(`invalid policies are ignored here: ${invalid.join(', ')}`);

  return {
    source,
    target,
    environment,
    mode: resolution.mode,
    mtls_required: resolution.mtlsRequired,
    speaks: resolution.speaks,
    accepts: resolution.accepts,
    rule: describeRule(resolution.rule),
    ...access,
    identified,
    enforced: typeof targetService !== 'object' || targetService.mesh_mode !== 'none',
    local: isLocal,
    local_requests: source !== anyService && hasRequestPorts(call.to) && !asksForTls(resolution, targetService),
    ...pathFields,
    anonymous_openings: openings,
    warnings,
  };
}

/** Reads the records of both sides of a call, and returns the query for its policies. Warns of an unknown service. */
async function readCall(
  context: OpContext,
  input: { source: string; target: string },
  policies: readonly Found<'policy'>[],
) {
  const [source = '', target = ''] = [input.source, input.target].flatMap((name) => parseWholeIds('service', name));
  const [meta, targetEntry, callTarget] = await Promise.all([
    readMeta(context),
    readOne(context, 'service', [target]),
    readOne(context, 'call-target', [target]),
  ]);
  const warnings = targetEntry ? [] : [await unknownService(context, target)];

  const isService = ![anyService, portForwardCaller, reservedService].includes(source);
  const sourceEntry = isService ? await readOne(context, 'service', [source]) : undefined;
  if (isService && !sourceEntry) warnings.push(await unknownService(context, source));

  // Only the controller knows whether a route asks the target for authentication.
  const routesFlag = recordIn(callTarget)?.spec?.has_routes && { has_routes: true };
  const targetService: PolicyTarget =
    targetEntry && (targetEntry.ok ? { ...targetSpecOf(targetEntry.entry.record), ...routesFlag } : 'unknown');
  const query = {
    environment: meta.environment,
    policies: recordsIn(policies),
    meshAccess: meshAccessOf(meta),
    networksOf: await visibleNetworks(context, { [source]: sourceEntry, [target]: targetEntry }),
    target,
    targetService,
  };

  const to = recordIn(targetEntry);
  const prefersNear = recordIn(callTarget)?.sites !== undefined || to?.traffic?.prefer_local === true;
  return { source, target, from: recordIn(sourceEntry), to, meta, prefersNear, query, warnings };
}

/**
 * Finds out whether a call bypasses the sidecars. `isLocal`: it stays in the kernel if both services share a node.
 * `outside`: an external network of Docker that both have joined on one node. `pathFields`: the details for the result.
 */
async function explainPath(
  context: OpContext,
  { from, meta, prefersNear, query, source, target, to }: Awaited<ReturnType<typeof readCall>>,
) {
  const mayBeLocal =
    isBridged(from) && isBridged(to) && hasLocalPorts(to) && !needsSidecars(to) && mayCallLocally(query, source);
  const commonNetwork = from?.run?.external_networks?.find(({ name }) =>
    to?.run?.external_networks?.some((network) => network.name === name),
  )?.name;
  const needsPlaces = mayBeLocal || commonNetwork !== undefined;
  const { shared: sharedNode, obstacle } = needsPlaces
    ? await comparePlacement(context, source, target, prefersNear)
    : {};
  const outside = sharedNode && commonNetwork;

  const pathFields: Pick<CallExplanation, 'local_node' | 'local_problem' | 'between_nodes' | 'remote_problem'> = {};
  if (!mayBeLocal) return { isLocal: false, outside, pathFields };

  const localCallsOffCondition = sharedNode?.conditions?.find(({ reason }) => reason === 'local_calls_off');
  const isLocal = source !== target && sharedNode?.policy?.local_calls !== false && !localCallsOffCondition;
  if (sharedNode && isLocal) pathFields.local_node = sharedNode.node_id;
  if (sharedNode && localCallsOffCondition)
    pathFields.local_problem = `node ${sharedNode.node_id}: ${localCallsOffCondition.message}`;

  pathFields.between_nodes = anyMeshOf(meta) === undefined ? 'sidecars' : 'wireguard';
  if (pathFields.between_nodes === 'wireguard' && obstacle !== undefined) pathFields.remote_problem = obstacle;
  return { isLocal, outside, pathFields };
}

/** Returns the networks of these services; of a hidden one, those that it shares with the user's stacks. */
async function visibleNetworks(
  { stackView }: OpContext,
  services: Record<string, Found<'service'> | undefined>,
): Promise<NetworksOf> {
  const networks = new Map<string, readonly string[]>();
  for (const [name, found] of Object.entries(services)) {
    const service = recordIn(found);
    networks.set(name, service ? joinedNetworksOf(service) : ((await stackView?.networksSharedWith(name)) ?? []));
  }
  return networkLookup(networks);
}

/** Checks whether a service runs in containers with a network of their own, and has a sidecar. */
function isBridged(service: Service | undefined): service is Service {
  return service?.run !== undefined && abilitiesOf(service.run).hasOwnNetwork && meshModeOf(service) === 'agent';
}

/** Checks whether a service has ports that the kernel can serve without a sidecar: plain TCP, or undeclared ones. */
function hasLocalPorts(service: Service): boolean {
  return (
    hasEveryPort(service) ||
    [calledProtocolOf(service), ...extraPortsOf(service).map((port) => port.protocol)].includes('tcp')
  );
}

/** Checks whether a sidecar forwards single requests to the service. */
function hasRequestPorts(service: Service | undefined): boolean {
  if (!service || meshModeOf(service) === 'none') return false;
  const protocols = [calledProtocolOf(service), ...extraPortsOf(service).map(({ protocol }) => protocol)];
  return protocols.includes('http') || protocols.includes('grpc');
}

/**
 * Returns as `shared` the node with all ready instances of the target, if the source runs there too, and the first
 * obstacle to WireGuard between a node of the source and another one of the target.
 */
async function comparePlacement(
  context: OpContext,
  source: string,
  target: string,
  prefersNear: boolean,
): Promise<{ shared?: Node | undefined; obstacle?: string | undefined }> {
  const [callers, callees, nodes] = await Promise.all([
    readRecords(context, 'instance', [source]),
    readRecords(context, 'instance', [target]),
    readRecords(context, 'node'),
  ]);
  const nodesOf = (instances: readonly ServiceInstance[]): Node[] =>
    nodes.filter(({ node_id: id }) =>
      instances.some((instance) => instance.node_id === id && instance.state !== 'gone'),
    );
  const sourceNodes = nodesOf(callers);
  const targetNodes = nodesOf(callees);
  const shared =
    source === target ? undefined : nodesOf(readyOnOneNode(callees)).find((node) => sourceNodes.includes(node));
  if (prefersNear && targetNodes.length > 1)
    return { shared, obstacle: `the sidecars choose the nearest instance of ${target}` };
  const obstacleOf = (node: Node, other: Node): string | undefined =>
    obstacleOnNodes({ node, service: source }, { node: other, service: target }) ??
    (areConnected(node, other)
      ? undefined
      : `WireGuard has no direct path between ${node.node_id} and ${other.node_id}`);
  const [obstacle] = sourceNodes.flatMap((node) =>
    targetNodes.flatMap((other) => (node === other ? [] : (obstacleOf(node, other) ?? []))),
  );
  return { shared, obstacle };
}

async function unknownService(context: OpContext, name: string): Promise<string> {
  const near = nearest(name, (await listKind(context, 'service')).flatMap(keyIdsOf));
  return `${context.stacks ? 'your stacks have' : 'there is'} no service ${name}${near ? `; did you mean ${near}?` : ''}`;
}
