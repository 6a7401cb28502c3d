// Decides who may give a container a name of its own. The scripts of a machine trust such a name, so only operators
// give it. Pure.
import type { Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';

/** Checks whether a change gives a service a container name, or brings its name to other machines. */
export function claimsContainerName(before: Service | undefined, after: Service): boolean {
  const claimOf = ({ mode = 'replicated', placement = {}, run }: Service) => [run?.container_name, mode, placement];
  return after.run?.container_name !== undefined && !(before && sameJson(claimOf(before), claimOf(after)));
}
