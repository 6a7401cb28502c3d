// The error for an operation that a controller lacks, because the client has another release.
import { PhotonError } from '#model/core/errors.ts';

/** `path`: of the operation. */
export function unknownOperation(path: string): PhotonError {
  return new PhotonError('not_found', "the controller's release has no such operation", {
    where: path,
    next: 'Use the CLI of the same release as the controllers, or see their operations at /v1/docs. Any work that this command has started continues',
  });
}

/** The error of release 2.0.0 has nothing but this text that distinguishes it from a missing record. */
const detailOfRelease2 = 'the API has no such path for POST';

/** Checks whether a controller has refused a request for `path` because it lacks that operation. */
export function isUnknownOperation(thrown: unknown, path: string): boolean {
  if (!(thrown instanceof PhotonError) || thrown.code !== 'not_found') return false;
  return thrown.where === path || thrown.message === detailOfRelease2;
}
