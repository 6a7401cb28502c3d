// The agents, as one user may ask them: through an operation, or through the relay.
// Guarantees: both ways decide on the path that the agent gets, with the agent's own parsers. An answer about all
// stacks loses what the user may not see.
import type { FastifyInstance } from 'fastify';
import type { WebSocket } from 'ws';
import {
  externalNetworksPath,
  ownPrograms,
  parseArchivePath,
  parseCallsPath,
  parseDataPath,
  parseEnforcementPath,
  parseGonePath,
  parseHistoryPath,
  parseLogsPath,
  parseNetworkPath,
  parseOutdatedPath,
  parseProjectPath,
  parseTraefikPath,
  parseVolumesPath,
  systemPath,
  usagePath,
} from '#api/agent-protocol.ts';
import { parseBuildsPath } from '#api/build-protocol.ts';
import type { ClientIdentity } from '#api/clients/register.ts';
import { ClusterAgents } from '#api/cluster-agents.ts';
import { parseDebugPath } from '#api/debug-protocol.ts';
import { parseGitPath } from '#api/git-protocol.ts';
import { parseImagePath } from '#api/image-protocol.ts';
import { parseTunnelPath } from '#api/tunnel-protocol.ts';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import type { Agents } from '#ops/core/agents.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type AgentCall, limitingStackOf, whyForbidden } from '#plan/access/authorize.ts';
import { readRecord, readRecords } from '#ops/store/read.ts';
import { isDeployer, mayPushImages } from '#plan/access/principal.ts';
import { allowsDeployers } from '#plan/grants/node-policy.ts';
import type { Refusals } from '#controller/certificates/handshake-refusals.ts';
import type { AgentRelay } from './relay.ts';
import type { Caller, Callers } from './callers.ts';
import { type RootAccess, seeRoles } from './user-store.ts';

export interface AgentAccess extends RootAccess, Pick<OpContext, 'clock'> {
  relay: AgentRelay;
  refusals: Refusals;
}

type Asker = Pick<Caller, 'principal' | 'signal'>;

/**
 * Classifies a path of the agents' API for the access check: its function, and the stack, service or volume it
 * concerns. Returns undefined for an unknown path. `isFiltered`: the controller removes from the answer what the user
 * may not see.
 */
function callOf(path: string, isFiltered: boolean): AgentCall | undefined {
  if (path === usagePath) return { function: 'usage', isFiltered };
  if (path === systemPath || parseNetworkPath(path)) return { function: 'usage' };
  if (parseEnforcementPath(path)) return { function: 'usage', isFiltered };
  const history = parseHistoryPath(path);
  // Each series has the stack of its time: another stack may have a service of the same name now.
  if (history)
    return history.stack
      ? { function: 'usage', stack: history.stack }
      : { function: 'usage', isFiltered: isFiltered && history.stack === undefined };
  const measuredService = parseCallsPath(path) ?? parseOutdatedPath(path);
  if (measuredService !== undefined) return { function: 'usage', service: measuredService };
  if (parseDataPath(path) || path === externalNetworksPath) return { function: 'data' };
  const stack = parseProjectPath(path) ?? parseTraefikPath(path);
  if (stack !== undefined) return { function: 'project', stack };
  const archive = parseArchivePath(path);
  // With a forged version, the agent would replace or remove files of a volume, even of a granted service. An operation
  // sends only those of a deployment that it has authorized.
  if (archive?.version && !isFiltered) return { function: 'volumes' };
  if (archive) return { function: 'archives', volume: archive.volume };
  const volumes = parseVolumesPath(path);
  if (volumes)
    return volumes.name === undefined
      ? { function: 'usage', isFiltered }
      : { function: 'volumes', volume: volumes.name };
  // The id of an image is the hash of its content.
  const image = parseImagePath(path);
  if (image) return { function: 'push', stack: image.stack, isFiltered: true };
  const builtFor = parseBuildsPath(path);
  if (builtFor !== undefined) return { function: 'builds', stack: builtFor };
  const git = parseGitPath(path);
  // Only an operation has checked that the URL is that of a catalog.
  if (git)
    return git.stack === undefined && isFiltered
      ? { function: 'catalog', isFiltered }
      : { function: 'git', stack: git.stack };
  const tunnel = parseTunnelPath(path);
  const instanceTarget = tunnel ?? parseDebugPath(path);
  if (instanceTarget) return { function: tunnel ? 'tunnel' : 'debug', service: instanceTarget.service };
  const logs = parseLogsPath(path);
  const deletedInstancesOf = parseGonePath(path);
  if (logs?.service === ownPrograms || deletedInstancesOf === ownPrograms) return { function: 'program_logs' };
  // Archived output has the stack of its time, whichever stack has the name now.
  if (logs?.query.archived) return { function: 'logs', stack: logs.query.stack };
  if (logs) return { function: 'logs', stack: logs.query.stack, service: logs.service, instance: logs.instanceId };
  return deletedInstancesOf === undefined ? undefined : { function: 'logs', isFiltered };
}

/**
 * Checks that the user may request this path from an agent, and returns the certificate with which the controller does
 * so. `isFiltered`: an operation asks, not the relay. Throws `api_denied`, audited for the relay, and `not_found`.
 */
async function identityFor(
  access: AgentAccess,
  { principal, signal }: Asker,
  path: string,
  { isFiltered = false, node }: { isFiltered?: boolean; node?: string },
): Promise<ClientIdentity> {
  const { clusterId, owners, refusals, relay, store } = access;
  const call = callOf(path, isFiltered);
  if (!call) throw new PhotonError('not_found', 'agents answer no such request');
  const { function: asked, service = '' } = call;
  const hasGrant =
    (asked === 'debug' || asked === 'tunnel') && (await store.get(keyOf(clusterId, 'grant', service))).kv !== undefined;
  const refusesDeployers =
    asked === 'debug' && isDeployer(principal) && (await nodeRefusesDeployers(access, service, node));
  // Without a node, an operation has chosen the nodes by their policies.
  const target = asked === 'push' && node !== undefined ? await readRecord(access, 'node', [node]) : undefined;
  const refusesImages = !mayPushImages(principal, target?.policy?.deployers);
  const refusal = await owners.decide(principal, (facts) =>
    whyForbidden(principal, { type: 'agent', ...call, hasGrant, refusesDeployers, refusesImages }, facts),
  );
  // Agents know no roles: they check only their node's policy.
  if (refusal === undefined) return relay.identityOf(principal.name, signal);
  // The refusal of an operation is audited under its name.
  if (!isFiltered) {
    const subject = service ? `service/${service}` : call.stack === undefined ? 'cluster' : `stack/${call.stack}`;
    refusals.noteRequest({ actor: principal.name, subject, reason: asked === 'debug' ? 'exec, cp or debug' : asked });
  }
  throw new PhotonError('api_denied', refusal, { next: seeRoles });
}

/** Checks whether a node refuses what a deployer runs in a service. Without a node, any node counts. */
async function nodeRefusesDeployers(access: AgentAccess, service: string, node: string | undefined): Promise<boolean> {
  const [record, nodes] = await Promise.all([readRecord(access, 'service', [service]), readRecords(access, 'node')]);
  return nodes
    .filter(({ node_id: id }) => id === (node ?? id))
    .some(({ policy }) => !allowsDeployers(policy?.deployers, record?.stack));
}

/** Adds the routes that relay requests to agents, also for websockets: the listener passes those on like all others. */
export function addRelayRoutes(app: FastifyInstance, access: AgentAccess & { callers: Callers }): void {
  const { callers, relay } = access;
  for (const method of ['GET', 'DELETE'])
    app.route({
      method,
      url: '/v1/nodes/:node/*',
      onRequest: callers.admit,
      handler: async (request, reply) => {
        await relay.pass(request.raw, reply.raw, (path, node) =>
          identityFor(access, callers.of(request), path, { node }),
        );
        reply.hijack();
      },
    });
}

/** Returns a client of the agents that acts for a user, and leaves out of lists what the user may not see. */
export function agentsOf(access: AgentAccess, asker: Asker): Agents<WebSocket> {
  const { principal } = asker;
  const agents = ClusterAgents.inController(access, (path) => identityFor(access, asker, path, { isFiltered: true }));
  const shown = <T>(all: readonly T[], about: (item: T) => AgentCall): Promise<T[]> =>
    access.owners.decide(principal, (facts) =>
      all.filter((item) => whyForbidden(principal, { type: 'agent', ...about(item) }, facts) === undefined),
    );
  return {
    goneInstances: async (...args) =>
      shown(await agents.goneInstances(...args), ({ stack }) => ({ function: 'logs', stack })),
    volumes: async (...args) =>
      shown(await agents.volumes(...args), ({ source }) => ({ function: 'usage', volume: source })),
    usage: async (...args) => {
      const load = await agents.usage(...args);
      return { ...load, instances: await shown(load.instances, ({ service }) => ({ function: 'usage', service })) };
    },
    history: async (...args) => {
      const history = await agents.history(...args);
      const series = await shown(history.series, ({ service, stack }) => ({
        function: 'usage',
        stack: stack || undefined,
        isFiltered: !service,
      }));
      return { ...history, series };
    },
    findData: (...args) => agents.findData(...args),
    findContainers: (...args) => agents.findContainers(...args),
    hasProject: (...args) => agents.hasProject(...args),
    externalNetworks: (...args) => agents.externalNetworks(...args),
    traefikNetworks: (...args) => agents.traefikNetworks(...args),
    outdatedInstances: (...args) => agents.outdatedInstances(...args),
    calls: (...args) => agents.calls(...args),
    system: (...args) => agents.system(...args),
    tryPaths: (...args) => agents.tryPaths(...args),
    lagging: (...args) => agents.lagging(...args),
    async *logs(instance, query, signal) {
      const stack =
        query.stack ??
        (await access.owners.decide(principal, (facts) => limitingStackOf(principal, instance.service, facts)));
      yield* agents.logs(instance, { ...query, ...(stack !== undefined && { stack }) }, signal);
    },
    deleteVolume: (...args) => agents.deleteVolume(...args),
    keepImage: (...args) => agents.keepImage(...args),
    pushImage: (...args) => agents.pushImage(...args),
    sendArchive: (...args) => agents.sendArchive(...args),
    git: (...args) => agents.git(...args),
    builds: (...args) => agents.builds(...args),
    checkTunnel: (...args) => agents.checkTunnel(...args),
    openTunnel: (...args) => agents.openTunnel(...args),
    openDebug: (...args) => agents.openDebug(...args),
    close: () => agents.close(),
  };
}
