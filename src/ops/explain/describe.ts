// Reads records together with those that belong to them.
import type { ServiceAddress, ServiceInstance, ServiceStatus } from '#model/core/generated.ts';
import type { AnyRecord } from '#model/core/kinds.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readEvents, subjectOfRecord } from './events.ts';
import { listed, type ListedRecord, type Selection } from '#ops/records/get.ts';
import { kindOf, parseIds } from '#ops/store/kinds.ts';
import { entryOf, findRecords, type Found, idsOfFound, kindOfFound, listKind, readOne, readRecord } from '#ops/store/read.ts';

/** One result of `describeRecords`. */
export interface Description extends ListedRecord {
  /** Of a service, once a controller has written it. */
  status?: ServiceStatus;
  /** Grouped by kind; events come last. */
  related: ListedRecord[];
}

/**
 * Returns the selected records with their status, events and related records. Throws `invalid_argument`, or `not_found` if an id matches
 * none.
 * @role viewer for stacks
 */
export async function describeRecords(context: OpContext, { kind: name, ids = [] }: Selection): Promise<Description[]> {
  const kind = kindOf(name);
  const found: Found[] = ids.length === 0 ? await listKind(context, kind) : [];
  for (const id of ids) found.push(...(await findRecords(context, kind, parseIds(kind, id))).found);
  const descriptions: Description[] = [];
  for (const one of found) {
    const status = kind === 'service' ? await readRecord(context, 'service-status', idsOfFound(one)) : undefined;
    descriptions.push({ ...listed(one), ...(status && { status }), related: (await relatedTo(context, one)).map(listed) });
  }
  return descriptions;
}

async function relatedTo(context: OpContext, found: Found): Promise<Found[]> {
  const [kind, ids] = [kindOfFound(found), idsOfFound(found)];
  const related: (Found | undefined)[] = [];
  if (kind === 'service') {
    related.push(await readOne(context, 'grant', ids));
    related.push(...(await listKind(context, 'instance', ids)));
    related.push(...(await listKind(context, 'job-run', ids)));
    related.push(...(await listKind(context, 'revision', ids)));
    related.push(...(await listKind(context, 'volume', ids)));
    const isIts = (one: Found): boolean => one.ok && (one.entry.record as ServiceAddress).service === ids[0];
    related.push(...(await listKind(context, 'service-address')).filter(isIts));
    related.push(await readOne(context, 'service-certificate', ids));
    const about = (record: AnyRecord): boolean => {
      const { source_service, target_service } = record as { source_service: string; target_service: string };
      return [source_service, target_service].some((name) => name === ids[0] || name === '*');
    };
    related.push(...(await listKind(context, 'policy')).filter((one) => one.ok && about(one.entry.record)));
  }
  if (kind === 'node') {
    related.push(await readOne(context, 'liveness', ids));
    related.push(...(await listKind(context, 'assignment', ids)));
    related.push(await readOne(context, 'ingress', ids));
  }
  if (kind === 'instance') {
    const node = (entryOf(found)?.record as ServiceInstance | undefined)?.node_id;
    if (node !== undefined) related.push(await readOne(context, 'assignment', [node, ...ids]));
  }
  const subject = subjectOfRecord(context.clusterId, kind, ids);
  if (subject) related.push(...(await readEvents(context, subject)));
  return related.filter((one) => one !== undefined);
}
