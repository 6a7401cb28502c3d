// Reasons that are about alerts.
import { advise, commandFor } from '#model/core/advice.ts';
import { row } from '#model/core/reason-row.ts';

export const alertReasons = {
  alert_failed: row(
    { channel: 'text', problem: 'text' },
    ({ channel, problem }) => `could not send to the channel ${channel}: ${problem}`,
    (_, { channel }) =>
      advise`check the receiver, or add the channel again with another URL; then run ${commandFor('testAlertChannel', { name: channel })}`,
  ),
} as const;
