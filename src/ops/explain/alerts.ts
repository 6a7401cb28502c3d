// Adds, lists, tests and deletes the channels that get alerts. No operation returns a URL.
import { advise, commandFor } from '#model/core/advice.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { AlertChannel, AlertState } from '#model/core/generated.ts';
import { leaderKey } from '#model/core/keys.ts';
import { nextStep } from '#model/explain/advice.ts';
import { alertSecret } from '#model/secrets/secrets.ts';
import type { OpContext } from '#ops/core/context.ts';
import { changeRecord, deleteWithSecret, validated, writeNamed } from '#ops/store/change.ts';
import { idOf } from '#ops/store/kinds.ts';
import { checkExists, readRecord, readRecords } from '#ops/store/read.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { defaultDelayS } from '#plan/explain/problems/alerts.ts';

export interface NewAlertChannel {
  name: string;
  format: AlertChannel['format'];
  /** `https://…`, or for e-mail `smtp://` or `smtps://`, with any password. */
  url: string;
  from?: string | undefined;
  to?: string[] | undefined;
  /** 60 by default. */
  delayS?: number | undefined;
}

export interface ListedAlertChannel extends Omit<AlertChannel, 'test_id' | 'url_version'> {
  /** Number of problems that have an alert, and are not over. */
  open: number;
  failure?: NonNullable<AlertState['failure']>;
}

/**
 * Adds a channel for alerts or for a heartbeat. Replaces a channel of the same name, which keeps its open alerts. A
 * replacement and a heartbeat are saved only after the URL has accepted a test (`tested`). Throws `invalid_argument`,
 * and `api_unreachable` if that test fails.
 * @role operator, changes, secret
 */
export async function addAlertChannel(
  context: SecretsContext,
  input: NewAlertChannel,
): Promise<{ name: string; host: string; tested: boolean }> {
  const { delayS = defaultDelayS, format, from, name, to = [] } = input;
  const url = URL.parse(input.url);
  const schemes = format === 'email' ? ['smtp:', 'smtps:'] : ['https:', 'http:'];
  if (!url?.host || !schemes.includes(url.protocol))
    throw new PhotonError('invalid_argument', 'the URL is invalid', {
      expected: `one that starts with ${schemes.join('// or ')}//`,
    });
  if (format === 'email' ? from === undefined || to.length === 0 : from !== undefined || to.length > 0)
    throw new PhotonError(
      'invalid_argument',
      'the format email needs --from and --to, and the other formats take neither',
    );
  const fields = { name, format, host: url.host, ...(from !== undefined && { from, to }), delay_s: delayS };
  // The URL is not stored yet, so a placeholder takes the place of its version.
  const channel = validated('alert-channel', { ...fields, url_version: '0'.repeat(16) });
  await checkExists(context);
  const exists = (await readRecord(context, 'alert-channel', [name])) !== undefined;
  // Many monitors stay silent until their first heartbeat, so a mistyped URL would never be noticed.
  const tested = exists || format === 'heartbeat';
  const { version } = await withSecrets(context, async (secrets) => {
    const { problem } = tested ? await secrets.test(alertSecret(name), { channel, url: url.href }) : {};
    if (problem === undefined) return secrets.put({ ...alertSecret(name), value: Buffer.from(url.href) });
    const outcome = exists ? 'the channel stays as it was' : 'nothing was saved';
    throw new PhotonError('api_unreachable', `could not send a test to the new URL, so ${outcome}: ${problem}`, {
      where: `alert-channel/${name}`,
      next: 'Check the URL, and that the controllers reach it',
    });
  });
  await writeNamed(context, 'alert-channel', name, encodeRecord({ ...fields, url_version: version }));
  return { name, host: url.host, tested };
}

/** Deletes a channel for alerts. Deletes its URL too. Throws `not_found`. @role operator, changes */
export async function deleteAlertChannel(context: SecretsContext, input: { name: string }): Promise<{ name: string }> {
  const name = idOf('alert-channel', input.name);
  await deleteWithSecret(context, 'alert-channel', name, alertSecret(name));
  return { name };
}

/** Lists the channels for alerts. @role viewer */
export async function listAlertChannels(context: OpContext): Promise<ListedAlertChannel[]> {
  await checkExists(context);
  const channels = await readRecords(context, 'alert-channel');
  return Promise.all(
    channels.map(async ({ test_id: _test, url_version: _version, ...channel }) => {
      const { failure, open = [] } = (await readRecord(context, 'alert-state', [channel.name])) ?? {};
      return { ...channel, open: open.length, ...(failure && { failure }) };
    }),
  );
}

const testTimeoutMs = 120_000;
const progressEveryMs = 10_000;

/**
 * Lets the leading controller send a test, as it sends alerts. Throws `not_found`, `timeout`, and `api_unreachable` if
 * the test fails.
 * @role operator, changes
 */
export async function* testAlertChannel(
  context: OpContext,
  input: { name: string },
): AsyncGenerator<MessageEvent, { name: string }> {
  const { clock, clusterId, random, signal, store } = context;
  const name = idOf('alert-channel', input.name);
  const testId = random.hex(16);
  // The controller sends a test for each new id, and copies the id to the channel's state with the result.
  await changeRecord(context, 'alert-channel', [name], (channel) => ({ ...channel, test_id: testId }));
  const where = `alert-channel/${name}`;
  let nextNoteAtMs = clock.monotonic();
  for (const endMs = nextNoteAtMs + testTimeoutMs; clock.monotonic() < endMs; await clock.sleep(500, signal)) {
    if (clock.monotonic() >= nextNoteAtMs) {
      nextNoteAtMs = clock.monotonic() + progressEveryMs;
      const { kv: leader } = await store.get(leaderKey(clusterId));
      const awaited = leader
        ? 'the leading controller to send the test, and the receiver to respond'
        : 'a controller: none leads';
      yield {
        type: 'note',
        message: `waiting for ${awaited} (${Math.round((endMs - clock.monotonic()) / 1000)} s left)`,
      };
    }
    const { failure, test_id: lastTestId } = (await readRecord(context, 'alert-state', [name])) ?? {};
    if (lastTestId !== testId) continue;
    if (!failure) return { name };
    const next = nextStep('alert_failed', {}, { channel: name });
    throw new PhotonError('api_unreachable', `could not send the test: ${failure.problem}`, { where, next });
  }
  throw new PhotonError('timeout', 'timed out waiting for a controller to send the test', {
    where,
    next: advise`See: ${commandFor('listProblems')}`,
  });
}
