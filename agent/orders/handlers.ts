// The table of tasks: the handler of each, on a real machine.
import type { AgentConfig } from '#agent/config.ts';
import type { Clock, VolumeDirectories } from '#platform/ports.ts';
import { backupHandlers } from './backups/index.ts';
import type { BackupParts } from './backups/session.ts';
import { Copies } from './copies.ts';
import type { OrderHandlers, OrderTools } from './handler.ts';
import { outdateHandler } from './outdate.ts';

/** What main.ts gives to handlers. */
export interface HandlerParts extends BackupParts {
  config: AgentConfig;
  clock: Clock;
  named: VolumeDirectories | undefined;
}

export function openHandlers(parts: HandlerParts, tools: OrderTools): OrderHandlers {
  const copies = new Copies({ ...parts, ...tools, ceiling: parts.config.policy.host_access });
  return {
    outdate: outdateHandler(copies, tools.marks),
    ...backupHandlers(parts, tools, copies),
  };
}
