// Checks the audit log, by the result of `audit verify`.
import { count } from '#model/core/count.ts';
import { reasonOf } from '#model/explain/reasons.ts';
import { type Finding, isKnown, type Known } from '#plan/core/finding.ts';
import type { AuditFacts } from './facts.ts';
import { checkFindings, fail, notChecked, troubleOf } from './finding.ts';

/** Fails if records were changed or removed. A chain that has only begun again, as after a restore, is a warning. */
export function checkAudit(audit: Known<AuditFacts>): Finding[] {
  if (!isKnown(audit)) return checkFindings('audit', [notChecked(audit)], 0, '');

  const { findings, records } = audit.value;
  const faults = [...new Set(findings.map(({ fault }) => fault))];
  if (faults.length === 0)
    return checkFindings('audit', [], records, `the audit log is complete and unchanged: ${count(records, 'record')}`);

  const reason = reasonOf('audit_faults', { faults });
  return [{ check: 'audit', ...(faults.every((fault) => fault === 'restarted') ? troubleOf(reason) : fail(reason)) }];
}
