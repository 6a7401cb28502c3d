// cert init, cert rotate-ca: creates the keys of a CA in the CA directory, and has them recorded in the cluster.
// Guarantees: keys and PEM data never reach the store or the terminal.
import { exitCodes } from '#model/core/errors.ts';
import type { CaStatus } from '#ops/certificates/ca.ts';
import { listGenerations } from '#pki/ca/authority.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import type { Context, DirectContext } from '#cli/core/context.ts';
import { ageOf } from '#cli/output/columns.ts';
import { printResult, printWarnings } from '#cli/output/result.ts';
import { visible } from '#platform/terminal.ts';
import { type CaOptions, type Generation, nextGeneration, recordFirstKeys, recordGeneration } from './ca-generation.ts';

/** Creates the first CA of a cluster. */
export async function initCa(context: DirectContext, options: CaOptions): Promise<void> {
  await context.ops.checkNoCa();
  const generation = await nextGeneration(context, options, []);
  const recorded = await recordFirstKeys(context, options, generation, (facts) => context.ops.addFirstCa(facts));
  printResult(context, generationFields(generation), () => {
    context.terminal.out(`CA of cluster ${context.clusterId} created\n`);
    printGeneration(context, generation);
  });
  printWarnings(context, recorded);
}

/** Creates and publishes the next CA. */
export async function rotateCa(context: Context, options: CaOptions): Promise<number> {
  const { terminal } = context;
  const caIds = await listGenerations(options.caDir).catch(() => []);
  const known = await context.ops.checkCaRotation({ directory: options.caDir, caIds });
  const generation = await nextGeneration(context, options, known);
  await recordGeneration(generation, (facts) => context.ops.startCaRotation(facts));
  printResult(context, generationFields(generation), () => {
    terminal.out(`the next CA is published; it signs once every node trusts it\n`);
    printGeneration(context, generation);
    terminal.out(`Copy that directory into the CA directory of every other controller: photoncloud-ctl control-plane sync\n`);
    terminal.out(`To see the progress: photoncloud-ctl cert rotate-ca --status\n`);
  });
  return exitCodes.done;
}

/** Takes the next step without waiting for lost nodes. Returns 1 if live nodes are not ready yet. */
export async function finishRotation(context: Context): Promise<number> {
  const result = await context.ops.advanceCaRotation();
  printResult(context, result, (status) => printRotation(context, status));
  return result.blocked ? exitCodes.failed : exitCodes.done;
}

/** Prints the signing CA, or what its rotation waits for. */
export async function showRotation(context: Context): Promise<number> {
  printResult(context, await context.ops.caRotationStatus(), (status) => printRotation(context, status));
  return exitCodes.done;
}

const steps = {
  trust: 'step 1 of 2: all nodes and controllers get the next CA',
  renewal: 'step 2 of 2: the next CA signs, and the certificates of the previous one are replaced',
};

function printRotation({ clock, terminal }: Context, { signing, signing_since: since = '', rotation }: CaStatus): void {
  if (!rotation) {
    terminal.out(signing ? `no rotation is in progress; the CA ${signing} signs (for ${ageOf(since, clock.now())})\n` : 'no CA signs\n');
    return;
  }
  terminal.out(
    `from the CA ${rotation.from.join(', ')} to ${rotation.to}\n${steps[rotation.step]} (for ${ageOf(rotation.since, clock.now())})\n`,
  );
  const { waits } = rotation;
  if (waits.length === 0) terminal.out('waits for nothing: the leading controller continues\n');
  else terminal.out(`waits for:\n${waits.map(({ message }) => `  ${visible(message)}\n`).join('')}`);
}

/** Returns a generation as part of a result. */
export function generationFields({ authorities, dir, rootKey }: Generation): Record<string, string> {
  return {
    ca_id: authorities.issuing.caId,
    ca_dir: dir,
    root_fingerprint: `sha256:${fingerprintSha256(authorities.root.certificate.raw)}`,
    ...(rootKey !== undefined && { root_key: rootKey }),
  };
}

/** Prints the files and the root of a generation, as indented lines. */
export function printGeneration(context: Context, { authorities, dir, found, rootKey }: Generation): void {
  const { terminal } = context;
  terminal.out(`  CA              ${dir}${found ? ' (existed already)' : ''}\n`);
  terminal.out(`  root            sha256:${fingerprintSha256(authorities.root.certificate.raw)}\n`);
  if (rootKey !== undefined) terminal.out(`  key of the root ${rootKey}: move it to offline storage, as no program needs it\n`);
}
