// Keeps the record of the cluster's CA, and controls its rotation. The caller creates the keys, and passes only public
// facts.
// Guarantees: keys and PEM data never reach the store. Each change has an audit record.
import { advise, commandFor, warningFields, type WithActions } from '#model/core/advice.ts';
import type { Entry } from '#model/store/entry.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { CertificateAuthorities } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import type { Explained } from '#model/explain/reasons.ts';
import { timestamp } from '#model/core/time.ts';
import { changeOf, commitAudited } from '#ops/store/audited-commit.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readValid, validated } from '#ops/store/change.ts';
import { readRecords } from '#ops/store/read.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { type GenerationFacts, recordsOf } from '#pki/ca/authority-record.ts';
import { evaluateRotation, type Rotation } from '#plan/certificates/ca-rotation.ts';
import { createContext } from '#plan/placement/context.ts';
import {
  type AuthorityRecord,
  caAuditEntries,
  isRotating,
  nextCa,
  signingCa,
  withGeneration,
} from '#plan/certificates/ca-record.ts';
import type { Write } from '#store/commit.ts';

/**
 * Checks that the cluster has no CA yet. Call it before creating keys for `addFirstCa`. Throws `already_exists` if the
 * cluster has a CA.
 * @role operator
 */
export async function checkNoCa({ store, clusterId }: OpContext): Promise<void> {
  const { kv } = await store.get(keyOf(clusterId, 'ca'));
  if (!kv) return;
  throw new PhotonError('already_exists', `cluster ${clusterId} has a CA already`, {
    where: kv.key,
    next: advise`To replace it: ${commandFor('rotateCa')}`,
  });
}

/** `master_key_id`: of the cluster's first master key, unless it has one. */
export type FirstKeys = GenerationFacts & { master_key_id?: string };

/**
 * Records the first CA, which signs at once. Throws `invalid_argument`, and `conflict` if the cluster has a CA.
 * @role admin, changes
 */
export async function addFirstCa(
  context: OpContext,
  generation: FirstKeys,
): Promise<{ warnings: string[] } & WithActions> {
  const { store, clusterId } = context;
  // Read first: a caller removes the keys if this operation fails.
  const { kv } = await store.get(keyOf(clusterId, 'cluster'));
  await writeFirstCa(context, generation, []);
  if (kv) return { warnings: [] };
  return warningFields([
    advise`cluster ${clusterId} itself does not exist yet: check --cluster, or create it with ${commandFor('init', { environment: 'ENV' })}`,
  ]);
}

/** Records the first CA as `addFirstCa` does, and creates the records `others` in the same transaction. */
export async function writeFirstCa(context: OpContext, generation: FirstKeys, others: readonly Write[]): Promise<void> {
  const { master_key_id: masterKeyId } = generation;
  const key = keyOf(context.clusterId, 'master-keys');
  const extraWrites =
    masterKeyId === undefined
      ? others
      : [...others, { key, value: encodeRecord(validated('master-keys', { current: masterKeyId })), expect: 0 }];
  const record = checkedRecord({ authorities: recordsOf(generation, 'signing', context.clock.now()) });
  const write = { key: keyOf(context.clusterId, 'ca'), value: encodeRecord(record), expect: 0 };
  await commitAudited(context, { writes: [...extraWrites, write] }, [
    ...extraWrites.map((write) => changeOf(context, write, undefined)),
    ...caAuditEntries(undefined, record),
  ]);
}

/**
 * Returns the record after checking that its CA ids are unique, and that its newest root and issuing CA are valid.
 * Older entries are not validated: they may have fields of a later version.
 */
function checkedRecord(record: CertificateAuthorities): CertificateAuthorities {
  const ids = record.authorities.map(({ ca_id }) => ca_id);
  const twice = ids.find((id, at) => ids.indexOf(id) < at);
  if (twice !== undefined) throw new PhotonError('invalid_argument', `the id ${twice} belongs to another CA`);
  validated('ca', { authorities: record.authorities.slice(-2) });
  return record;
}

/**
 * Checks that a rotation of the CA can start. Call it before creating keys for `startCaRotation`, with the name of the
 * CA directory and the ids of its issuing CAs. Returns the recorded CAs. Throws as `startCaRotation`, and
 * `invalid_argument` if a controller has the signing CA and the directory lacks it: that controller would never find
 * the new CA. If no controller has it, the signing CA is lost, and any directory can replace it.
 * @role operator
 */
export async function checkCaRotation(
  context: OpContext,
  { directory, caIds }: { directory: string; caIds: readonly string[] },
): Promise<AuthorityRecord[]> {
  const { record } = await readWithoutRotation(context);
  const caId = signingCa(record)?.ca_id;
  if (caId === undefined || caIds.includes(caId)) return record.authorities;
  const controllerWithCa = (await readRecords(context, 'controller')).find(({ ca_ids }) => ca_ids.includes(caId));
  if (!controllerWithCa) return record.authorities;
  const name = controllerWithCa.name ?? controllerWithCa.controller_id;
  throw new PhotonError('invalid_argument', `lacks the signing CA ${caId}, which the controller ${name} has`, {
    where: directory,
    next: 'Run the command on the machine of this controller, with its CA directory as --ca-dir',
  });
}

/**
 * Publishes the next CA; the leading controller then continues the rotation. Throws `invalid_argument`, `not_found`,
 * `invalid_record`, and `conflict` if a rotation is in progress.
 * @role admin, changes
 */
export async function startCaRotation(
  context: OpContext,
  generation: GenerationFacts,
): Promise<{ mod_revision: number }> {
  const entry = await readWithoutRotation(context);
  const next = checkedRecord(withGeneration(entry.record, recordsOf(generation, 'published', context.clock.now())));
  return { mod_revision: await replaceRecord(context, entry, next) };
}

async function readWithoutRotation(context: OpContext): Promise<Entry<CertificateAuthorities>> {
  const entry = await readValid(context, 'ca', []);
  if (!isRotating(entry.record)) return entry;
  const { ca_id: caId } = nextCa(entry.record) ?? signingCa(entry.record) ?? { ca_id: '?' };
  throw new PhotonError('conflict', `the rotation to the CA ${caId} is still in progress`, {
    next: advise`See what it waits for: ${commandFor('caRotationStatus')}. To skip lost nodes, use --finish`,
  });
}

function replaceRecord(
  context: OpContext,
  { key, modRevision, record }: Entry<CertificateAuthorities>,
  next: CertificateAuthorities,
): Promise<number> {
  return commitAudited(
    context,
    { writes: [{ key, value: encodeRecord(next), expect: modRevision }] },
    caAuditEntries(record, next),
  );
}

/** The cluster's CAs, and the state of their rotation. */
export interface CaStatus {
  /** Id of the issuing CA that signs; absent if none does. */
  signing?: string;
  signing_since?: string;
  /** Absent if no rotation is in progress. */
  rotation?: Pick<Rotation, 'step' | 'from' | 'to' | 'since'> & {
    /** `who`: the node, controller, store or service that blocks the step. `until`: when the wait ends by itself. */
    waits: (Explained & { who: string; until?: string })[];
  };
}

/** Returns the signing CA, and what a rotation waits for. Throws `not_found` and `invalid_record`. @role viewer */
export async function caRotationStatus(context: OpContext): Promise<CaStatus> {
  const { entry, rotation } = await readRotation(context, false);
  return statusOf(entry.record, rotation);
}

/**
 * Takes the next step of a rotation without waiting for lost nodes. `blocked`: nothing changed, because live nodes are
 * not ready yet. Throws `not_found`, `invalid_record` and `conflict`.
 * @role operator, changes
 */
export async function advanceCaRotation(context: OpContext): Promise<CaStatus & { blocked: boolean }> {
  const { entry, rotation } = await readRotation(context, true);
  if (rotation && rotation.waits.length > 0) return { ...statusOf(entry.record, rotation), blocked: true };
  if (rotation) await replaceRecord(context, entry, rotation.next);
  return { ...(await caRotationStatus(context)), blocked: false };
}

/** Reads the CA record, and the state of its rotation if there is one. `skipsLostNodes`: lost nodes do not block it. */
async function readRotation(
  context: OpContext,
  skipsLostNodes: boolean,
): Promise<{ entry: Entry<CertificateAuthorities>; rotation: Rotation | undefined }> {
  const { snapshot } = await readSnapshot(context);
  // If the record is missing or invalid, `readValid` throws an error that explains it.
  const entry = snapshot.tables.authorities ?? (await readValid(context, 'ca', []));
  return { entry, rotation: evaluateRotation(createContext(snapshot), { finish: skipsLostNodes }) };
}

function statusOf(record: CertificateAuthorities, rotation: Rotation | undefined): CaStatus {
  const signing = signingCa(record);
  const status = signing ? { signing: signing.ca_id, signing_since: signing.since } : {};
  if (!rotation) return status;
  const { step, from, to, since } = rotation;
  const waits = rotation.waits.map(({ untilMs, ...wait }) => ({
    ...wait,
    ...(untilMs !== undefined && { until: timestamp(untilMs) }),
  }));
  return { ...status, rotation: { step, from, to, since, waits } };
}
