// Sends one alert to a webhook or to a mail server.
// Guarantees: ends by a deadline, and so does its connection; reads a bounded response; follows no redirect; a password
// goes to another machine's mail server only over TLS.
// The result has nothing of the URL or of the receiver's answer, which may repeat the URL.
import { once } from 'node:events';
import { connect } from 'node:net';
import { urlToHttpOptions } from 'node:url';
import { isLocalHost } from '#model/core/address.ts';
import { count } from '#model/core/count.ts';
import type { AlertChannel } from '#model/core/generated.ts';
import { alertText, alertTitle, isTest, webhookRequest } from '#plan/explain/problems/alert-texts.ts';
import type { Alert } from '#plan/explain/problems/alerts.ts';
import { openResponse } from '#platform/net/http-request.ts';
import { trustedContext } from '#platform/net/machine-cas.ts';
import { systemClock } from '#platform/time/clock.ts';
import { timeoutError } from '#platform/time/deadline.ts';
import { outsideRequestTo } from '#registry/client.ts';

export interface Delivery {
  clusterId: string;
  channel: Pick<AlertChannel, 'format' | 'from' | 'name' | 'to'>;
  url: string;
  alert: Alert;
}

const timeoutMs = 30_000;
/**
 * Of an incomplete response of a mail server; one more read from the socket may complete it. nodemailer keeps up to
 * 1,000 responses that nothing has asked for.
 */
const maxResponseBytes = 8192;

/** Sends an alert, and returns why it did not arrive; undefined if the receiver has confirmed it. Never rejects. */
export async function sendAlert(delivery: Delivery): Promise<string | undefined> {
  const { alert, channel, clusterId } = delivery;
  try {
    const url = new URL(delivery.url);
    if (channel.format === 'email') return await mail(url, delivery);
    const { body, headers, method } = webhookRequest(channel.format, clusterId, alert);
    const { response } = await openResponse({ ...outsideRequestTo(url), method, headers }, timeoutMs, body);
    response.destroy();
    const { statusCode: status = 0 } = response;
    return status >= 200 && status < 300 ? undefined : `it answered ${status}`;
  } catch (thrown) {
    const { code = 'unknown error', responseCode } = thrown as { code?: string; responseCode?: number };
    return responseCode === undefined ? `the connection failed (${code})` : `it answered ${responseCode} (${code})`;
  }
}

/**
 * Sends an alert by SMTP. Returns a problem only if a test mail had refused recipients; other failures throw. Opens the
 * connection itself: nodemailer would keep it after the deadline.
 */
async function mail(url: URL, delivery: Delivery): Promise<string | undefined> {
  const { createTransport } = await import('nodemailer');
  const host = urlToHttpOptions(url).hostname ?? '';
  const secure = url.protocol === 'smtps:';
  const isLocal = isLocalHost(host);
  const hasLogin = url.username !== '';
  const socket = connect(Number(url.port || (secure ? 465 : 587)), host);
  const failed = Promise.withResolvers<never>();
  socket.on('error', failed.reject);
  const cancel = systemClock.deadline(timeoutMs, () => failed.reject(timeoutError(timeoutMs)));
  try {
    await Promise.race([once(socket, 'connect'), failed.promise]);
    // Never passes the URL itself: nodemailer reads options from its query, which can start a program.
    const transport = createTransport({
      connection: socket,
      maxResponseSize: maxResponseBytes,
      host,
      secure,
      ignoreTLS: isLocal,
      requireTLS: hasLogin && !isLocal,
      tls: { secureContext: trustedContext() },
      ...(hasLogin && { auth: { user: decodeURIComponent(url.username), pass: decodeURIComponent(url.password) } }),
    });
    const { rejected } = await Promise.race([transport.sendMail(messageOf(delivery)), failed.promise]);
    // For an alert, one recipient is enough: another attempt would repeat it for the others.
    if (!isTest(delivery.alert) || rejected.length === 0) return undefined;
    return `it refused ${count(rejected.length, 'recipient')}`;
  } finally {
    cancel();
    socket.destroy();
  }
}

function messageOf({ alert, channel, clusterId }: Delivery) {
  return {
    from: channel.from ?? '',
    to: channel.to ?? [],
    subject: alertTitle(clusterId, alert),
    text: alertText(alert),
    messageId: `<${alert.id}@${clusterId}.photoncloud.invalid>`,
    headers: { 'auto-submitted': 'auto-generated' },
  };
}
