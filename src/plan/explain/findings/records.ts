// Findings of single records: invalid ones, unknown fields, and keys that belong to no record.
import { editCommand } from '#model/core/commands.ts';
import type { Condition } from '#model/core/generated.ts';
import type { Kind } from '#model/core/kinds.ts';
import { describeProblem } from '#model/core/problem.ts';
import { explain, explainReason } from '#model/explain/reasons.ts';
import type { InvalidRecord, ValidEntry } from '#model/store/entry.ts';
import type { ExplainedReason } from '#plan/core/explained-reason.ts';
import { frozenReason } from '#plan/core/frozen.ts';
import { type IndexedFacts, recordsOf } from './facts.ts';
import { type ClusterFinding, findingOf } from './finding.ts';

export function recordFindings(facts: IndexedFacts): ClusterFinding[] {
  const { all, strays, tables } = facts;
  const since = noticedTimes(facts);
  const perRecord = all.flatMap((parsed) => {
    // Only the tables know that an expression of a service is invalid.
    const invalid = parsed.ok ? tables.invalid.get(parsed.entry.key) : parsed.invalid;
    if (invalid) return invalidFindings(invalid, since.get(`invalid_record ${invalid.key}`));
    return parsed.ok ? unknownFieldFindings(parsed, since.get(`unknown_field ${parsed.entry.key}`)) : [];
  });
  return [...strays.map((key) => findingOf(key, explain('unknown_key'))), ...perRecord];
}

/** Checks whether a condition only repeats the finding of a record. The reader may not see that record. */
export function repeatsRecord({ tables }: IndexedFacts, { key, type }: Condition): boolean {
  return key !== undefined && (type === 'unknown_field' || tables.invalid.has(key));
}

/** Returns when a controller noticed the faults of records, by `TYPE KEY`. A condition has that time more exactly. */
function noticedTimes({ events, tables }: IndexedFacts): Map<string, string> {
  const times = new Map<string, string>();
  for (const { record } of events)
    if (record.reason === 'invalid_record')
      times.set(`invalid_record ${String(record.details?.['key'])}`, record.last_at);
  for (const { conditions = [] } of [...recordsOf(tables.nodes), ...recordsOf(tables.statuses)])
    for (const { key, since, type } of conditions) if (key !== undefined) times.set(`${type} ${key}`, since);
  return times;
}

function invalidFindings(invalid: InvalidRecord, since: string | undefined): ClusterFinding[] {
  const { ids, key, kind, problems, stack } = invalid;
  const frozen = frozenReason(invalid);
  const reasons: ExplainedReason[] = frozen
    ? [explainReason(frozen)]
    : problems.map((problem) => ({ reason: 'invalid_record', message: describeProblem(problem) }));
  return reasons.map((reason) => ({ ...findingOfRecord(kind, ids, reason), key, stack, since }));
}

function unknownFieldFindings({ entry, ids, kind }: ValidEntry, since: string | undefined): ClusterFinding[] {
  return entry.unknown.map(({ nearest, path }) => {
    const message = `${path}${nearest ? `; did you mean ${nearest}?` : ''}`;
    return findingOfRecord(kind === 'service-status' ? 'service' : kind, ids, {
      reason: 'unknown_field',
      message,
      since,
    });
  });
}

function findingOfRecord(kind: Kind, ids: InvalidRecord['ids'], reason: ExplainedReason): ClusterFinding {
  const path = Object.values(ids);
  return findingOf([kind, ...path].join('/'), reason, {
    service: kind === 'service' ? path[0] : undefined,
    node: kind === 'node' ? path[0] : undefined,
    about: { edit: editCommand(kind, ...path) },
  });
}
