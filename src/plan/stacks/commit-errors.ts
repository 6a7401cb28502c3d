// Says why a commit could not be fetched, built or deployed. Pure.
// Guarantees: the result, which viewers and alerts read, has no text of the error: that may quote a variable.
import type { ErrorCode } from '#model/core/errors.ts';
import { commonFaultIn } from '#plan/core/common-faults.ts';

const causes: Partial<Record<ErrorCode, string>> = {
  git_unreachable: 'the builder does not reach the git server',
  git_denied: 'the git server refuses the credentials',
  host_key_changed: 'the host key of the git server has changed',
  not_found: 'the commit, or a secret that it needs, does not exist',
  image_missing: 'could not get an image from its registry',
  api_unreachable: 'no builder responds',
  engine_unreachable: "the builder's Docker does not respond",
  engine_failed: 'the builder could not start Docker for the build',
  disk_full: "the builder's disk is full",
  timeout: 'the builder has timed out',
};

/** Returns the cause of an error of a commit. */
export function describeCommitError({ code, message: text }: { code: ErrorCode; message: string }): string {
  if (code !== 'process_failed') return causes[code] ?? `could not deploy the commit (${code})`;

  // The last line of BuildKit.
  const [, exitCode] = /did not complete successfully: exit code: (\d{1,3})$/.exec(text) ?? [];
  const cause = exitCode === undefined ? commonFaultIn(text) : `a RUN step has exited with code ${exitCode}`;
  return cause === undefined ? 'its build has failed' : `its build has failed: ${cause}`;
}
