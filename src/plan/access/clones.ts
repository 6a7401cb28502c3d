// Decides which user may make a stack a clone. Pure.
// Guarantees: a clone gets only the data of a stack whose deployer has created it. No stack with services or data
// becomes a clone, because a clone is deleted with its data, and no user frees a clone from its confinement.
import type { GitSource, Stack } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { stackInName } from './claims.ts';
import type { Owners } from './owners.ts';
import { hasRole, type Principal } from './principal.ts';

/** Returns why a user must not write this `clone` of a stack's record, or undefined. */
export function cloneRefusal(
  principal: Principal,
  { clone, stack }: Stack,
  { before, owners }: { before: Stack | undefined; owners: Owners },
): string | undefined {
  if (sameJson(clone, before?.clone)) return undefined;
  if (before || !clone) return 'only the controller changes the field clone of a stack that exists';

  const [dataStack = clone.of] = clone.backup?.split('/') ?? [];
  const foreign = [clone.of, dataStack].find((original) => !hasRole(principal, 'deployer', original));
  if (foreign !== undefined) return `a clone of ${foreign} needs the role deployer for that stack`;
  if (clone.by_operator && !hasRole(principal, 'operator')) return 'only an operator sets clone.by_operator';
  if (clone.trusted_databases && !hasRole(principal, 'operator')) return 'only an operator trusts a database';
  if (clone.trusted_databases && clone.is_disposable) return 'a disposable clone trusts no database';
  return isNameInUse(stack, owners) ? 'services or data have the name of this clone' : undefined;
}

/**
 * Returns why a role for stacks must not make this change of a stack's repository, or undefined. Previews are further
 * stacks, and may give the code of that repository the data of any other.
 */
export function previewsRefusal(after: GitSource | undefined, before: GitSource | undefined): string | undefined {
  if (!after?.previews || (sameJson(after.previews, before?.previews) && after.url === before?.url)) return undefined;
  return 'previews, and another repository for them, need the role deployer for the cluster';
}

/** Checks whether a stack has services, or whether a volume that is named after it has data or a consumer. */
export function isNameInUse(stack: string, owners: Owners): boolean {
  const slots = [...owners.volumes.values()];
  const mounted = [...owners.services.values()].flatMap(({ run }) => run?.volumes?.map(({ source }) => source) ?? []);
  return (
    owners.servicesOf([stack]).length > 0 ||
    slots.some(({ service }) => owners.stackOf(service, [stack]) === stack) ||
    [...mounted, ...slots.flatMap(({ sources }) => sources)].some((source) => stackInName(source) === stack)
  );
}
