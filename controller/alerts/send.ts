// Sends one alert to a webhook or to a mail server.
// Guarantees: ends by a deadline; follows no redirect; a password goes to another machine's mail server only over TLS.
// The result has nothing of the URL or of the receiver's answer, which may repeat the URL.
import { urlToHttpOptions } from 'node:url';
import { isLocalHost } from '#model/core/address.ts';
import { count } from '#model/core/count.ts';
import type { AlertChannel } from '#model/core/generated.ts';
import { alertText, alertTitle, isTest, webhookRequest } from '#plan/explain/problems/alert-texts.ts';
import type { Alert } from '#plan/explain/problems/alerts.ts';
import { openResponse } from '#platform/net/http-request.ts';
import { systemClock } from '#platform/time/clock.ts';
import { timeoutError } from '#platform/time/deadline.ts';
import { agentFor, knownCas } from '#registry/client.ts';

export interface Delivery {
  clusterId: string;
  channel: Pick<AlertChannel, 'format' | 'from' | 'name' | 'to'>;
  url: string;
  alert: Alert;
}

const timeoutMs = 30_000;

/** Sends an alert, and returns why it did not arrive; undefined if the receiver has confirmed it. Never rejects. */
export async function sendAlert(delivery: Delivery): Promise<string | undefined> {
  const { alert, channel, clusterId } = delivery;
  try {
    const url = new URL(delivery.url);
    if (channel.format === 'email') return await mail(url, delivery);
    const { body, headers, method } = webhookRequest(channel.format, clusterId, alert);
    const tls = url.protocol === 'https:' && { agent: agentFor(url), ca: knownCas() };
    const { response } = await openResponse({ ...urlToHttpOptions(url), ...tls, method, headers }, timeoutMs, body);
    response.destroy();
    const { statusCode: status = 0 } = response;
    return status >= 200 && status < 300 ? undefined : `it answered ${status}`;
  } catch (thrown) {
    const { code = 'unknown error', responseCode } = thrown as { code?: string; responseCode?: number };
    return responseCode === undefined ? `the connection failed (${code})` : `it answered ${responseCode} (${code})`;
  }
}

async function mail(url: URL, { alert, channel, clusterId }: Delivery): Promise<string | undefined> {
  const { createTransport } = await import('nodemailer');
  const host = urlToHttpOptions(url).hostname ?? '';
  const [secure, isLocal, hasLogin] = [url.protocol === 'smtps:', isLocalHost(host), url.username !== ''];
  // Never passes the URL itself: nodemailer reads options from its query, which can start a program.
  const transport = createTransport({
    host,
    port: Number(url.port || (secure ? 465 : 587)),
    secure,
    ignoreTLS: isLocal,
    requireTLS: hasLogin && !isLocal,
    tls: { ca: knownCas() },
    socketTimeout: timeoutMs,
    connectionTimeout: timeoutMs,
    ...(hasLogin && { auth: { user: decodeURIComponent(url.username), pass: decodeURIComponent(url.password) } }),
  });
  const late = Promise.withResolvers<never>();
  const cancel = systemClock.deadline(timeoutMs, () => late.reject(timeoutError(timeoutMs)));
  const sending = transport.sendMail({
    from: channel.from ?? '',
    to: channel.to ?? [],
    subject: alertTitle(clusterId, alert),
    text: alertText(alert),
    messageId: `<${alert.id}@${clusterId}.photoncloud.invalid>`,
    headers: { 'auto-submitted': 'auto-generated' },
  });
  const { rejected } = await Promise.race([sending, late.promise]).finally(cancel);
  // For an alert, one recipient is enough: another attempt would repeat it for the others.
  return isTest(alert) && rejected.length > 0 ? `it refused ${count(rejected.length, 'recipient')}` : undefined;
}
