// Sends lines to the cluster's receiver of logs.
// Guarantees: ends by a deadline, and follows no redirect. The result has nothing of the URL or of the receiver's
// response.
import { PhotonError } from '#model/core/errors.ts';
import {
  batchBytes,
  type Delivery,
  deliveryMs,
  deliveryOf,
  type LogReceiver,
  type LogStream,
  testStream,
} from '#plan/logs/forwarding.ts';
import { openResponse, readBody } from '#platform/net/http-request.ts';
import type { ClusterPorts } from '#platform/ports.ts';
import { outsideRequestTo } from '#registry/client.ts';

/** Of the body of a refusal. A longer one counts as empty, and the agent then sends fewer lines at once. */
const reasonBounds = { timeoutMs: 3000, maxAnswerBytes: batchBytes };

/** Sends one batch. `receiver`: the value of its secret. Never rejects. */
export async function pushLogs(receiver: Buffer, streams: readonly LogStream[]): Promise<Delivery> {
  try {
    const { headers: own, url: text } = JSON.parse(String(receiver)) as LogReceiver;
    const url = new URL(text);
    const headers = { ...own, 'content-type': 'application/json' };
    const request = { ...outsideRequestTo(url), method: 'POST', headers };
    const { response } = await openResponse(request, deliveryMs, JSON.stringify({ streams }));
    const reasons = response.statusCode === 400 ? await readBody(response, reasonBounds).catch(() => '') : '';
    response.destroy();
    return deliveryOf(response.statusCode ?? 0, reasons);
  } catch (thrown) {
    return {
      problem: `the connection to the receiver failed (${(thrown as NodeJS.ErrnoException).code ?? 'unknown error'})`,
    };
  }
}

/** Sends a test line. Throws `invalid_argument` unless the receiver accepts it. */
export async function checkReceiver(
  { clock, clusterId }: Pick<ClusterPorts, 'clock' | 'clusterId'>,
  receiver: Buffer,
): Promise<void> {
  const { stream, values } = testStream(clock.now());
  const { problem } = await pushLogs(receiver, [{ stream: { ...stream, cluster: clusterId }, values }]);
  if (problem === undefined) return;
  throw new PhotonError('invalid_argument', `could not send a test line: ${problem}; nothing was written`, {
    next: 'Check the login, and that the controllers reach the URL. It ends in /loki/api/v1/push for Loki, and in /insert/loki/api/v1/push for VictoriaLogs',
  });
}
