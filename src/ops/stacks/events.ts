// The progress of operations on stacks.
import type { Finding } from '#compose/file/findings.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import type { ImageEvent } from '#ops/images/push.ts';
import type { PlannedChange } from '#ops/write/change.ts';
import type { Preview } from '#ops/write/preview.ts';
import type { Written } from '#ops/store/written.ts';

/** What became of a key of a compose file. */
export interface FindingEvent extends Finding {
  type: 'finding';
}

/** What a change would do. */
export type StackPreview = Preview & { warnings: string[] };

/** An operation with `dryRun` writes nothing. It yields the preview, and returns no records. */
export interface DryRun {
  dryRun?: boolean;
  /**
   * The preview has the values of changed environment variables that the user may read, except for passwords. That is
   * audited.
   */
  showValues?: boolean;
}

/** The progress of an operation with `dryRun`. */
export type ChangeEvent = StackEvent | { type: 'preview'; preview: StackPreview };

/** `planned` comes before the first write; `written` and `deleted` have the records that the operation has changed. */
export type StackEvent =
  | MessageEvent
  | FindingEvent
  | ImageEvent
  | { type: 'planned'; changes: PlannedChange[] }
  | { type: 'written' | 'deleted'; records: Written[] };
