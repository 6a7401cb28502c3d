// Makes a valid record count as invalid, because a daemon has frozen it (ADR 49). Pure.
import type { Service } from '#model/core/generated.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import type { Entry, InvalidRecord, ParsedEntry } from '#model/store/entry.ts';
import { byId } from './entries.ts';

const rule = 'frozen';

/** Returns the invalid record that replaces a frozen service. `why`: a predicate for its record. */
export function frozenService({ createRevision, key, modRevision, record }: Entry<Service>, why: string): ParsedEntry {
  const invalid: InvalidRecord = {
    key,
    kind: 'service',
    ids: { name: record.name },
    modRevision,
    createRevision,
    problems: [{ path: '$', found: 'a valid record', rule, message: why }],
    ...(record.stack !== undefined && { stack: record.stack }),
  };
  return { ok: false, invalid };
}

/** Returns the reason of a frozen record; undefined for one that is really invalid. */
export function frozenReason({ key, problems: [problem] }: InvalidRecord): Reason | undefined {
  if (problem?.rule !== rule) return undefined;
  return reasonOf('record_frozen', { key, problem: problem.message });
}

/** Replaces the services that the leading controller reports as frozen, so that they stop no other reader either. */
export function withFrozenServices(all: readonly ParsedEntry[]): ParsedEntry[] {
  const statuses = byId(all, 'service-status');
  return all.map((parsed) => {
    if (!parsed.ok || parsed.kind !== 'service') return parsed;
    const { key, modRevision, record } = parsed.entry;
    const status = statuses.get(record.name);
    if (status?.observed_mod_revision !== modRevision) return parsed;
    const frozen = status.conditions.find((condition) => condition.reason === 'record_frozen' && condition.key === key);
    const why = frozen?.details?.['problem'];
    return typeof why === 'string' ? frozenService(parsed.entry, why) : parsed;
  });
}
