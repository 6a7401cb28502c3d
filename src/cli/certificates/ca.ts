// cert init, cert rotate-ca: creates the keys of a CA in the CA directory, and has them recorded in the cluster.
// Guarantees: keys and PEM data never reach the store or the terminal.
import { commandLine } from '#model/core/advice.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import type { CaStatus } from '#ops/certificates/ca.ts';
import { listGenerations } from '#pki/ca/authority.ts';
import { generationFacts } from '#pki/ca/authority-record.ts';
import { closeRequest, describeRequest, refuseOpenRequest, writeRequest } from '#pki/ca/ca-request.ts';
import { constraintWarnings } from '#pki/ca/external.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import { type AuthorityRecord, signingCa } from '#plan/certificates/ca-record.ts';
import { hostsOfUrls } from '#plan/network/wireguard/addresses.ts';
import type { Context, DirectContext } from '#cli/core/context.ts';
import { ageOf } from '#cli/output/columns.ts';
import { printResult, printText, printWarnings } from '#cli/output/result.ts';
import { visible } from '#platform/terminal.ts';
import {
  type CaOptions,
  type Generation,
  nextGeneration,
  recordFirstKeys,
  recordGeneration,
  signedGeneration,
} from './ca-generation.ts';
import { validRecords } from './certificates.ts';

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

/** Where the next CA comes from; by default the cluster creates it. */
export interface RotationOptions extends CaOptions {
  /** File for a request to an external PKI. */
  caCsr?: string | undefined;
  /** Files with the answer of that PKI. */
  signedCa?: string[] | undefined;
  /** The cluster creates it, even if its CA is external or a request is open. */
  selfSigned?: boolean | undefined;
}

/** Creates and publishes the next CA, or writes the request for it. */
export async function rotateCa(context: Context, options: RotationOptions): Promise<number> {
  const { terminal } = context;
  const { caCsr, selfSigned, signedCa: files } = options;
  const caIds = await listGenerations(options.caDir).catch(() => []);
  const known = await context.ops.checkCaRotation({ directory: options.caDir, caIds });
  if (caCsr !== undefined) {
    // An interrupted run may have left the key of a CA that is in use.
    await closeRequest(options);
    const request = await writeRequest(options, context.clusterId, caCsr);
    printText(context, request, () => describeRequest(request, commandLine('rotateCa')));
    return exitCodes.done;
  }
  if (!files && !selfSigned) refuseSelfSigned(options, known);
  const generation = await (files
    ? signedGeneration(context, options, { files, known, names: await apiNames(context) })
    : nextGeneration(context, options, known));
  await recordGeneration(generation, (facts) => context.ops.startCaRotation(facts));
  if (files) {
    await closeRequest(options);
    printWarnings(context, { warnings: constraintWarnings(generation.authorities.issuing) });
  }
  printResult(context, generationFields(generation), () => {
    terminal.out(`the next CA is published; it signs once every node trusts it\n`);
    printGeneration(context, generation);
    terminal.out(
      `Copy that directory into the CA directory of every other controller: ${commandLine('syncControlPlane')}\n`,
    );
    terminal.out(`To see the progress: ${commandLine('caRotationStatus')}\n`);
  });
  return exitCodes.done;
}

/** Throws `invalid_argument` if the cluster has an external CA, or has asked for one. */
function refuseSelfSigned(options: CaOptions, authorities: AuthorityRecord[]): void {
  const issuer = signingCa({ authorities })?.external_issuer;
  if (issuer === undefined) return refuseOpenRequest(options);
  throw new PhotonError(
    'invalid_argument',
    `the CA of this cluster is signed by ${issuer}, and the next one would be self-signed`,
    {
      next: 'Write a request for that PKI with --ca-csr FILE, then give its answer with --signed-ca FILE. To leave the PKI, add --self-signed',
    },
  );
}

/**
 * Returns the host names and addresses of the API. Throws `not_found` without a running controller, which alone knows
 * its own.
 */
async function apiNames(context: Context): Promise<string[]> {
  const [controllers, [meta]] = await Promise.all([
    validRecords(context, 'controller'),
    validRecords(context, 'cluster'),
  ]);
  const hosts = hostsOfUrls(controllers.flatMap(({ api }) => api));
  if (hosts.length > 0) return [...new Set([...hosts, meta?.floating_address ?? []].flat())];
  throw new PhotonError(
    'not_found',
    'no controller is running, so the certificate cannot be checked against the names of the API',
    {
      next: 'Start photoncloud-controller, then run the command again',
    },
  );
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

/** Prints the step of a CA rotation and what it waits for, or the signing CA if there is no rotation. */
function printRotation({ clock, terminal }: Context, { signing, signing_since: since = '', rotation }: CaStatus): void {
  if (!rotation) {
    terminal.out(
      signing
        ? `no rotation is in progress; the CA ${signing} signs (for ${ageOf(since, clock.now())})\n`
        : 'no CA signs\n',
    );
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
  const { external_issuer: issuer, not_after: end } = generationFacts(authorities).issuing;
  if (issuer !== undefined) terminal.out(`  signed by       ${visible(issuer)}\n  valid until     ${end}\n`);
  if (rootKey !== undefined)
    terminal.out(`  key of the root ${rootKey}: move it to offline storage, as no program needs it\n`);
}
