// Makes a valid record count as invalid, because a daemon has frozen it (ADR 49). Pure.
import type { ServiceStatus } from '#model/core/generated.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import type { InvalidRecord, ParsedEntry, ValidEntry } from '#model/store/entry.ts';
import { byId, validRecordsOf } from './entries.ts';

const rule = 'frozen';

/**
 * Turns a valid record into an invalid one, because a daemon has frozen it, which means that it does not act on it.
 * `why` becomes the message of its only problem: a phrase that has the record as its subject.
 */
export function frozenRecord({ entry, ids, kind }: ValidEntry, why: string, stack: string | undefined): ParsedEntry {
  const { createRevision, key, modRevision, record } = entry;
  const invalid: InvalidRecord = {
    key,
    kind,
    ids,
    modRevision,
    createRevision,
    problems: [{ path: '$', found: 'a valid record', rule, message: why }],
    ...(stack !== undefined && { stack }),
  };
  // The planner protects the volumes that the text of an invalid record names.
  if (kind !== 'service') invalid.text = JSON.stringify(record);
  return { ok: false, invalid };
}

/** Returns the reason of a frozen record; undefined for one that is really invalid. */
export function frozenReason({ key, problems: [problem] }: InvalidRecord): Reason | undefined {
  if (problem?.rule !== rule) return undefined;
  return reasonOf('record_frozen', { key, problem: problem.message });
}

/**
 * Turns the records that the leading controller has frozen (it does not act on them) into invalid ones, so that other
 * readers skip them too. The controller reports a frozen service in that service's status, and any other record in its
 * own controller record. A report applies only to the mod_revision that it names.
 */
export function withFrozenRecords(all: readonly ParsedEntry[]): ParsedEntry[] {
  const statuses = byId(all, 'service-status');
  const reported = validRecordsOf(all, 'controller').flatMap(({ frozen = [] }) => frozen);
  const byKey = new Map(reported.map((frozen) => [frozen.key, frozen]));
  return all.map((parsed) => {
    if (!parsed.ok) return parsed;
    if (parsed.kind === 'service') return invalidateIfFrozen(parsed, statuses.get(parsed.entry.record.name));
    const frozen = byKey.get(parsed.entry.key);
    if (frozen?.mod_revision !== parsed.entry.modRevision) return parsed;
    return frozenRecord(parsed, frozen.problem, frozen.stack);
  });
}

/** Returns the service as an invalid record if its status reports this very revision as frozen; else unchanged. */
function invalidateIfFrozen(service: ValidEntry<'service'>, status: ServiceStatus | undefined): ParsedEntry {
  const { key, modRevision, record } = service.entry;
  if (status?.observed_mod_revision !== modRevision) return service;
  const frozen = status.conditions.find((condition) => condition.reason === 'record_frozen' && condition.key === key);
  const why = frozen?.details?.['problem'];
  return typeof why === 'string' ? frozenRecord(service, why, record.stack) : service;
}
