// Joins a stored assignment with its run spec. The store has `run` once for each node; in memory, each assignment has
// it, as one object.
// Guarantees: an assignment whose run spec is missing or invalid is invalid too, never one without `run`. The same two
// entries give the same result.
import type { Entry, ParsedEntry } from '#model/store/entry.ts';
import type { Assignment } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';

/** Returns the key of the run spec that a record names; undefined unless it is a valid assignment with `spec_id`. */
export function specKeyOf(clusterId: string, parsed: ParsedEntry | undefined): string | undefined {
  if (!parsed?.ok || parsed.kind !== 'assignment') return undefined;
  const { node_id: node, service, spec_id: id } = parsed.entry.record;
  return id === undefined ? undefined : keyOf(clusterId, 'run-spec', node, service, id);
}

const joined = new WeakMap<Entry<Assignment>, ParsedEntry>();

/**
 * Fills in an assignment's `run` from the run spec that it names, which `find` looks up by key. If that is missing or
 * invalid, the assignment is returned as invalid. Other records stay as they are.
 */
export function withRunSpec(
  clusterId: string,
  parsed: ParsedEntry,
  find: (key: string) => ParsedEntry | undefined,
): ParsedEntry {
  const specKey = specKeyOf(clusterId, parsed);
  if (specKey === undefined || !parsed.ok || parsed.kind !== 'assignment') return parsed;
  const { entry, ids, kind } = parsed;
  const spec = find(specKey);
  if (!spec?.ok || spec.kind !== 'run-spec') {
    const { createRevision, key, modRevision, record } = entry;
    const message = `names the run spec ${specKey}, which is ${spec ? 'invalid' : 'missing'}; delete the assignment, and the controller writes both again`;
    const problems = [{ path: '$.spec_id', found: record.spec_id ?? '', rule: 'run_spec', message }];
    return { ok: false, invalid: { key, kind, ids, modRevision, createRevision, problems } };
  }
  // The id decides the content, so an earlier result stays right.
  const result = joined.get(entry) ?? {
    ...parsed,
    entry: { ...entry, record: { ...entry.record, run: spec.entry.record.run } },
  };
  joined.set(entry, result);
  return result;
}

/** Fills in the `run` of each assignment in a list from the run specs in the same list. */
export function withRunSpecs(clusterId: string, all: readonly ParsedEntry[]): ParsedEntry[] {
  const byKey = new Map(all.map((entry) => [entry.ok ? entry.entry.key : entry.invalid.key, entry]));
  return all.map((entry) => withRunSpec(clusterId, entry, (key) => byKey.get(key)));
}
