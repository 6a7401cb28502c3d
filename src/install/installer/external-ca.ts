// The two steps of `install` with an external CA: the request, and its answer.
// Guarantees: a flag that would have no effect is refused. While a request is open, `install` creates no self-signed
// CA.
import { commandLine } from '#model/core/advice.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import { installPaths } from '#model/install/installation.ts';
import type { Authorities } from '#pki/ca/authority.ts';
import {
  acceptAnswer,
  describeRequest,
  hasAnswer,
  readAnswer,
  refuseOpenRequest,
  writeRequest,
} from '#pki/ca/ca-request.ts';
import type { InstallRequest } from '#plan/install/install.ts';
import { apiInMesh } from '#plan/install/wireguard.ts';
import type { InstallHost } from '#install/context.ts';

export interface ExternalCaFlags {
  /** File for the request. */
  caCsr?: string;
  /** Files with the answer. */
  signedCa?: string[];
}

const place = { caDir: installPaths.ca };

/**
 * Returns the CA that a new cluster gets from `--signed-ca`; otherwise undefined. Writes nothing. Throws
 * `invalid_argument` if a signing request is open but unanswered, or if the flags would have no effect because the
 * cluster exists.
 */
export async function readExternalCa(
  { caCsr, signedCa }: ExternalCaFlags,
  { clusterId, ip, mesh }: InstallRequest,
  createsCluster: boolean,
): Promise<Authorities | undefined> {
  const signedCertificates = signedCa && (await readAnswer(signedCa));
  if (createsCluster) {
    if (signedCertificates)
      return acceptAnswer(place, signedCertificates, {
        clusterId,
        names: mesh ? apiInMesh(mesh.place).names : [ip],
        now: Date.now(),
      });
    if (caCsr === undefined) refuseOpenRequest(place);
    return undefined;
  }
  // The same command continues an interrupted installation.
  if (signedCertificates ? await hasAnswer(place, signedCertificates) : caCsr === undefined) return undefined;
  const flag = signedCertificates ? '--signed-ca' : '--ca-csr';
  throw new PhotonError(
    'invalid_argument',
    `${flag} would have no effect: the cluster ${clusterId} exists, and has a CA`,
    {
      next: `Omit the flag. To replace the CA: ${commandLine('rotateCa')} ${flag} FILE`,
    },
  );
}

/** Writes the request, and prints the next steps. Returns the exit code. */
export async function requestExternalCa(
  terminal: InstallHost['terminal'],
  clusterId: string,
  file: string,
): Promise<number> {
  const request = await writeRequest(place, clusterId, file);
  terminal.out(describeRequest(request, `${commandLine('install')} --cluster ${clusterId}`));
  terminal.out('Add the other flags of this command again. The cluster is not installed yet.\n');
  return exitCodes.done;
}
