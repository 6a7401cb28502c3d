// The table of tasks: the handler of each, on a real machine.
import type { AgentApi } from '#agent/api/server.ts';
import { type AgentConfig, pathsOf } from '#agent/config.ts';
import type { StateFiles } from '#platform/system/state-files.ts';
import type { Log, VolumeDirectories } from '#platform/ports.ts';
import type { FindCopy } from '#agent/state/copy-ids.ts';
import { backupHandlers } from './backups/index.ts';
import { Scratch } from './backups/scratch.ts';
import type { BackupParts } from './backups/session.ts';
import { Copies } from './copies.ts';
import type { OrderHandlers, OrderTools } from './handler.ts';
import { outdateHandler } from './outdate.ts';
import type { PeerOptions } from './peer.ts';
import { Receiver } from './receive.ts';
import { revertHandler } from './revert.ts';
import { Rsync } from './rsync.ts';
import { sendHandler } from './send.ts';
import { cloneHandler } from './clone.ts';

/** What main.ts gives to handlers. */
export interface HandlerParts extends BackupParts, PeerOptions {
  config: AgentConfig;
  log: Log;
  files: StateFiles;
  bootId: string;
  findCopy: FindCopy;
  api: AgentApi | undefined;
  named: VolumeDirectories | undefined;
}

export function openHandlers(parts: HandlerParts, tools: OrderTools): OrderHandlers {
  const copies = new Copies({ ...parts, ...tools, ceiling: parts.config.policy.host_access });
  const directory = pathsOf(parts.config.data_dir).orders;
  const moving = { ...parts, ...tools, copies, rsync: new Rsync(`${directory}/rsync`) };
  const receive = new Receiver({ ...moving, scratch: new Scratch(copies, tools.marks, parts.named), servesApi: parts.api !== undefined });
  parts.api?.useOrders(tools, receive);
  return {
    send: sendHandler({ ...moving, directory: `${directory}/send` }),
    receive,
    outdate: outdateHandler(copies, tools.marks, parts.findCopy),
    revert: revertHandler(copies, tools.marks),
    clone: cloneHandler(copies, tools.marks),
    ...backupHandlers(parts, tools, copies),
  };
}
