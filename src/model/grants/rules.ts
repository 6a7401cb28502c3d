// Rules for grants.
import { commandLine } from '#model/core/advice.ts';
import type { Grant } from '#model/core/generated.ts';
import type { Refuse } from '#model/core/problem.ts';

/** Refuses a grant with both `spec_sha256` and `later_revisions`, or with neither unless it is only for loopback. */
export function checkGrant(
  { access, later_revisions: isLasting = false, spec_sha256: spec }: Grant,
  refuse: Refuse,
): void {
  if (isLasting && spec !== undefined)
    refuse('$.spec_sha256', spec, 'grant', 'has no effect with later_revisions; leave one of them out');
  // A grant only for loopback may be for an instance that was registered by hand, which has no `run` to digest.
  if (!isLasting && spec === undefined && access.some((access) => !access.startsWith('loopback:')))
    refuse(
      '$.spec_sha256',
      undefined,
      'required',
      `is missing: copy it from ${commandLine('explainSubject', { subject: 'SERVICE' })}, or set later_revisions`,
    );
}
