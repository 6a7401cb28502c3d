// Reasons that are about the forwarding of logs.
import { advise, commandFor } from '#model/core/advice.ts';
import { row } from '#model/core/reason-row.ts';

export const logReasons = {
  log_forwarding_failed: row(
    { problem: 'text' },
    ({ problem }) => `could not forward logs: ${problem}; the agent retries from the same line`,
    advise`check the receiver, or set another one: ${commandFor('enableLogForwarding', { url: 'URL' })}`,
  ),
  logs_late: row(
    { delay: 'text' },
    ({ delay }) =>
      `the forwarding of logs is more than ${delay} behind; lines that the node deletes meanwhile are lost`,
    'check whether the receiver is slow or limits its rate, and whether an app floods its output',
  ),
  logs_lost: row(
    { problem: 'text' },
    ({ problem }) => `the receiver of logs lacks lines: ${problem}`,
    advise`check the limits of the receiver, and whether it keeps up: ${commandFor('logForwardingStatus')}. This warning ends an hour after the last loss`,
  ),
} as const;
