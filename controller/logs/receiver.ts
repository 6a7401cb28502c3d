// Sends lines to the cluster's receiver of logs.
// Guarantees: ends by a deadline, and follows no redirect. The result has nothing of the URL or of the receiver's answer.
import { createSecureContext, type SecureContext } from 'node:tls';
import { urlToHttpOptions } from 'node:url';
import { PhotonError } from '#model/core/errors.ts';
import { type Delivery, deliveryMs, deliveryOf, type LogReceiver, type LogStream, nanosecondsOf } from '#plan/logs/forwarding.ts';
import { openResponse } from '#platform/net/http-request.ts';
import type { ClusterPorts } from '#platform/ports.ts';
import { agentFor, knownCas } from '#registry/client.ts';

/** Created once: parsing all CAs would block the event loop for each batch. */
let trusted: SecureContext | undefined;

/** Sends one batch. `receiver`: the value of its secret. Never rejects. */
export async function pushLogs(receiver: Buffer, streams: readonly LogStream[]): Promise<Delivery> {
  try {
    const { headers: own, url: text } = JSON.parse(String(receiver)) as LogReceiver;
    const [url, headers] = [new URL(text), { ...own, 'content-type': 'application/json' }];
    const tls = url.protocol === 'https:' && { agent: agentFor(url), secureContext: (trusted ??= createSecureContext({ ca: knownCas() })) };
    const request = { ...urlToHttpOptions(url), ...tls, method: 'POST', headers };
    const { response } = await openResponse(request, deliveryMs, JSON.stringify({ streams }));
    response.destroy();
    return deliveryOf(response.statusCode ?? 0);
  } catch (thrown) {
    return { problem: `the connection to the receiver failed (${(thrown as NodeJS.ErrnoException).code ?? 'unknown error'})` };
  }
}

/** Sends a test line. Throws `invalid_argument` unless the receiver accepts it. */
export async function checkReceiver({ clock, clusterId }: Pick<ClusterPorts, 'clock' | 'clusterId'>, receiver: Buffer): Promise<void> {
  const line: LogStream['values'][number] = [nanosecondsOf(Math.floor(clock.now())), 'test of log forwarding'];
  const { problem } = await pushLogs(receiver, [{ stream: { cluster: clusterId, program: 'controller' }, values: [line] }]);
  if (problem === undefined) return;
  throw new PhotonError('invalid_argument', `could not send a test line: ${problem}; nothing was written`, {
    next: 'Check the login, and that the controllers reach the URL. It ends in /loki/api/v1/push for Loki, and in /insert/loki/api/v1/push for VictoriaLogs',
  });
}
