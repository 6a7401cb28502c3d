// Formats an alert for each kind of receiver.
// Guarantees: pure. Text from nodes and apps reaches no header, starts no line and is no markup; each message has a
// bounded length.
import { commandLine } from '#model/core/advice.ts';
import { count } from '#model/core/count.ts';
import type { AlertChannel, AlertState } from '#model/core/generated.ts';

type Alert = NonNullable<AlertState['pending']>;

/** Shortens a text to one line without control and invisible characters. */
export function plainText(text: string, maxLength: number): string {
  const line = text.replaceAll(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, ' ');
  return (line.length > maxLength ? `${line.slice(0, maxLength - 1)}…` : line).toWellFormed();
}

export const isTest = (alert: Alert): boolean => alert.firing_count + alert.resolved_count === 0;

/** Returns the title of an alert. Its only variable parts are the cluster's id and numbers. */
export function alertTitle(cluster: string, alert: Alert): string {
  const { firing, firing_count: started, resolved_count: ended } = alert;
  const critical = firing[0]?.severity === 'critical' ? 'CRITICAL, ' : '';
  const parts = [started > 0 ? critical + count(started, 'problem') : [], ended > 0 ? `${ended} resolved` : []].flat();
  return `PhotonCloud ${cluster}: ${isTest(alert) ? 'test' : parts.join(', ')}`;
}

/** ntfy turns a message of over 4,096 bytes into an attachment. */
const maxBytes = 3800;

/** Renders an alert as plain text, with as many problems as fit. */
export function alertText(alert: Alert): string {
  const entries = [
    ...alert.firing.map(
      (problem) =>
        `${problem.severity} ${problem.subject}, since ${problem.since}: ${problem.message}\n  do: ${problem.advice}\n`,
    ),
    ...alert.resolved.map(({ reason, subject }) => `resolved ${subject}: ${reason}\n`),
  ];
  let bytes = 0;
  const shown = entries.filter((entry) => (bytes += new TextEncoder().encode(entry).length) <= maxBytes);
  const more = alert.firing_count + alert.resolved_count - shown.length;
  const rest = more > 0 ? `and ${more} more: ${commandLine('listProblems')}\n` : '';
  return `${isTest(alert) ? 'Alerts reach this channel.\n' : shown.join('')}${rest}id ${alert.id}`;
}

/** Returns the request for a webhook or a monitor. */
export function webhookRequest(
  format: Exclude<AlertChannel['format'], 'email'>,
  cluster: string,
  alert: Alert,
): { method: 'GET' | 'POST'; headers: Record<string, string>; body?: string } {
  // The one method that all common monitors accept.
  if (format === 'heartbeat') return { method: 'GET', headers: {} };

  const method = 'POST';
  const title = alertTitle(cluster, alert);
  const headers = { 'content-type': 'application/json', 'idempotency-key': alert.id };
  if (format === 'json') return { method, headers, body: JSON.stringify({ cluster, title, ...alert }) };
  if (format === 'ntfy') {
    const priority = alert.firing[0]?.severity === 'critical' ? 'high' : 'default';
    return {
      method,
      headers: { ...headers, 'content-type': 'text/plain; charset=utf-8', title, priority },
      body: alertText(alert),
    };
  }
  // Servers that imitate Slack ignore `mrkdwn`, and notify at a bare @channel.
  const escaped = alertText(alert).replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');
  // A zero-width space after `@` and within `](` prevents mentions and Markdown links.
  const text = `${title}\n${escaped.replaceAll(/@|\](?=\()/g, '$&\u200b')}`;
  return { method, headers, body: JSON.stringify({ text, mrkdwn: false, unfurl_links: false, unfurl_media: false }) };
}
