// Decides which endpoints of the store an agent or a user uses after the store's members have changed. Pure.
import type { Controller } from '#model/core/generated.ts';

const hostOf = (url: string): string | undefined => URL.parse(url)?.hostname;

/**
 * Returns the store endpoints that the running controllers report, with those on their own machines first: the others
 * may be lost. Returns undefined if none of them is in `current`, as this client then reaches the store another way.
 */
export function reportedEndpoints(
  current: readonly string[],
  controllers: readonly Pick<Controller, 'api' | 'endpoints'>[],
): string[] | undefined {
  const reported = [...new Set(controllers.flatMap(({ endpoints }) => endpoints))];
  if (!reported.some((endpoint) => current.includes(endpoint))) return undefined;
  const running = new Set(controllers.flatMap(({ api }) => api.map(hostOf)));
  const rank = (endpoint: string): number =>
    (running.has(hostOf(endpoint)) ? 0 : 2) + (endpoint === current[0] ? 0 : 1);
  return reported.sort((a, b) => rank(a) - rank(b));
}
