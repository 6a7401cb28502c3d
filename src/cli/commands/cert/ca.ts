// cert init, cert rotate-ca: creates and rotates the cluster's CA.
// Guarantees: keys and PEM data never reach the store or the terminal. Each change in the store has an audit record.
import { encodeRecord, type Entry } from '#model/entry.ts';
import { exitCodes, PhotonError } from '#model/errors.ts';
import type { CertificateAuthorities, Controller } from '#model/generated.ts';
import { keyOf } from '#model/keys.ts';
import { caAuditEntries, isRotating, nextCa, signingCa, withGeneration } from '#plan/security/ca-record.ts';
import { evaluateRotation, type Rotation } from '#plan/cluster/certificates/ca-rotation.ts';
import { createContext } from '#plan/cluster/context.ts';
import { listGenerations } from '#pki/ca/authority.ts';
import { firstRecord, recordsOf } from '#pki/ca/authority-record.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import type { Write } from '#store/commit.ts';
import { changeOf, commitAudited } from '#ops/audit/commit.ts';
import { readValid } from '#ops/records/change.ts';
import { ageOf } from '#cli/output/columns.ts';
import type { Context } from '#cli/context.ts';
import { type CaOptions, type Generation, nextGeneration, removeOnFailure } from './ca-generation.ts';
import { entryOf, listKind } from '#ops/records/read.ts';
import { renderData } from '#cli/output/result.ts';
import { readSnapshot } from '#ops/records/snapshot.ts';
import { visible } from '#cli/output/table.ts';

/** Creates the first CA of a cluster. Writes its record and `more` in one transaction. */
export async function createCa(context: Context, options: CaOptions, more: readonly Write[] = []): Promise<Generation> {
  const generation = await nextGeneration(context, options, []);
  const record = firstRecord([generation.authorities], undefined, context.clock.now());
  const write = { key: keyOf(context.clusterId, 'ca'), value: encodeRecord(record), expect: 0 };
  await removeOnFailure(generation, () =>
    commitAudited(context, { writes: [...more, write] }, [
      ...more.map((one) => changeOf(context, one, undefined)),
      ...caAuditEntries(undefined, record),
    ]),
  );
  return generation;
}

export async function initCa(context: Context, options: CaOptions): Promise<number> {
  const { store, clusterId } = context;
  const { kv } = await store.get(keyOf(clusterId, 'ca'));
  if (kv)
    throw new PhotonError('already_exists', `cluster ${clusterId} has a CA already`, {
      where: kv.key,
      next: 'To replace it: photoncloud-ctl cert rotate-ca',
    });
  const generation = await createCa(context, options);
  if (!printData(context, generationFields(generation))) {
    context.terminal.out(`CA of cluster ${clusterId} created\n`);
    printGeneration(context, generation);
    if (!(await store.get(keyOf(clusterId, 'cluster'))).kv)
      context.terminal.err(`cluster ${clusterId} itself does not exist yet: check --cluster, or create it with photoncloud-ctl init\n`);
  }
  return exitCodes.done;
}

/** Creates and publishes the next CA. The leading controller then continues the rotation. */
export async function rotateCa(context: Context, options: CaOptions): Promise<number> {
  const { record } = await readValid(context, 'ca', []);
  refuseSecond(record);
  await refuseElsewhere(context, options, record);
  const generation = await nextGeneration(context, options, record.authorities);
  await removeOnFailure(generation, async () => {
    const { authorities } = generation;
    // Creating keys takes time: another operator may have started a rotation.
    const entry = await readValid(context, 'ca', []);
    refuseSecond(entry.record);
    await change(context, entry, withGeneration(entry.record, recordsOf(authorities, 'published', context.clock.now())));
  });
  if (printData(context, generationFields(generation))) return exitCodes.done;
  context.terminal.out(`the next CA is published; it signs once every node trusts it\n`);
  printGeneration(context, generation);
  context.terminal.out(`Copy that directory into the CA directory of every other controller.\n`);
  context.terminal.out(`To see the progress: photoncloud-ctl cert rotate-ca --status\n`);
  return exitCodes.done;
}

/**
 * Refuses a CA directory that lacks the signing CA if a controller has it: that controller would never find the new CA. If no controller
 * has it, the signing CA is lost, and any directory can replace it.
 */
async function refuseElsewhere(context: Context, { caDir }: CaOptions, record: CertificateAuthorities): Promise<void> {
  const caId = signingCa(record)?.ca_id;
  if (caId === undefined || (await listGenerations(caDir).catch((): string[] => [])).includes(caId)) return;
  const having = (await listKind(context, 'controller'))
    .flatMap((one) => (entryOf(one)?.record as Controller | undefined) ?? [])
    .find(({ ca_ids }) => ca_ids.includes(caId));
  if (!having) return;
  const name = having.name ?? having.controller_id;
  throw new PhotonError('invalid_argument', `lacks the signing CA ${caId}, which the controller ${name} has`, {
    where: caDir,
    next: 'Run the command on the machine of this controller, with its CA directory as --ca-dir',
  });
}

function refuseSecond(record: CertificateAuthorities): void {
  if (!isRotating(record)) return;
  const { ca_id: caId } = nextCa(record) ?? signingCa(record) ?? { ca_id: '?' };
  throw new PhotonError('conflict', `the rotation to the CA ${caId} is still in progress`, {
    next: 'See what it waits for: photoncloud-ctl cert rotate-ca --status. To skip lost nodes, use --finish',
  });
}

async function change(
  context: Context,
  { key, modRevision, record }: Entry<CertificateAuthorities>,
  next: CertificateAuthorities,
): Promise<void> {
  await commitAudited(context, { writes: [{ key, value: encodeRecord(next), expect: modRevision }] }, caAuditEntries(record, next));
}

/** Takes the next step without waiting for unreachable nodes. Returns 1 if live nodes are not ready yet. */
export async function finishRotation(context: Context): Promise<number> {
  const { entry, rotation } = await readRotation(context, true);
  if (rotation && rotation.waits.length > 0) {
    printRotation(context, entry.record, rotation);
    return exitCodes.failed;
  }
  if (rotation) await change(context, entry, rotation.next);
  return rotationStatus(context);
}

export async function rotationStatus(context: Context): Promise<number> {
  const { entry, rotation } = await readRotation(context, false);
  printRotation(context, entry.record, rotation);
  return exitCodes.done;
}

async function readRotation(
  context: Context,
  finish: boolean,
): Promise<{ entry: Entry<CertificateAuthorities>; rotation: Rotation | undefined }> {
  const { snapshot } = await readSnapshot(context);
  // If the record is missing or invalid, `readValid` throws an error that explains it.
  const entry = snapshot.tables.authorities ?? (await readValid(context, 'ca', []));
  return { entry, rotation: evaluateRotation(createContext(snapshot), { finish }) };
}

// ---------------------------------------------------------------- output

const steps: Record<Rotation['step'], string> = {
  trust: 'step 1 of 2: all nodes and controllers get the next CA',
  renewal: 'step 2 of 2: the next CA signs, and the certificates of the previous one are replaced',
};

function printRotation(context: Context, record: CertificateAuthorities, rotation: Rotation | undefined): void {
  const { clock, terminal } = context;
  const signing = signingCa(record);
  const { step, to, from, since, waits = [] } = rotation ?? {};
  if (printData(context, { signing: signing?.ca_id, ...(rotation && { rotation: { step, from, to, since, waits } }) })) return;
  if (!rotation) {
    terminal.out(
      signing ? `no rotation is in progress; the CA ${signing.ca_id} signs (for ${ageOf(signing.since, clock.now())})\n` : 'no CA signs\n',
    );
    return;
  }
  terminal.out(
    `from the CA ${rotation.from.join(', ')} to ${rotation.to}\n${steps[rotation.step]} (for ${ageOf(rotation.since, clock.now())})\n`,
  );
  if (waits.length === 0) terminal.out('waits for nothing: the leading controller continues\n');
  else terminal.out(`waits for:\n${waits.map(({ message }) => `  ${visible(message)}\n`).join('')}`);
}

/** Prints the data if the output is JSON or YAML; returns whether it did. */
function printData({ output, terminal }: Context, data: object): boolean {
  if (output !== 'json' && output !== 'yaml') return false;
  terminal.out(renderData(output, data));
  return true;
}

export function generationFields({ authorities, dir, rootKey }: Generation): Record<string, string> {
  return {
    ca_id: authorities.issuing.caId,
    ca_dir: dir,
    root_fingerprint: `sha256:${fingerprintSha256(authorities.root.certificate.raw)}`,
    ...(rootKey !== undefined && { root_key: rootKey }),
  };
}

export function printGeneration(context: Context, { authorities, dir, found, rootKey }: Generation): void {
  const { terminal } = context;
  terminal.out(`  CA              ${dir}${found ? ' (existed already)' : ''}\n`);
  terminal.out(`  root            sha256:${fingerprintSha256(authorities.root.certificate.raw)}\n`);
  if (rootKey !== undefined) terminal.out(`  key of the root ${rootKey}: move it to offline storage, as no program needs it\n`);
}
