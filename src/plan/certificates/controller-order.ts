// Decides which controllers a node asks for certificates, and in which order. Pure.
import type { Controller } from '#model/core/generated.ts';

/** The URLs of controllers that an agent knows, by their source. */
export interface KnownApis {
  /** From the agent's configuration. */
  configured: readonly string[];
  /** From the last report of the store or a controller. */
  living: readonly string[];
  /** The controller that answered last. */
  answered: string | undefined;
}

/**
 * Returns the URLs of the controllers in the order in which to try them, each once and without a trailing slash. The
 * one that responded last (`answered`) comes first if it is still listed, as an unreachable one can cost a timeout.
 * Then come the configured ones, then those that the cluster has reported (`living`).
 */
export function controllersToAsk({ configured, living, answered }: KnownApis): string[] {
  const known = new Set([...configured, ...living].map((api) => api.replace(/\/$/, '')));
  return answered !== undefined && known.has(answered) ? [...new Set([answered, ...known])] : [...known];
}

/** Returns the API addresses of the controllers that sign certificates. */
export function signingApis(controllers: Iterable<Controller>): string[] {
  return [...controllers].filter(({ ca_ids }) => ca_ids.length > 0).flatMap(({ api }) => api);
}
