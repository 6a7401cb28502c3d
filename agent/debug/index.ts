// Terminals beside all instances of this node: beside containers, and beside processes.
import type { AgentConfig } from '#agent/config.ts';
import type { LocalPolicy } from '#agent/policy.ts';
import type { LocalStarter } from '#agent/processes/supervisor.ts';
import { reportDebug, type SignerOptions } from '#api/signer-client.ts';
import type { Engine, Log } from '#platform/ports.ts';
import { DebugContainers } from '#agent/drivers/docker/debug.ts';
import { findProcess } from '#agent/drivers/process/debug.ts';
import { DebugSessions } from './sessions.ts';

export interface DebugParts {
  /** Controllers, which write the audit. */
  asking: SignerOptions;
  engine: Engine | undefined;
  log: Log;
  policy: LocalPolicy;
  starter: LocalStarter;
}

/** Also removes what an earlier agent has left. */
export function openDebug({ docker }: AgentConfig, { asking, engine, log, policy, starter }: DebugParts): DebugSessions {
  const { clock, clusterId, nodeId } = asking;
  const place = { clusterId, nodeId, image: docker.debug_image, ...(docker.socket !== undefined && { socketPath: docker.socket }) };
  const containers = engine && new DebugContainers({ ...place, clock, engine, log, policy });
  void containers?.clean();
  return new DebugSessions({
    log,
    policy: policy.rules,
    find: async (service, instanceId) => (await findProcess(starter, service, instanceId)) ?? containers?.find(service, instanceId),
    report: (report) => reportDebug(asking, report),
  });
}
