// The table of tasks: the handler of each, on a real machine.
import type { AgentApi } from '#agent/api/server.ts';
import { type AgentConfig, pathsOf } from '#agent/config/config.ts';
import type { StateFiles } from '#platform/system/state-files.ts';
import type { Log, VolumeDirectories } from '#platform/ports.ts';
import type { FindCopy } from '#agent/core/interfaces.ts';
import { backupHandlers } from '#agent/backups/index.ts';
import { Scratch } from '#agent/backups/scratch.ts';
import type { BackupParts } from '#agent/backups/session.ts';
import { Copies } from '#agent/volumes/orders/copies.ts';
import type { OrderHandlers, OrderTools } from '#agent/volumes/orders/handler.ts';
import { outdateHandler } from '#agent/moves/outdate.ts';
import type { PeerOptions } from '#agent/moves/peer.ts';
import { Receiver } from '#agent/moves/receive.ts';
import { revertHandler } from '#agent/moves/revert.ts';
import { Rsync } from '#agent/moves/rsync.ts';
import { sendHandler } from '#agent/moves/send.ts';
import { cloneHandler } from '#agent/moves/clone.ts';
import { takeoverHandlers, type TakeoverParts } from '#agent/stacks/takeover.ts';
import type { BuildQueue } from '#agent/images/build-queue.ts';
import { Builds } from '#agent/images/builds.ts';
import { pullHandler } from '#agent/images/pulls.ts';
import type { PushedImages } from '#agent/images/pushed-images.ts';
import type { SavedImages } from '#agent/images/saved-images.ts';

/** What the handlers need from the rest of the agent. */
export interface HandlerParts extends BackupParts, PeerOptions, TakeoverParts {
  config: AgentConfig;
  log: Log;
  files: StateFiles;
  bootId: string;
  findCopy: FindCopy;
  api: AgentApi | undefined;
  named: VolumeDirectories | undefined;
  pushed: PushedImages | undefined;
  saved: SavedImages | undefined;
  queue: BuildQueue;
}

/** Creates the handlers of all kinds of orders. */
export function openHandlers(parts: HandlerParts, tools: OrderTools): OrderHandlers {
  const copies = new Copies({
    ...parts,
    ...tools,
    ceiling: parts.config.policy.host_access,
    isRoot: process.getuid?.() === 0,
  });
  const directory = pathsOf(parts.config.data_dir).orders;
  const moveParts = { ...parts, ...tools, copies, rsync: new Rsync(`${directory}/rsync`) };
  const receive = new Receiver({
    ...moveParts,
    scratch: new Scratch(copies, tools.marks, parts.named),
    servesApi: parts.api !== undefined,
  });
  parts.api?.useOrders(tools, receive);
  const { oneShots, pushed, saved } = parts;
  return {
    ...(oneShots && pushed && saved && { build: new Builds({ ...parts, ...tools, oneShots, pushed, saved }) }),
    pull: pullHandler(parts.clock, parts.config.policy, tools),
    send: sendHandler({ ...moveParts, directory: `${directory}/send` }),
    receive,
    outdate: outdateHandler(copies, tools.marks, parts.findCopy),
    revert: revertHandler(copies, tools.marks),
    clone: cloneHandler(copies, tools.marks),
    ...backupHandlers(parts, tools, copies),
    ...takeoverHandlers(parts),
  };
}
