// mesh endpoints|policies|connections SERVICE, policy explain --live: shows calls on this machine as its sidecars and
// its kernel see them.
import type { Command } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { defaultConfigFile, pathsOf } from '#model/nodes/node-files.ts';
import type { ConnectionView, EndpointsView, PairView, PoliciesView } from '#model/network/sidecar-view.ts';
import { withServices } from '#plan/network/firewall/local-connections.ts';
import type { UnitNetwork } from '#plan/core/unit.ts';
import { diskFiles } from '#platform/system/files.ts';
import { canForward, listLocalConnections } from '#platform/system/local-calls.ts';
import { idArgument } from '#cli/core/command.ts';
import type { Environment } from '#cli/core/options.ts';
import type { Context } from '#cli/core/context.ts';
import { type AgentOptions, readAgentSettings, storeOfAgent } from '#cli/explain/doctor/agent.ts';
import { askSidecars } from '#cli/explain/doctor/sidecars.ts';
import { printResult } from '#cli/output/result.ts';
import { type Cell, renderTable, type TableRow } from '#cli/output/table.ts';

/** Adds `mesh endpoints`, `mesh policies` and `mesh connections`. */
export function addMeshCommands(network: Command, env: Environment): void {
  const mesh = network.command('mesh');
  const verbs = [
    ['endpoints', meshEndpoints],
    ['policies', meshPolicies],
    ['connections', meshConnections],
  ] as const;
  for (const [name, show] of verbs) {
    mesh
      .command(name)
      .addArgument(idArgument('service', '<service>'))
      .option('--agent-config <file>', `configuration file of the agent on this machine; default ${defaultConfigFile}`)
      .run(
        (context, service, { agentConfig }) => show(context, service, { agentConfig, env }),
        (...[, { agentConfig }]) => storeOfAgent({ agentConfig, env }),
      );
  }
}

/** Prints a service's endpoints, with the measurements (`ways`) of each caller on this machine. */
async function meshEndpoints(context: Context, service: string, options: AgentOptions): Promise<void> {
  const views = await askSidecars<EndpointsView>(await dataDirOf(context, options), `/endpoints?service=${service}`);
  const known = views.find(({ exists }) => exists) ?? views[0];
  const ways = views.flatMap((view) => view.ways);
  const result = { service, exists: known?.exists ?? false, endpoints: known?.endpoints ?? [], ways };
  printResult(context, result, () => printEndpoints(context, service, result));
}

/** Prints a table of a service's endpoints and their callers, or says why there is none. */
function printEndpoints(
  context: Context,
  service: string,
  { exists, endpoints, ways }: Pick<EndpointsView, 'exists' | 'endpoints' | 'ways'>,
): void {
  const rows = ways.map(
    (way): TableRow => [
      way.source,
      way.endpoint,
      way.transport,
      `${way.latency_ms} ms`,
      String(way.under_way),
      stateOf(way),
    ],
  );
  const uncalled = endpoints.filter(
    ({ instance_id: id }) => !ways.some(({ endpoint }) => endpoint.startsWith(`${id}@`)),
  );
  for (const { instance_id: id, ip, port, mesh_port: meshPort = port } of uncalled)
    rows.push(['', `${id}@${ip}:${meshPort}`, '', '', '', 'no recent calls']);
  if (ways.length > 0)
    context.terminal.out(
      renderTable(['CALLER', 'ENDPOINT', 'TRANSPORT', 'LATENCY', 'ACTIVE', 'STATE'], rows, context.terminal.colour),
    );
  else if (endpoints.length > 0)
    context.terminal.out(`${service} has instances, but no service on this machine has called it recently\n`);
  else if (exists)
    context.terminal.out(
      `no instance of ${service} is ready; for the reason: ${commandLine('explainSubject', { subject: service })}\n`,
    );
  else
    context.terminal.out(`no service on this machine has called ${service} recently, or ${service} does not exist\n`);
}

async function meshPolicies(context: Context, service: string, options: AgentOptions): Promise<void> {
  const { pairs, policies, staleMs } = await policiesOf(context, options, service);
  printResult(context, { service, pairs, policies, stale_ms: staleMs }, () => {
    context.terminal.out(pairsTable(pairs, context));
    warnStale(context, staleMs);
  });
}

/** Prints the open connections of a service on this machine, through sidecars and in the kernel. */
async function meshConnections(context: Context, service: string, options: AgentOptions): Promise<void> {
  const dataDir = await dataDirOf(context, options);
  const proxied = await askSidecars<ConnectionView[]>(dataDir, `/live?service=${service}`);
  const live = [...proxied.flat(), ...(await localConnectionsOf(context, dataDir, service))];
  printResult(context, live, () => {
    const now = context.clock.now();
    const ageOf = (since: number | undefined): string =>
      since === undefined ? '' : `${Math.round((now - since) / 1000)} s`;
    const rows = live.map(({ remote, side, since, source, target, transport }) => [
      side,
      source,
      target,
      transport,
      remote,
      ageOf(since),
    ]);
    context.terminal.out(
      renderTable(['SIDE', 'CALLER', 'TARGET', 'TRANSPORT', 'REMOTE', 'AGE'], rows, context.terminal.colour),
    );
  });
}

/** A call that stays in the kernel has no start time. */
type LocalView = Omit<ConnectionView, 'since'> & { since?: undefined };

/**
 * Lists a service's connections that the kernel forwards without a sidecar. After a failure, it warns and lists none.
 */
async function localConnectionsOf({ terminal }: Context, dataDir: string, service: string): Promise<LocalView[]> {
  try {
    const networks = JSON.parse((await diskFiles.read(pathsOf(dataDir).networks)) ?? '[]') as UnitNetwork[];
    // Otherwise the agent forwards no calls, and the kernel may be unable to list any.
    if (networks.length === 0 || !(await canForward())) return [];
    return withServices(networks, await listLocalConnections()).flatMap(
      ({ connection, source, target }): LocalView[] => {
        const call = { source, target, transport: `local ${connection.protocol}` };
        if (source === service)
          return [{ ...call, side: 'outbound', remote: `${connection.target}:${connection.targetPort}` }];
        return target === service
          ? [{ ...call, side: 'inbound', remote: `${connection.caller}:${connection.callerPort}` }]
          : [];
      },
    );
  } catch (thrown) {
    terminal.err(`warning: could not list the calls that stay in the kernel: ${asPhotonError(thrown).message}\n`);
    return [];
  }
}

/** Prints how the sidecars of this machine secure calls from `source` to `target`. */
export async function explainLive(
  context: Context,
  source: string,
  target: string,
  options: AgentOptions,
): Promise<void> {
  const { pairs, staleMs } = await policiesOf(context, options, target);
  const found = pairs.filter((pair) => pair.target === target && (pair.source === source || pair.source === '*'));
  printResult(context, { source, target, pairs: found, stale_ms: staleMs }, () => {
    if (found.length > 0) context.terminal.out(pairsTable(found, context));
    else context.terminal.out(`no sidecar on this machine serves ${target}, or has recently called it for ${source}\n`);
    warnStale(context, staleMs);
  });
}

/** Returns the data directory of this machine's agent. Throws if there is no agent of this cluster. */
async function dataDirOf(
  { clusterId }: Context,
  { agentConfig = defaultConfigFile, env }: AgentOptions,
): Promise<string> {
  const { dataDir, cluster } = await readAgentSettings(agentConfig, env).catch((error: unknown) => {
    throw new PhotonError(
      'invalid_config',
      `could not query the sidecars of this machine: ${asPhotonError(error).message}`,
      {
        where: agentConfig,
        next: 'Run the command on a node, as root. If its agent has another configuration file, name it with --agent-config',
        cause: error,
      },
    );
  });
  if (cluster.cluster_id !== clusterId) {
    throw new PhotonError(
      'invalid_argument',
      `the agent on this machine belongs to cluster ${cluster.cluster_id}, not ${clusterId}`,
      {
        where: agentConfig,
        next: `Run the command on a node of ${clusterId}, or name the configuration file of its agent with --agent-config`,
      },
    );
  }
  return dataDir;
}

/** Asks this machine's sidecars for the policies of a service, and merges their answers. */
async function policiesOf(
  context: Context,
  options: AgentOptions,
  service: string,
): Promise<{ pairs: PairView[]; policies: object[]; staleMs: number }> {
  const views = await askSidecars<PoliciesView>(await dataDirOf(context, options), `/policies?service=${service}`);
  const policies = new Map(views.flatMap((view) => view.policies.map((policy) => [policy.policy_id, policy])));
  return {
    pairs: views.flatMap((view) => view.pairs),
    policies: [...policies.values()],
    staleMs: Math.max(...views.map((view) => view.stale_ms)),
  };
}

/** Renders a table of callers and targets, with their transports and the rules that decide. */
function pairsTable(pairs: readonly PairView[], { terminal }: Context): string {
  const rows = pairs.map(({ source, target, side, transports, rule, access, access_rule: accessRule }) => [
    source,
    target,
    `${side === 'inbound' ? 'accepts' : 'uses'} ${transports.join(', ')}`,
    rule,
    access
      ? { text: `${access} by ${accessRule}`, tone: access === 'allow' ? ('good' as const) : ('bad' as const) }
      : '',
  ]);
  return renderTable(['CALLER', 'TARGET', 'TRANSPORT', 'RULE', 'ACCESS'], rows, terminal.colour);
}

function warnStale({ terminal }: Context, staleMs: number): void {
  if (staleMs > 0)
    terminal.err(`warning: the store is unreachable; these policies are ${Math.round(staleMs / 1000)} s old\n`);
}

function stateOf({ failures, left_out_ms: excludedMs }: EndpointsView['ways'][number]): Cell {
  if (excludedMs > 0) return { text: `excluded for ${excludedMs} ms`, tone: 'bad' };
  return failures === 0 ? { text: 'good', tone: 'good' } : { text: `failed ${failures} times in a row`, tone: 'warn' };
}
