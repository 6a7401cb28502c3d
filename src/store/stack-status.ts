// Writes the status of a stack. The leading controller writes its progress, and every controller the time of a webhook.
import type { StackStatus } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { keyOf } from '#model/core/keys.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { ClusterStore, Guard } from '#platform/ports.ts';
import { updateRecord } from './update.ts';

/**
 * Changes the status, and returns it. An invalid one is replaced. May call `change` several times, and throws as
 * `updateRecord`.
 */
export async function changeStackStatus(
  { clusterId, store }: ClusterStore,
  stack: string,
  change: (status: StackStatus) => StackStatus,
  ...fence: Guard[]
): Promise<StackStatus> {
  let after: StackStatus = { stack };
  const decide: Parameters<typeof updateRecord>[2] = (kv) => {
    const before = parseRecord(clusterId, 'stack-status', kv) ?? { stack };
    after = change(before);
    return sameJson(before, after) ? { keep: true } : { put: encodeRecord(after) };
  };
  await updateRecord(store, keyOf(clusterId, 'stack-status', stack), decide, { fence });
  return after;
}
