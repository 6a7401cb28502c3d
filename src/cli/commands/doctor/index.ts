// doctor: diagnoses certificates, store access and this machine, and suggests fixes.
// Guarantees: writes nothing, neither on this machine nor in the store.
import { existsSync } from 'node:fs';
import type { ClusterSection } from '#platform/config.ts';
import { exitCodes, PhotonError } from '#model/errors.ts';
import { defaultConfigFile } from '#model/node-files.ts';
import { readPassphrase } from '#pki/ca/passphrase.ts';
import { diagnose, type Topic, topics } from '#plan/doctor/doctor.ts';
import type { AgentFacts } from '#plan/doctor/facts.ts';
import { type Finding, isKnown } from '#plan/doctor/finding.ts';
import type { Context } from '#cli/context.ts';
import { gatherAgent, readAgentSettings, storeOf } from './agent.ts';
import { gatherAuthorities } from './ca-directory.ts';
import { known } from './collect.ts';
import { gatherStore } from './store.ts';
import { renderData } from '#cli/output/result.ts';
import { paint, visible } from '#cli/output/table.ts';

/** The default CA directory of a controller. */
export const usualCaDir = '/etc/photoncloud/ca';

export interface DoctorOptions {
  /** The configuration file of this machine's agent. */
  agentConfig?: string | undefined;
  caDir?: string | undefined;
  env: Readonly<Record<string, string | undefined>>;
}

/**
 * The store of this machine's agent, for commands that name no store. Throws `invalid_config` if `agentConfig` is not a valid
 * configuration.
 */
export async function storeOfAgent({ agentConfig, env }: DoctorOptions, nowMs: number): Promise<ClusterSection | undefined> {
  if (agentConfig !== undefined) return storeOf(await readAgentSettings(agentConfig, env), nowMs);
  // The default file may be missing, or this user can't read it.
  const settings = await known(() => readAgentSettings(defaultConfigFile, env));
  return isKnown(settings) ? storeOf(settings.value, nowMs) : undefined;
}

export async function doctor(context: Context, asked: readonly string[], options: DoctorOptions): Promise<number> {
  const { clock, output, terminal } = context;
  const caDir = options.caDir ?? usualCaDir;
  const [agent, authorities] = await Promise.all([
    known(() => agentFacts(context, options)),
    options.caDir !== undefined || existsSync(caDir)
      ? known(async () => gatherAuthorities(caDir, await readPassphrase(options.env)))
      : undefined,
  ]);
  const store = await gatherStore(context, isKnown(agent) ? agent.value.nodeId : undefined);
  const facts = { nowMs: clock.now(), agent, store, ...(authorities && { authorities }) };
  const findings = diagnose(facts, asked.length === 0 ? topics : (asked as Topic[]));
  terminal.out(output === 'json' || output === 'yaml' ? renderData(output, findings) : textOf(findings, terminal.colour));
  return findings.some(({ result }) => result === 'fail') ? exitCodes.failed : exitCodes.done;
}

async function agentFacts({ clock, clusterId }: Context, { agentConfig, env }: DoctorOptions): Promise<AgentFacts> {
  const file = agentConfig ?? defaultConfigFile;
  if (!existsSync(file)) {
    throw new PhotonError('not_found', `no agent is configured on this machine: ${file} does not exist`, {
      next: 'run photoncloud-ctl doctor on the nodes too, or name the configuration file of the agent with --agent-config',
    });
  }
  const settings = await readAgentSettings(file, env);
  const { cluster_id: itsCluster } = settings.cluster;
  if (itsCluster !== clusterId) {
    throw new PhotonError('invalid_argument', `the agent on this machine belongs to cluster ${itsCluster}, not ${clusterId}`, {
      next: `run the command with --cluster ${itsCluster} and its --endpoints`,
    });
  }
  return gatherAgent(settings, clock.now());
}

const tones = { pass: 'good', warn: 'warn', fail: 'bad' } as const;

function textOf(findings: readonly Finding[], colour: boolean): string {
  const width = Math.max(...findings.map(({ check }) => check.length)) + 2;
  return findings
    .flatMap(({ check, result, message, advice }, at) => {
      const line = `${paint(result.toUpperCase(), tones[result], colour)}  ${check.padEnd(width)}${visible(message)}`;
      // Consecutive findings with the same advice print it once.
      const again = advice === undefined || findings[at + 1]?.advice === advice;
      return again ? [line] : [line, `${' '.repeat(width + 6)}do: ${visible(advice)}`];
    })
    .map((line) => `${line}\n`)
    .join('');
}
