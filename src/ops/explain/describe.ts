// Reads records together with those that belong to them.
import type { MTLSPolicy, ServiceStatus } from '#model/core/generated.ts';
import { withoutPasswords } from '#model/secrets/passwords.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readEvents, subjectOfRecord } from './events.ts';
import { findNamed, listed, type ListedRecord, type Selection } from '#ops/records/get.ts';
import { kindOf } from '#ops/store/kinds.ts';
import { type Found, listKind, readOne, readRecord } from '#ops/store/read.ts';
import { keyIdsOf, entryKindOf } from '#plan/core/entries.ts';

/** One result of `describeRecords`. */
export interface Description extends ListedRecord {
  /** Of a service, once a controller has written it. */
  status?: ServiceStatus;
  /** Grouped by kind; events come last. */
  related: ListedRecord[];
}

/**
 * Returns the selected records with their status, events and related records, and hides their passwords. Throws
 * `invalid_argument`, or `not_found` if an id matches none.
 * @role viewer for stacks
 */
export async function describeRecords(context: OpContext, { kind: name, ids = [] }: Selection): Promise<Description[]> {
  const kind = kindOf(name);
  const found: Found[] = ids.length === 0 ? await listKind(context, kind) : [];
  for (const id of new Set(ids)) found.push(...(await findNamed(context, kind, id)).found);
  const descriptions: Description[] = [];
  for (const entry of found) {
    const status = kind === 'service' ? await readRecord(context, 'service-status', keyIdsOf(entry)) : undefined;
    descriptions.push({
      ...listed(entry),
      ...(status && { status }),
      related: (await relatedTo(context, entry)).map(listed),
    });
  }
  return withoutPasswords(descriptions);
}

/** Reads the records that `describe` shows beside one, such as the instances of a service, and its events. */
async function relatedTo(context: OpContext, found: Found): Promise<Found[]> {
  const kind = entryKindOf(found);
  const ids = keyIdsOf(found);
  const related: (Found | undefined)[] = [];
  if (kind === 'service') {
    related.push(await readOne(context, 'grant', ids));
    related.push(...(await listKind(context, 'instance', ids)));
    related.push(...(await listKind(context, 'job-run', ids)));
    related.push(...(await listKind(context, 'revision', ids)));
    related.push(...(await listKind(context, 'volume', ids)));
    related.push(
      ...(await listKind(context, 'service-address')).filter(
        (entry) => entry.ok && entry.entry.record.service === ids[0],
      ),
    );
    related.push(await readOne(context, 'service-certificate', ids));
    const about = (policy: MTLSPolicy) =>
      [policy.source_service, policy.target_service].some((name) => name === ids[0] || name === '*');
    related.push(...(await listKind(context, 'policy')).filter((entry) => entry.ok && about(entry.entry.record)));
  }
  if (kind === 'node') {
    related.push(await readOne(context, 'liveness', ids));
    related.push(...(await listKind(context, 'assignment', ids)));
    related.push(await readOne(context, 'ingress', ids));
  }
  if (found.ok && found.kind === 'instance')
    related.push(await readOne(context, 'assignment', [found.entry.record.node_id, ...ids]));
  const subject = subjectOfRecord(context.clusterId, kind, ids);
  if (subject) related.push(...(await readEvents(context, subject)));
  return related.filter((entry) => entry !== undefined);
}
