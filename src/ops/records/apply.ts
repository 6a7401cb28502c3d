// Writes the records of documents, or previews the changes.
// Guarantees: checks all documents before the first write. Each operation throws `invalid_record` with the problems of
// all documents, `conflict` if a record has changed since the mod_revision in its document, and `invalid_argument` if
// the cluster does not exist.
// A write throws `GrantNeeded` if a document asks for host access that is neither granted nor confirmed.
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import type { SecretContent } from '#model/secrets/secrets.ts';
import type { OpContext } from '#ops/core/context.ts';
import { parse } from '#ops/write/parsers.ts';
import { type Provision, planDatabases, refuseNewDatabases } from '#ops/databases/provide.ts';
import type { Consent } from '#ops/write/grant-requests.ts';
import { ensureRun } from '#ops/jobs/runs.ts';
import { readValid } from '#ops/store/change.ts';
import { parseWholeIds, writableKind } from '#ops/store/kinds.ts';
import { checkExists } from '#ops/store/read.ts';
import { isComplete, type Written } from '#ops/store/written.ts';
import { planSecrets, previewSecrets, recordOfSecret, writeSecrets } from '#ops/secrets/change.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import type { Change } from '#ops/write/change.ts';
import { completed } from '#ops/write/field-ownership.ts';
import { type Manifest, manifestOf, type Source } from '#ops/write/manifest.ts';
import { type Preview, previewChanges } from '#ops/write/preview.ts';
import { planChanges, writeChanges } from '#ops/write/write.ts';
import type { GrantOptions } from '#ops/write/grants.ts';

interface Documents extends Consent {
  sources: readonly Source[];
}

/**
 * Plans the changes for manifests, and throws if the cluster neither exists nor is created by one of them. `whole`: the
 * records are written exactly as given.
 */
async function plan(context: OpContext, manifests: readonly Manifest[], whole = false): Promise<Change[]> {
  const changes = await planChanges(context, manifests, { whole });
  if (!manifests.some(({ kind }) => kind === 'cluster')) await checkExists(context);
  return changes;
}

/**
 * Creates or updates the record of each document. A failed write does not stop the others: see `error` in the result. A
 * document of a secret needs a controller, and also updates the other services that use it.
 * @role deployer for stacks, changes
 */
export async function applyDocuments(context: SecretsContext, { sources, ...consent }: Documents): Promise<Written[]> {
  return applyRecords(context, await parse(context, 'documents', sources, { clusterId: context.clusterId }), consent);
}

/**
 * Writes parsed documents, and the records that their databases need. If all writes succeed, it then starts the jobs
 * that create those databases. Returns the result for each record.
 */
export async function applyRecords(context: SecretsContext, desired: Records, consent: Consent): Promise<Written[]> {
  const { jobs, writeShared, ...records } = await withDatabaseRecords(context, desired);
  const written = await write(context, records, { ...consent, hasDocuments: true });
  if (!isComplete(written)) return written;
  await writeShared();
  for (const job of jobs) written.push(await ensureRun(context, (await readValid(context, 'service', [job])).record));
  return written;
}

interface Records {
  contents: SecretContent[];
  manifests: Manifest[];
}

/** Adds the records that the databases of the documents need. `jobs`: those that create the databases. */
async function withDatabaseRecords(
  context: SecretsContext,
  { contents, manifests }: Records,
): Promise<Records & Pick<Provision, 'writeShared'> & { jobs: string[] }> {
  const services = manifests.filter(({ kind }) => kind === 'service');
  const provision = await planDatabases(
    context,
    services.map(({ record }) => completed('service', { ...record }, 0) as unknown as Service),
  );
  const updatedServiceByManifest = new Map(services.map((service, at) => [service, provision.apps[at]]));
  const updatedManifests = manifests.map((manifest) => ({
    ...manifest,
    record: updatedServiceByManifest.get(manifest) ?? manifest.record,
  }));
  const databaseManifests = [...provision.jobs, ...provision.policies].map((record) => ({
    ...manifestOf(context, record, 'databases'),
    isInternal: true,
  }));
  return {
    contents: [...contents, ...provision.contents],
    manifests: [
      ...updatedManifests,
      ...databaseManifests.filter(({ key }) => !updatedManifests.some((entry) => entry.key === key)),
    ],
    jobs: provision.jobs.map(({ name }) => name),
    writeShared: provision.writeShared,
  };
}

/** Writes the manifests, and before them the values of secrets in `contents`, for which it needs a controller. */
async function write(
  context: SecretsContext,
  { contents, manifests }: Records,
  consent: GrantOptions,
): Promise<Written[]> {
  if (contents.length === 0) return writeChanges(context, await plan(context, manifests), consent);
  await checkExists(context);
  return withSecrets(context, async (secrets) =>
    writeSecrets(context, secrets, await planSecrets(context, secrets, contents, manifests), consent),
  );
}

/**
 * Returns what `applyDocuments` would change, and the controller's next actions. Writes nothing.
 * @role viewer for stacks
 */
export async function diffDocuments(context: SecretsContext, { sources, ...options }: Documents): Promise<Preview> {
  return diffRecords(context, await parse(context, 'documents', sources, { clusterId: context.clusterId }), options);
}

/** Returns what `applyRecords` would change. */
export async function diffRecords(context: SecretsContext, records: Records, options: Consent): Promise<Preview> {
  const consent: GrantOptions = { ...options, hasDocuments: true };
  const { contents, manifests } = await withDatabaseRecords(context, records);
  if (contents.length === 0) return previewChanges(context, await plan(context, manifests), consent);
  await checkExists(context);
  const preview = await previewSecrets(
    context,
    await withSecrets(context, (secrets) => planSecrets(context, secrets, contents, manifests)),
    consent,
  );
  const keysOf = (ids: Records['contents']): string[] => ids.map((id) => recordOfSecret(context, id).key);
  // The secrets that were generated for databases are marked as internal.
  const generated = new Set(keysOf(contents)).difference(new Set(keysOf(records.contents)));
  return {
    ...preview,
    changes: preview.changes.map((change) => (generated.has(change.key) ? { ...change, is_internal: true } : change)),
  };
}

/** The input of `putRecord`. The document may omit `kind` and `id`. */
export interface PutInput extends Documents {
  kind: string;
  id?: string | undefined;
  /** Fails with `conflict` if an operator has changed the record since this mod_revision. */
  expect?: number | undefined;
  /** Writes the record exactly as given, including kinds and fields of controllers and agents. */
  force?: boolean;
}

/**
 * Writes the only document of the sources; the result has one entry. Without `force`, throws `unsupported` for a kind
 * of a program.
 * @role deployer for stacks, changes
 */
export async function putRecord(
  context: OpContext,
  { expect, force, id, sources, ...input }: PutInput,
): Promise<Written[]> {
  const kind = writableKind(input.kind, force, 'write');
  if (expect !== undefined && !(Number.isSafeInteger(expect) && expect >= 0))
    throw new PhotonError('invalid_argument', `${JSON.stringify(expect)} is not a mod_revision`);
  const expected = { kind, ...(id !== undefined && { ids: parseWholeIds(kind, id) }) };
  const manifests = await parse(context, 'manifests', sources, {
    clusterId: context.clusterId,
    expected,
    anyKind: true,
  });
  const [manifest] = manifests;
  if (!manifest || manifests.length > 1) {
    throw new PhotonError('invalid_argument', `put writes one record; found ${manifests.length}`, {
      next: 'To write several records, use apply',
    });
  }
  if (kind === 'service') refuseNewDatabases(manifest.record as Service);
  const guarded = expect === undefined ? manifest : { ...manifest, readAt: expect };
  return writeChanges(context, await plan(context, [guarded], force === true), input);
}
