// Reasons that are about moves of data. `volume`: the service and slot.
import { bytesText } from '#model/bytes.ts';
import { row } from './row.ts';

const move = { volume: 'text', from: 'text?', to: 'text' } as const;
const ended = { ...move, problem: 'text?' } as const;

const phaseTexts: Readonly<Record<string, string>> = {
  pending: 'waiting for a controller',
  preparing: 'checking the space and pulling the images',
  stopping: 'stopping its services',
  finishing: 'copying the rest and comparing',
  starting: 'starting its services',
};

export const moveReasons = {
  held_for_move: row({ to: 'text' }, ({ to }) => `it does not run until its data has moved to node ${to}`),
  moving: row(
    { ...ended, phase: 'text', bytes: 'number?', copied_bytes: 'number?', bytes_per_s: 'number?', expected_stop_s: 'number?' },
    ({ bytes, bytes_per_s: rate, copied_bytes: copied, expected_stop_s: stopS, phase, problem, to, volume }) => {
      const parts = [
        copied === undefined ? (phaseTexts[phase] ?? phase) : `copied ${bytesText(copied)} of ${bytesText(bytes) || 'its data'}`,
        rate ? `${bytesText(rate)}/s` : '',
        stopS === undefined || phase === 'starting' ? '' : `expected stop ${stopS} s`,
      ];
      return `${volume} moves to ${to}: ${parts.filter((part) => part !== '').join(', ')}${problem === undefined ? '' : `; ${problem}`}`;
    },
  ),
  move_queued: row({ volume: 'text' }, ({ volume }) => `${volume} moves after other data of its node`),
  move_refused: row({ volume: 'text', problem: 'text', advice: 'text' }, ({ problem, volume }) => `${volume} can't move: ${problem}`),
  move_failed: row(ended, ({ problem = 'no reason is recorded', to, volume }) => `could not move ${volume} to ${to}: ${problem}`),
  move_cancelled: row(ended, ({ problem = 'it was cancelled', to, volume }) => `${volume} did not move to ${to}: ${problem}`),
  /** Without `stop_s`, no service has become ready. */
  move_done: row({ ...move, bytes: 'number?', stop_s: 'number?' }, ({ bytes, from, stop_s: stopS, to, volume }) => {
    const figures = [bytesText(bytes), stopS === undefined ? '' : `stopped for ${stopS} s`].filter((part) => part !== '').join(', ');
    return `${volume} moved${from === undefined ? '' : ` from ${from}`} to ${to}${figures === '' ? '' : `: ${figures}`}`;
  }),
} as const;
