// Keeps instances from starting without their secrets (ADR 18).
// Guarantees: a missing secret stops no instance, and changes no assignment.
import type { Service } from '#model/core/generated.ts';
import { type Explained, explainReason } from '#model/explain/reasons.ts';
import { secretKey } from '#model/secrets/secrets.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { invalidReason } from '#plan/core/cluster/status.ts';
import { secretsOf } from '#plan/secrets/consumers.ts';
import { secretMissing } from '#plan/secrets/versions.ts';

/** Returns why no instance with these secrets can start; undefined if all exist. */
export function secretWait(context: PlanContext, user: Pick<Service, 'run' | 'stack'>): Explained | undefined {
  const { invalid, secrets } = context.snapshot.tables;
  for (const used of secretsOf(user)) {
    const missing = secretMissing(
      used,
      secrets.get(secretKey(used))?.record.versions.map(({ version }) => version) ?? [],
    );
    if (!missing) continue;
    const broken = invalid.get(context.key('secret', used.scope, used.name));
    return explainReason(broken ? invalidReason(broken) : missing);
  }
  return undefined;
}
