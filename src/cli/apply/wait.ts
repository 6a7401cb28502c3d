// For commands that do not call an operation yet.
import type { Context } from '#cli/context.ts';
import { printStoreEvent, showWait } from '#cli/output/wait.ts';
import type { Target } from '#ops/wait/rollout-progress.ts';
import * as rows from '#ops/wait/rows.ts';
import * as services from '#ops/wait/services.ts';
import type { Mirror } from '#store/mirror.ts';

export function reportStaleStore(context: Context, mirror: Mirror): { cancel(): void } {
  let wasStale = false;
  let timer = context.clock.after(1000, function look() {
    const stale = mirror.state() === 'stale';
    if (stale !== wasStale) printStoreEvent(context, { type: 'store', reachable: !stale });
    wasStale = stale;
    timer = context.clock.after(1000, look);
  });
  return { cancel: () => timer.cancel() };
}

export function waitServices(context: Context, targets: readonly Target[], timeoutMs: number): Promise<number> {
  return showWait(context, services.waitServices(context, { targets, timeoutMs }), timeoutMs);
}

export function waitGone(context: Context, names: readonly string[], timeoutMs: number): Promise<number> {
  return showWait(context, services.waitGone(context, { services: names, timeoutMs }), timeoutMs);
}

export function waitRows(context: Context, some: rows.Row[], watched: string[], timeoutMs: number): Promise<number> {
  return showWait(context, rows.waitRows(context, { rows: some, watched }, timeoutMs), timeoutMs);
}
