// doctor: diagnoses certificates, store access and this machine, and suggests fixes.
// Guarantees: writes nothing in the store, and leaves nothing on this machine.
import { existsSync } from 'node:fs';
import { Argument, type Command } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import { defaultConfigFile, pathsOf } from '#model/nodes/node-files.ts';
import { readPassphrase } from '#pki/ca/passphrase.ts';
import { type Topic, topics } from '#plan/explain/doctor/doctor.ts';
import type { AgentFacts } from '#plan/explain/doctor/facts.ts';
import { type Finding, isKnown } from '#plan/core/finding.ts';
import { describeLostAddress } from '#plan/install/store-address.ts';
import { diskFiles } from '#platform/system/files.ts';
import { findCutOff, readWireguardState } from '#platform/system/wireguard.ts';
import { collect } from '#cli/core/command.ts';
import type { Environment } from '#cli/core/options.ts';
import type { Context } from '#cli/core/context.ts';
import { type AgentOptions, gatherAgent, readAgentSettings, storeOfAgent } from './agent.ts';
import { gatherAuthorities } from './ca-directory.ts';
import type { LocalFacts } from '#ops/explain/doctor/diagnose.ts';
import { known } from '#ops/store/known.ts';
import { servesOneUser } from './machine.ts';
import { fetchRoute } from './routes.ts';
import { runTrial } from './trial.ts';
import { printResult } from '#cli/output/result.ts';
import { paint, visible } from '#platform/terminal.ts';

/** The default CA directory of a controller. */
const usualCaDir = '/etc/photoncloud/ca';

interface DoctorOptions extends AgentOptions {
  caDir?: string | undefined;
  node?: string[] | undefined;
}

/** Adds `doctor`. */
export function addDoctorCommand(program: Command, env: Environment): void {
  program
    .command('doctor')
    .addArgument(
      new Argument(
        '[topics...]',
        'topics to check; by default cert, store and machine, and availability if the store has several members. ingress fetches each route, network tries each pair of nodes, os asks each node',
      ).choices(topics),
    )
    .option('--node <node>', 'check only this node in network and os; repeat it for more', collect)
    .option('--agent-config <file>', `configuration file of the agent on this machine; default ${defaultConfigFile}`)
    .option('--ca-dir <dir>', `CA directory of a controller on this machine; default ${usualCaDir}`)
    .run(
      (context, requested, options) => doctor(context, requested, { ...options, env }),
      (...[, options]) => storeOfAgent({ ...options, env }),
    );
}

/** Runs the checks of these topics, prints the findings, and returns the exit code. */
async function doctor(context: Context, requested: readonly Topic[], options: DoctorOptions): Promise<number> {
  const { terminal } = context;
  const findings = [...(await checkAddress()), ...(await checkMesh(options))];
  // Without the address or the mesh, most checks would only wait for the store, and blame it.
  if (findings.length > 0 && requested.length === 0)
    terminal.err('skipped the other checks; to run them, name their topics\n');
  else {
    const local = await localFacts(context, requested, options);
    if (requested.includes('ingress')) terminal.err('fetching each route through each ingress node\n');
    const input = { topics: requested, nodes: options.node };
    findings.push(...(await context.ops.diagnoseCluster(input, { ...(local && { local }), fetchRoute })));
  }
  printResult(context, findings, () => terminal.out(textOf(findings, terminal.colour)));
  return findings.some(({ result }) => result === 'fail') ? exitCodes.failed : exitCodes.done;
}

/** Returns a finding if this machine no longer has the address of its store. */
async function checkAddress(): Promise<Finding[]> {
  const { findLostAddress } = await import('#install/machine/store-address.ts');
  const lost = await findLostAddress().catch(() => undefined);
  return lost ? [{ check: 'address', result: 'fail', ...describeLostAddress(lost) }] : [];
}

/**
 * Returns a finding if the WireGuard mesh cuts this machine off. Returns none if this user can't read the agent's
 * files, which the check `agent` reports.
 */
async function checkMesh({ agentConfig = defaultConfigFile, env }: DoctorOptions): Promise<Finding[]> {
  const state = await known(async () =>
    readWireguardState(diskFiles, pathsOf((await readAgentSettings(agentConfig, env)).dataDir)),
  );
  const cut = isKnown(state) && (await findCutOff(state.value));
  return cut ? [{ check: 'wireguard', result: 'fail', ...cut }] : [];
}

/** Reads the facts of this machine; undefined through the API, as the facts about its keys stay here. */
async function localFacts(
  context: Context,
  requested: readonly Topic[],
  options: DoctorOptions,
): Promise<LocalFacts | undefined> {
  const { endpoints, terminal } = context;
  if (endpoints.length === 0) {
    if (existsSync(defaultConfigFile) || (options.agentConfig ?? options.caDir) !== undefined)
      terminal.err(
        `this machine is not checked through the API; to check it: ${commandLine('diagnoseHere', { context: 'direct' })}\n`,
      );
    return undefined;
  }
  const caDir = options.caDir ?? usualCaDir;
  const [agent, authorities] = await Promise.all([
    known(() => agentFacts(context, requested, options)),
    options.caDir !== undefined || existsSync(caDir)
      ? known(async () => gatherAuthorities(caDir, await readPassphrase(options.env)))
      : undefined,
  ]);
  return { agent, ...(authorities && { authorities }), isOwn: await servesOneUser(endpoints) };
}

/**
 * Gathers the facts about this machine's agent for `doctor`. Throws if there is none, or it belongs to another cluster.
 */
async function agentFacts(
  { clock, clusterId, terminal }: Context,
  requested: readonly Topic[],
  { agentConfig, env }: DoctorOptions,
): Promise<AgentFacts> {
  const file = agentConfig ?? defaultConfigFile;
  if (!existsSync(file)) {
    throw new PhotonError('not_found', `no agent is configured on this machine: ${file} does not exist`, {
      next: `run ${commandLine('diagnoseHere')} on the nodes too, or name the configuration file of the agent with --agent-config`,
    });
  }
  const settings = await readAgentSettings(file, env);
  const { cluster_id: itsCluster } = settings.cluster;
  if (itsCluster !== clusterId) {
    throw new PhotonError(
      'invalid_argument',
      `the agent on this machine belongs to cluster ${itsCluster}, not ${clusterId}`,
      {
        next: `run the command with --cluster ${itsCluster} and its --endpoints`,
      },
    );
  }
  const facts = await gatherAgent(settings, clock.now());
  // The trial with real containers needs the topic `machine` (a default), Docker, and the agent's nftables table.
  const isAsked = requested.length === 0 || requested.includes('machine');
  if (!isAsked || settings.socket === undefined || settings.filter?.table === undefined) return facts;
  const trial = await runTrial(file, () => terminal.err('trying the network with two containers\n'));
  return { ...facts, machine: { ...facts.machine, trial } };
}

const tones = { pass: 'good', warn: 'warn', fail: 'bad' } as const;

/** Renders findings as aligned lines, each with its advice. */
function textOf(findings: readonly Finding[], colour: boolean): string {
  const width = Math.max(...findings.map(({ check }) => check.length)) + 2;
  return findings
    .flatMap(({ check, result, message, advice }, at) => {
      const line = `${paint(result.toUpperCase(), tones[result], colour)}  ${check.padEnd(width)}${visible(message)}`;
      // Consecutive findings with the same advice print it once.
      const omitsAdvice = advice === undefined || findings[at + 1]?.advice === advice;
      return omitsAdvice ? [line] : [line, `${' '.repeat(width + 6)}do: ${visible(advice)}`];
    })
    .map((line) => `${line}\n`)
    .join('');
}
