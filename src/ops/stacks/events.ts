// The progress of operations on stacks.
import type { Finding } from '#compose/file/findings.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import type { ImageEvent } from '#ops/images/push.ts';
import type { PlannedChange } from '#ops/write/change.ts';
import type { Written } from '#ops/store/written.ts';

/** What became of a key of a compose file. */
export interface FindingEvent extends Finding {
  type: 'finding';
}

/** `planned` comes before the first write; `written` and `deleted` have the records of one step. */
export type StackEvent =
  | MessageEvent
  | FindingEvent
  | ImageEvent
  | { type: 'planned'; changes: PlannedChange[] }
  | { type: 'written' | 'deleted'; records: Written[] };
