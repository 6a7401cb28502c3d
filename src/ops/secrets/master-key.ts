// Rotates, seals and unseals the master key. Controllers do the work, and finish it even if the caller ends.
import { advise, commandFor } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readValid } from '#ops/store/change.ts';
import { readRecords } from '#ops/store/read.ts';
import { isBound, type KeyAnswer, type KeyRequest, rotationStep } from '#plan/secrets/master-keys.ts';
import { parseShare } from '#plan/secrets/master-key-shares.ts';

export interface KeysContext extends OpContext {
  /**
   * Asks the first controller that answers, or the one with these addresses. Throws `api_unreachable`, and `api_denied`
   * below the role operator.
   */
  askAboutKey: (request: KeyRequest, apis?: readonly string[]) => Promise<KeyAnswer>;
}

const checkMs = 200;
const patienceMs = 600_000;

/**
 * Returns the shares of a new key, which has no effect until `rotateKey` gets them. Throws as `rotateKey`.
 * @role operator, secret
 */
export async function splitNewKey(
  context: KeysContext,
  input: Pick<KeyRequest, 'is_lost'>,
): Promise<{ key_id: string; shares: string[] }> {
  const { key_id: id = '', shares = [] } = await context.askAboutKey({ ...input, action: 'split' });
  return { key_id: id, shares };
}

/**
 * Replaces the master key: by the key of `shares`, which no controller saves, or else by a new one on disk. Yields each
 * step, and returns when no live controller has the previous key. With `is_stolen`, it then replaces the cluster's own
 * keys. `unseals_by_login`: the key is also encrypted for the tang server of the OIDC settings.
 * Throws `invalid_argument`, `conflict` if another rotation replaces this one, and `timeout`.
 * @role operator, changes, secret
 */
export async function* rotateKey(
  context: KeysContext,
  { is_stolen: isStolen, ...input }: Omit<KeyRequest, 'action'> & { is_stolen?: boolean },
): AsyncGenerator<{ step: string }, { key_id: string; unseals_by_login: boolean }> {
  const { clock, signal } = context;
  const { key_id: id = '' } = await context.askAboutKey({ ...input, action: 'rotate' });
  const untilMs = clock.monotonic() + patienceMs;
  for (let last = ''; ; await clock.sleep(checkMs, signal)) {
    const { record } = await readValid(context, 'master-keys', []);
    if ((record.next ?? record.current) !== id)
      throw new PhotonError('conflict', `another rotation has replaced the key ${id}`, {
        next: advise`See: ${commandFor('listAudit')}`,
      });
    const step = rotationStep(record, id, await readRecords(context, 'controller'));
    if (step === undefined) {
      if (isStolen) await context.askAboutKey({ action: 'replace-own' });
      return { key_id: id, unseals_by_login: isBound(record, id) };
    }
    if (clock.monotonic() > untilMs)
      throw new PhotonError('timeout', `timed out while ${step}; the rotation continues`, {
        next: advise`See: ${commandFor('clusterStatus')}${isStolen ? ". Then run the command again: the cluster's own keys are not replaced yet" : ''}`,
      });
    if (step !== last) yield { step };
    last = step;
  }
}

/**
 * Gives shares to all live controllers, which keep them until they have enough. Without shares, it only asks. Throws
 * `invalid_argument`.
 * @role operator, changes, secret
 */
export async function unsealKey(
  context: KeysContext,
  { shares }: { shares: string[] },
): Promise<{ shares_needed: number; warnings: string[] }> {
  for (const share of shares) parseShare(share);
  // The record of a killed controller stays for a moment, beside that of its successor.
  const apis = new Map(
    (await readRecords(context, 'controller')).flatMap(({ api }) => (api.length > 0 ? [[api.join(), api]] : [])),
  );
  const answers = await Promise.allSettled(
    [...apis.values()].map((api) => context.askAboutKey({ action: 'unseal', shares }, api)),
  );
  const needed = answers.flatMap((answer) => (answer.status === 'fulfilled' ? (answer.value.shares_needed ?? []) : []));
  const errors = answers.flatMap((answer) => (answer.status === 'rejected' ? asPhotonError(answer.reason) : []));
  const refusal = errors.find(({ code }) => code !== 'api_unreachable');
  if (needed.length === 0)
    throw (
      refusal ??
      errors[0] ??
      new PhotonError('api_unreachable', 'no controller with an API runs', { next: 'Start one first' })
    );
  // One controller is enough: the others fetch the key from it.
  return {
    shares_needed: Math.min(...needed),
    warnings: errors.map((error) => `a controller has not taken the share: ${error.describe()}`),
  };
}
