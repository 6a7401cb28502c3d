// Changes the labels of a node, by which services choose their machines.
import { PhotonError } from '#model/core/errors.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type Changed, changeRecord } from '#ops/store/change.ts';
import { idOf } from '#ops/store/kinds.ts';

/** The input of `labelNode`. */
export interface LabelInput {
  node: string;
  set: Record<string, string>;
  remove: readonly string[];
}

/**
 * Sets or removes labels of a node. Keeps all other labels. Throws `invalid_argument`, `not_found` and
 * `invalid_record`.
 * @role operator, changes
 */
export async function labelNode(context: OpContext, { node, remove, set }: LabelInput): Promise<Changed> {
  const both = remove.find((name) => Object.hasOwn(set, name));
  if (both !== undefined) throw new PhotonError('invalid_argument', `the label ${both} is both set and removed`);
  return changeRecord(context, 'node', [idOf('node', node)], ({ labels: before, ...record }) => {
    const labels = Object.entries({ ...before, ...set }).filter(([name]) => !remove.includes(name));
    return { ...record, ...(labels.length > 0 && { labels: Object.fromEntries(labels) }) };
  });
}
