// Terminals beside the instances of all drivers.
import type { Driver } from '#agent/core/driver.ts';
import type { LocalPolicy } from '#agent/core/policy.ts';
import { reportDebug, type SignerOptions } from '#api/signer-client.ts';
import type { Log, MayUseImage } from '#platform/ports.ts';
import { DebugSessions } from './sessions.ts';

/** What terminals need from the agent. */
export interface DebugParts {
  /** Controllers, which write the audit log. */
  asking: SignerOptions;
  drivers: readonly Driver[];
  log: Log;
  policy: LocalPolicy;
}

/** Opens the debug sessions of all drivers, and removes what an earlier agent has left. */
export function openDebug({ asking, drivers, log, policy }: DebugParts, mayUse: MayUseImage): DebugSessions {
  const finders = drivers.map((driver) => driver.openDebug(policy, mayUse));
  return new DebugSessions({
    log,
    policy: policy.rules,
    find: async (service, instanceId) => {
      for (const find of finders) {
        const target = await find(service, instanceId);
        if (target) return target;
      }
      return undefined;
    },
    report: (report) => reportDebug(asking, report),
  });
}
