// The changes of a stack as its user sees them: in the terms of the compose file.
import type { Service } from '#model/core/generated.ts';
import { childPath } from '#model/core/problem.ts';
import { shortNameOf } from '#model/databases/requests.ts';
import { isPasswordName, withoutCredentials } from '#model/secrets/passwords.ts';
import { type Change, isService, type PlannedChange, plannedOf } from '#ops/write/change.ts';
import { type ComposeDifference, composeDifferences, withComposeKey } from '#plan/stacks/compose-differences.ts';

/** Returns the plain data of a stack's changes. `names`: of the services in the compose files, by their records. */
export function plannedInStack(changes: readonly Change[], names?: ReadonlyMap<string, string>): PlannedChange[] {
  return changes.map((change) => {
    const planned = plannedOf(change);
    if (!isService(change) || planned.is_internal) return planned;

    const service = change.record as Service;
    const before = change.isValid ? (change.base as Service | undefined) : undefined;
    // An unchanged record can differ in a field that has its default.
    const found = change.verdict === 'unchanged' ? [] : composeDifferences(before, service);
    const compose = {
      service: names?.get(service.name) ?? shortNameOf(service),
      differences: found.map((difference) => withValue(difference, change)),
    };
    return { ...planned, compose, ...(planned.notes && { notes: planned.notes.map(withComposeKey) }) };
  });
}

/** Adds the values of an environment variable, if `withValues` has read them. */
function withValue(difference: ComposeDifference, { differences }: Change): ComposeDifference {
  const { key, words } = difference;
  const [, name] = /^environment\.(.+)/s.exec(key) ?? [];
  if (name === undefined || isPasswordName(name)) return difference;
  const { after, before } = differences.find(({ path }) => path === childPath('$.run.env', name)) ?? {};
  if (before === undefined && after === undefined) return difference;

  const textOf = (value: unknown): string => withoutCredentials(String(value)) || '""';
  return {
    key,
    ...(before !== undefined && { before: textOf(before) }),
    ...(after !== undefined && { after: textOf(after) }),
    ...((words === 'added' || words === 'removed') && { words }),
  };
}
