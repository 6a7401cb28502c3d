// Writes records without overwriting concurrent changes.
// Guarantees: writes a record only if its mod_revision has not changed since the read. Reports a concurrent change to
// the operator's fields as a conflict, keeps the fields of controllers and agents, and does not write unchanged
// records.
import { type Advice, advise, noteFields } from '#model/core/advice.ts';
import { encodeRecord, validateRecord } from '#model/validation/validate.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Service, ServiceInstance, Stack } from '#model/core/generated.ts';
import { prefixOf } from '#model/core/keys.ts';
import type { AnyRecord, Kind } from '#model/core/kinds.ts';
import { secretCommand, secretTitle, type SecretVersionId } from '#model/secrets/secrets.ts';
import { withoutDefaults } from '#model/validation/strip-defaults.ts';
import { requestIn } from '#plan/apps/rollouts/replaced-change.ts';
import { withStrictSandbox } from '#plan/apps/services/default-sandbox.ts';
import { isOfDatabase } from '#plan/databases/records.ts';
import { isInternalJob } from '#plan/jobs/one-off.ts';
import { inDependencyOrder } from '#plan/apps/services/dependencies.ts';
import { isDeployer } from '#plan/access/principal.ts';
import { type Author, deployerSecretFinder, withAuthor } from '#plan/grants/authors.ts';
import { readRecord, readRecords } from '#ops/store/read.ts';
import type { KeyValue } from '#platform/ports.ts';
import type { Outcome } from '#store/commit.ts';
import { deleteEndedLoginsBefore } from './ended-logins.ts';
import { commitGranted, confirmedGrants, type GrantChange } from './grants.ts';
import { type Consent, GrantNeeded } from './grant-requests.ts';
import { checkCount } from './admission.ts';
import { addWarnings } from './warnings.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { testWrite } from '#ops/store/write-access.ts';
import { type Difference, describeDifference, differences } from '#ops/store/differences.ts';
import { parseJsonObject, sameJson } from '#model/core/json.ts';
import { desiredRecord, operatorPart, type WriteFacts } from './field-ownership.ts';
import type { Manifest } from './manifest.ts';
import { lastReadable, previousRecord } from '#ops/store/history.ts';
import { revocationIn } from '#plan/access/revocations.ts';
import type { Written } from '#ops/store/written.ts';
import { outdatedVersions, pinVersions, readSecretsOf, versionsIn } from './secret-versions.ts';
import { noteStalledRollouts } from './stalled-rollouts.ts';
import { type Change, firstKeysOf, grantSubject, type Verdict } from './change.ts';

/** Limit of retries for a record that other writers change at the same time. */
const maxRounds = 20;
const readsAtOnce = 32;
const maxValidationMs = 1000;

/**
 * Compares each manifest with the store, and returns the changes with their warnings. Writes nothing. Throws `conflict`
 * if an operator has changed the record since the document's mod_revision, and as `pinVersions`. `whole`: documents
 * replace their records as they are, without pinned secret versions or warnings. `supplied` and `stack`: the secret
 * versions and the stack record that the caller stores before it writes the changes.
 */
export async function planChanges(
  context: OpContext,
  documents: readonly Manifest[],
  {
    stack,
    supplied = [],
    whole = false,
  }: { whole?: boolean; supplied?: readonly SecretVersionId[]; stack?: Stack } = {},
): Promise<Change[]> {
  checkCount(context, documents.length);
  const services = documents.flatMap(({ kind, record }) => (kind === 'service' ? [record as Service] : []));
  const secrets = await readSecretsOf(context, services);
  const versionsOf = versionsIn(secrets, supplied);
  const withVersions = (manifest: Manifest): Manifest => {
    if (manifest.kind !== 'service') return manifest;
    return { ...manifest, supplied, ...(!whole && { record: pinVersions(manifest.record as Service, versionsOf) }) };
  };
  const findDeployerSecret = deployerSecretFinder(secrets, supplied);
  const withAuthorOfSecrets = (manifest: Manifest): Manifest => {
    const secret = manifest.kind === 'service' ? findDeployerSecret(manifest.record as Service) : undefined;
    if (!secret || manifest.isByDeployer) return manifest;
    const advice = advise`A deployer has set ${secretTitle(secret)}. To set it yourself: ${secretCommand('set', secret)}`;
    return { ...manifest, isByDeployer: true, deployerInput: advice };
  };
  const manifests = await compute(context, () => documents.map(withVersions).map(withAuthorOfSecrets));
  const writer = await readWriter(context, manifests);
  const isHardened = !whole && services.length > 0 && (await readRecord(context, 'cluster', []))?.hardened === true;
  const changes: Change[] = [];
  for (let at = 0; at < manifests.length; at += readsAtOnce) {
    const part = manifests.slice(at, at + readsAtOnce);
    changes.push(
      ...(await Promise.all(part.map((manifest) => planChange(context, manifest, { whole, writer, isHardened })))),
    );
  }
  for (const { manifest, notes, record } of writer === 'reviewer' ? changes : []) {
    if (manifest.deployerInput !== undefined && (record as Service).run?.by_deployer)
      notes.push(advise`counts as the service of a deployer. ${manifest.deployerInput}`);
  }
  if (!whole) {
    for (const { manifest, notes } of changes)
      if (manifest.kind === 'service') notes.push(...outdatedVersions(manifest.record as Service, versionsOf));
    await addWarnings(context, changes, stack);
    await noteStalledRollouts(context, changes);
  }
  return changes;
}

/**
 * Returns in which capacity this user writes documents. An operator is a `reviewer` if a node's policy limits
 * deployers: then even an unchanged document removes `by_deployer` from a service.
 */
async function readWriter(context: OpContext, manifests: readonly Manifest[]): Promise<Author> {
  if (isDeployer(context.principal)) return 'deployer';
  const nodes = manifests.some(({ kind }) => kind === 'service') ? await readRecords(context, 'node') : [];
  return nodes.some(({ policy }) => policy?.deployers) ? 'reviewer' : 'operator';
}

function authorOf({ isByDeployer, isUnreviewed }: Manifest, writer: Author): Author {
  if (isByDeployer || writer === 'deployer') return 'deployer';
  return isUnreviewed ? 'stored' : writer;
}

/** Checks whether a manifest is a service of a user. The cluster decides itself how its databases and jobs run. */
function isOfUser({ isInternal, kind, record }: Manifest): boolean {
  return kind === 'service' && !isInternal && !isInternalJob(record as Service) && !isOfDatabase(record as Service);
}

async function planChange(
  context: OpContext,
  manifest: Manifest,
  { isHardened, whole, writer }: { isHardened: boolean; whole: boolean; writer: Author },
): Promise<Change> {
  const [{ kv }, writeFacts] = await Promise.all([context.store.get(manifest.key), readWriteFacts(context, manifest)]);
  const facts = {
    ...writeFacts,
    author: authorOf(manifest, writer),
    getsStrictSandbox: isHardened && isOfUser(manifest),
  };
  if (manifest.readAt !== undefined) await checkReadAt(context, manifest, kv, facts);
  const before = kv && (await recordBefore(context, kv));
  // Every program validates a stored record again, and without a limit.
  return compute(context, () => decide(context, manifest, kv, facts, whole, before), maxValidationMs);
}

/**
 * Returns the last valid version of an invalid record, if the store still has it, for the fields of controllers and
 * agents.
 */
async function recordBefore(context: OpContext, kv: KeyValue): Promise<AnyRecord | undefined> {
  return parseEntry(context.clusterId, kv)?.ok
    ? undefined
    : (await lastReadable(context, kv.key, kv.modRevision))?.entry.record;
}

/**
 * Merges a document with the stored record, and returns the change: the record to write, its verdict and its
 * differences. `whole`: the document replaces the record. `lastValid`: the last valid version, if the stored record is
 * invalid.
 */
function decide(
  context: OpContext,
  manifest: Manifest,
  kv: KeyValue | undefined,
  facts: Change['facts'],
  whole: boolean,
  lastValid?: AnyRecord,
): Change {
  const existing = kv && existingRecord(context, kv, manifest.kind);
  const base = existing && !existing.valid && lastValid ? { record: lastValid, valid: false } : existing;
  const desired = whole
    ? { record: manifest.record, notes: [] }
    : desiredRecord(manifest.kind, manifest.record, base?.record, facts);
  const notes: (string | Advice)[] = desired.notes;
  const stored = base?.valid ? base.record : undefined;
  const record =
    manifest.kind === 'service'
      ? serviceToStore(desired.record as Service, stored as Service | undefined, facts)
      : desired.record;
  if (base && !base.valid)
    notes.push(
      `replaces an invalid record${lastValid && !whole ? '; fields of controllers and agents are restored from its last valid version' : ''}`,
    );
  const unchanged = sameMeaning(manifest.kind, stored, record);
  const verdict = unchanged ? 'unchanged' : kv ? 'update' : 'create';
  // Valid parts can still break a rule or exceed the store's size limit when merged.
  const merged = validateRecord(manifest.kind, record, { unknownFields: 'keep' });
  if (!merged.ok) {
    const [problem] = merged.problems;
    const message = `merged with the current record, ${manifest.name} is invalid: ${problem?.path} ${problem?.message}`;
    throw new PhotonError('invalid_record', message, { where: manifest.where });
  }
  return {
    manifest,
    readAt: kv?.modRevision ?? 0,
    base: base?.record,
    isValid: base?.valid === true,
    record,
    verdict,
    differences: withoutDeployerMark(differences(base?.record ?? {}, record)),
    notes,
    facts,
    whole,
  };
}

function serviceToStore(desired: Service, stored: Service | undefined, facts: Change['facts']): Service {
  return withAuthor(facts.getsStrictSandbox ? withStrictSandbox(desired, stored) : desired, stored, facts.author);
}

/** Leaves out `run.by_deployer` if it only follows from other differences. */
function withoutDeployerMark(found: Difference[]): Difference[] {
  return found.length > 1 ? found.filter(({ path }) => path !== '$.run.by_deployer') : found;
}

/** Checks whether two records differ only in the order of keys, or in defaults that one of them omits. */
function sameMeaning(kind: Kind, base: AnyRecord | undefined, desired: AnyRecord): boolean {
  return base !== undefined && sameJson(withoutDefaults(kind, base), withoutDefaults(kind, desired));
}

/** Returns the current record of a key; if it is invalid, its valid fields. */
function existingRecord(
  { clusterId }: OpContext,
  kv: KeyValue,
  kind: Kind,
): { record: AnyRecord | undefined; valid: boolean } {
  const parsed = parseEntry(clusterId, kv);
  if (parsed?.ok) return { record: parsed.entry.record, valid: true };
  const raw = parseJsonObject(kv.value);
  // A repair keeps the valid fields of controllers and agents.
  return { record: raw && validFieldsOf(kind, raw), valid: false };
}

function validFieldsOf(kind: Kind, raw: Record<string, unknown>): AnyRecord {
  const result = validateRecord(kind, raw, { unknownFields: 'keep' });
  const broken = result.ok ? [] : result.problems.map(({ path }) => /^\$\.([A-Za-z0-9_]+)/.exec(path)?.[1]);
  return Object.fromEntries(Object.entries(raw).filter(([name]) => !broken.includes(name))) as unknown as AnyRecord;
}

/**
 * Reads the facts for a write. An instance without an assignment has no agent that reports its state: the operator sets
 * it.
 */
async function readWriteFacts({ store, clusterId, clock }: OpContext, { kind, record }: Manifest): Promise<WriteFacts> {
  const nowMs = clock.now();
  if (kind !== 'instance') return { nowMs, unattended: false };
  const { node_id, service, instance_id } = record as ServiceInstance;
  const { kv } = await store.get(`${prefixOf(clusterId, 'assignment', node_id, service)}${instance_id}`);
  return { nowMs, unattended: kv === undefined };
}

/** Refuses a document that would undo changes made since its mod_revision. */
async function checkReadAt(
  context: OpContext,
  manifest: Manifest,
  kv: KeyValue | undefined,
  facts: WriteFacts,
): Promise<void> {
  const { readAt = 0, kind, key, name, where } = manifest;
  if (kv?.modRevision === readAt) return;
  const changed = `changed since it was read at mod_revision ${readAt}`;
  if (!kv)
    throw new PhotonError('conflict', `${name} was deleted since it was read at mod_revision ${readAt}`, {
      where,
      next: 'Leave mod_revision out to create it again',
    });
  const previous = await previousRecord(context, key, readAt);
  const current = parseEntry(context.clusterId, kv);
  const retryAdvice = { where, next: 'Read it again and repeat the change' };
  if (!previous?.ok || !current?.ok)
    throw new PhotonError('conflict', `${name} has ${changed} (now ${kv.modRevision})`, retryAdvice);
  const changes = differences(
    operatorPart(kind, previous.entry.record, facts),
    operatorPart(kind, current.entry.record, facts),
  );
  if (changes.length > 0)
    throw new PhotonError(
      'conflict',
      `${name} has ${changed} (now ${kv.modRevision}): ${changes.map(describeDifference).join('; ')}`,
      retryAdvice,
    );
}

/**
 * Writes each changed record separately, so that a conflict does not stop the others. Returns the results in the order
 * of the changes, then those of the grants that they need. Before the first write, throws as `confirmedGrants`. If the
 * changes are only a part of an operation, `planned` has the grants that the caller has already confirmed for it.
 */
export async function writeChanges(
  context: OpContext,
  changes: readonly Change[],
  consent: Consent = {},
  planned?: readonly GrantChange[],
): Promise<Written[]> {
  let grants = planned ?? (await confirmedGrants(context, changes.map(grantSubject), consent));
  const keys = firstKeysOf(changes);
  if (keys.length > 1) await testWrite(context.store, keys);
  for (const { manifest } of changes) await deleteEndedLoginsBefore(context, manifest.kind);

  // A change whose record was modified meanwhile is planned again, and written in the next round.
  const results = new Map<Manifest, Written>();
  const writtenGrants: Written[] = [];
  let pending = [...changes];
  for (let round = 0; pending.length > 0; round++) {
    const attempts = await writeRound(context, pending, { grants, round, writtenGrants });
    pending = [];
    for (const { manifest, next } of attempts) {
      if ('verdict' in next) pending.push(next);
      else results.set(manifest, next);
    }

    // A grant document that is already written still counts for the pending change of its service.
    const grantDocuments = changes.filter(({ manifest }) => manifest.kind === 'grant' && results.has(manifest));
    const subjects = [...pending, ...grantDocuments].map(grantSubject);
    try {
      grants = await confirmedGrants(context, subjects, consent);
    } catch (thrown) {
      const error =
        thrown instanceof GrantNeeded
          ? new PhotonError('conflict', 'its grant was changed meanwhile')
          : asPhotonError(thrown);
      for (const change of pending) results.set(change.manifest, failed(change, error));
      break;
    }
  }
  return [...changes.flatMap((change) => results.get(change.manifest) ?? []), ...writtenGrants];
}

/**
 * Tries once to write each change, together with its grant. `next` is the result of a change, or the change for the
 * next round. Adds the grants that it writes to `writtenGrants`.
 */
async function writeRound(
  context: OpContext,
  changes: readonly Change[],
  { grants, round, writtenGrants }: { grants: readonly GrantChange[]; round: number; writtenGrants: Written[] },
): Promise<{ manifest: Manifest; next: Change | Written }[]> {
  const grantsByKey = new Map(grants.map((grant) => [grant.with, grant]));
  const attempt = async (change: Change): Promise<{ manifest: Manifest; next: Change | Written }> => {
    const { base, manifest, readAt, record, verdict } = change;
    const grant = grantsByKey.get(manifest.key);
    if (verdict === 'unchanged' && !grant) return { manifest, next: done(change, readAt) };

    // An unchanged record only guards the write of its grant.
    const guard = { key: manifest.key, expect: readAt };
    const write = verdict === 'unchanged' ? guard : { ...guard, value: encodeRecord(record) };
    const previous = readAt === 0 ? undefined : JSON.stringify(base ?? {});
    const outcome = await commitGranted(context, write, previous, grant);
    if (grant && outcome.status === 'done') writtenGrants.push(writtenGrant(grant, outcome.revision));
    return { manifest, next: resultOrRetry(context, change, outcome, round) };
  };

  // Instances come last: the write of one grants its port to the service as that is stored then.
  const instances = changes.filter(({ manifest }) => manifest.kind === 'instance');
  const others = changes.filter(({ manifest }) => manifest.kind !== 'instance');
  const attempts = [];
  for (const stage of [...stagesOf(others), instances]) attempts.push(...(await Promise.all(stage.map(attempt))));
  return attempts;
}

/**
 * Splits changes into the stages of their writes. A service that was written before its dependency would start against
 * the old one.
 */
export function stagesOf(changes: readonly Change[]): Change[][] {
  return inDependencyOrder(changes, ({ manifest, record }) =>
    manifest.kind === 'service' ? (record as Service) : undefined,
  );
}

function writtenGrant({ after, service, write: { expect, key } }: GrantChange, revision: number): Written {
  const record = { kind: 'grant', id: service, key } as const;
  return after
    ? { ...record, action: expect === 0 ? 'created' : 'updated', mod_revision: revision }
    : { ...record, action: 'deleted' };
}

/**
 * Converts the outcome of a write to its result. After a conflict that leaves the operator's fields untouched, returns
 * a change instead, for the caller to write in the next round.
 */
function resultOrRetry(context: OpContext, change: Change, outcome: Outcome, round: number): Written | Change {
  if (outcome.status === 'done') return done(change, change.verdict === 'unchanged' ? change.readAt : outcome.revision);
  if (outcome.status === 'failed') return failed(change, outcome.error);
  if (outcome.status !== 'conflict')
    return failed(change, new PhotonError('internal', 'the store returned no result for the write'));
  const { manifest, facts, whole } = change;
  const kv = outcome.current.get(manifest.key);
  const current = kv && parseEntry(context.clusterId, kv);
  const conflict = (message: string): Written =>
    resultOf(change, {
      action: 'conflict',
      error: { code: 'conflict', message, where: manifest.where, next: 'Read it again and repeat the change' },
    });
  // Only its grant has changed, for example when the controller added the image.
  if ((kv?.modRevision ?? 0) === change.readAt && round < maxRounds) return change;
  if (!kv) return conflict('was deleted meanwhile');
  if (!current?.ok) return conflict('was replaced by an invalid record meanwhile');
  const replanned = decide(context, manifest, kv, facts, whole);
  if (replanned.verdict === 'unchanged') return replanned;
  if (change.readAt === 0) return conflict(`was created meanwhile: ${describeDifferences(replanned.differences)}`);
  const before = change.base ? operatorPart(manifest.kind, change.base, facts, manifest.record) : {};
  const concurrentChanges = whole
    ? differences(change.base, current.entry.record)
    : differences(before, operatorPart(manifest.kind, current.entry.record, facts, manifest.record));
  if (concurrentChanges.length > 0)
    return conflict(
      `was changed meanwhile (mod_revision ${change.readAt} → ${kv.modRevision}): ${describeDifferences(concurrentChanges)}`,
    );
  if (round >= maxRounds)
    return conflict(`was changed by other clients during all ${maxRounds + 1} attempts to write it`);
  return replanned;
}

function describeDifferences(found: readonly Difference[]): string {
  const shown = found.slice(0, 8).map(describeDifference).join('; ');
  return found.length > 8 ? `${shown}; and ${found.length - 8} more` : shown;
}

const pastOf = { create: 'created', update: 'updated', unchanged: 'unchanged' } as const satisfies Record<
  Verdict,
  string
>;

function resultOf(
  { manifest: { kind, ids, key }, notes }: Change,
  result: Pick<Written, 'action' | 'mod_revision' | 'error'>,
): Written {
  return { kind, id: ids.join('/'), key, ...result, ...noteFields(notes) };
}

function done(change: Change, modRevision: number): Written {
  const request = change.manifest.kind === 'service' && { request: requestIn(change.record as Service) };
  const revoked =
    change.verdict !== 'unchanged' && revocationIn({ ...change.manifest, before: change.base, after: change.record });
  return { ...resultOf(change, { action: pastOf[change.verdict], mod_revision: modRevision }), ...request, ...revoked };
}

function failed(change: Change, error: PhotonError): Written {
  return resultOf(change, { action: 'failed', error: { code: error.code, message: error.explain() } });
}
