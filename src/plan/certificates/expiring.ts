// Selects what expires soon, of the things that only an operator can replace. Pure.
// Guarantees: leaves out what has a successor, and what was meant to last only a short time.
import type { ClientCertificate, Controller, Credential } from '#model/core/generated.ts';
import { dayMs, parseTimestamp, timestamp } from '#model/core/time.ts';
import { operatorLifetimeMs } from './lifetime.ts';

export type Expiring = NonNullable<Controller['expiring']>[number];

/** An expiry is a problem from this long before. */
export const warnBeforeMs = 30 * dayMs;
/** Limit of a controller's record. */
const maxListed = 32;

/** What a controller has found. Times are ms since 1970. */
export interface ExpiryFacts {
  /** The end of the certificate that each member of the store presents, by its endpoint. */
  members: ReadonlyMap<string, number>;
  /** Without those that a running command has listed under a lease. */
  operators: readonly ClientCertificate[];
  tokens: readonly Credential[];
  /** The end of the root that the CA for routes had before its renewal. */
  previousRouteRootEndMs: number | undefined;
}

interface Candidate extends Pick<Expiring, 'name' | 'type'> {
  /** A later candidate with the same holder replaces this one. */
  holder: string;
  startMs: number;
  endMs: number;
}

/** Returns what expires within 30 days, the earliest first. */
export function findExpiring(facts: ExpiryFacts, nowMs: number): Expiring[] {
  const latestByHolder = new Map<string, Candidate>();
  for (const candidate of candidatesOf(facts).sort((a, b) => a.endMs - b.endMs))
    latestByHolder.set(`${candidate.type} ${candidate.holder}`, candidate);

  return [...latestByHolder.values()]
    .filter((candidate) => expiresSoon(candidate, nowMs))
    .sort((a, b) => a.endMs - b.endMs)
    .slice(0, maxListed)
    .map(({ endMs, name, type }) => ({ type, name, expires_at: timestamp(endMs) }));
}

function expiresSoon({ startMs, endMs }: Candidate, nowMs: number): boolean {
  const lifetimeMs = endMs - startMs;
  if (lifetimeMs <= warnBeforeMs || endMs <= nowMs) return false;
  // A token for 40 days must not be a problem for most of its life.
  return endMs - nowMs <= Math.min(warnBeforeMs, lifetimeMs / 3);
}

function candidatesOf({ members, operators, previousRouteRootEndMs, tokens }: ExpiryFacts): Candidate[] {
  const candidates: Candidate[] = [];
  for (const [endpoint, endMs] of members)
    candidates.push({ type: 'store', name: endpoint, holder: endpoint, startMs: 0, endMs });

  for (const { expires_at: end, issued_at: start = '', user } of operators) {
    const endMs = parseTimestamp(end) ?? 0;
    // Release 2.0.0 recorded no start.
    const startMs = parseTimestamp(start) ?? endMs - operatorLifetimeMs;
    candidates.push({ type: 'operator', name: user, holder: user, startMs, endMs });
  }

  for (const { created_at: start, expires_at: end = '', id, name = id, user } of tokens) {
    const startMs = parseTimestamp(start) ?? 0;
    const endMs = parseTimestamp(end) ?? Number.POSITIVE_INFINITY;
    candidates.push({ type: 'token', name, holder: `${user} ${name}`, startMs, endMs });
  }

  if (previousRouteRootEndMs !== undefined)
    candidates.push({ type: 'route_root', name: 'routes', holder: '', startMs: 0, endMs: previousRouteRootEndMs });
  return candidates;
}
