// The writer for operations that change one record with `updateRecord`.
import { parseEntry } from '#model/validation/parse-entry.ts';
import { commitChange } from '#ops/store/audited-commit.ts';
import type { OpContext } from '#ops/core/context.ts';
import type { UpdateOptions } from '#store/update.ts';
import { commitGranted, confirmedGrants, type GrantChange, type GrantOptions } from './grants.ts';

/**
 * Returns a write function for `updateRecord` that commits the record together with the grant that it needs. That
 * function throws as `confirmedGrants`, and calls `onAttempt` before each commit of a valid record.
 */
export function writeWithGrant(
  context: OpContext,
  options: GrantOptions,
  onAttempt?: (grant: GrantChange | undefined) => void,
): NonNullable<UpdateOptions['write']> {
  return async (write, text) => {
    const { key } = write;
    const parse = (value = '') =>
      parseEntry(context.clusterId, { key, value, createRevision: 0, modRevision: 0, lease: '0' });
    const before = parse(text);
    const after = parse(write.value);
    if (!after?.ok) return commitChange(context, write, text);
    const subject = {
      kind: after.kind,
      key,
      record: after.entry.record,
      before: before?.ok ? before.entry.record : undefined,
    };
    const [grant] = await confirmedGrants(context, [subject], options);
    onAttempt?.(grant);
    return commitGranted(context, write, text, grant);
  };
}
