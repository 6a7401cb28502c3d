// Reasons that are about moves of data. `volume`: the service and slot.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { bytesText } from '#model/core/bytes.ts';
import { phaseTexts } from '#model/core/phrases.ts';
import { type About, row } from '#model/core/reason-row.ts';

function moveAgain(_: About, { to, volume }: { to: string; volume: string }): Advice {
  return advise`run ${commandFor('moveVolume', { name: volume, to })}, or drain its node again`;
}

const move = { volume: 'text', from: 'text?', to: 'text' } as const;

const ended = { ...move, problem: 'text?' } as const;

export const moveReasons = {
  held_for_move: row(
    { to: 'text' },
    ({ to }) => `it does not run until its data has moved to node ${to}`,
    advise`nothing: it starts when the move has ended. To see its progress: ${commandFor('listActivities', { kind: 'move' })}`,
    'notice',
  ),
  moving: row(
    {
      ...ended,
      phase: 'text',
      pass: 'number?',
      bytes: 'number?',
      copied_bytes: 'number?',
      bytes_per_s: 'number?',
      expected_stop_s: 'number?',
    },
    ({
      bytes,
      bytes_per_s: rate,
      copied_bytes: copied,
      expected_stop_s: stopS,
      pass = 1,
      phase,
      problem,
      to,
      volume,
    }) => {
      const parts = [
        copied === undefined
          ? (phaseTexts[phase] ?? phase)
          : `copied ${bytesText(copied)} of ${bytesText(bytes) || 'its data'}`,
        pass > 1 ? `pass ${pass}` : '',
        rate ? `${bytesText(rate)}/s` : '',
        stopS === undefined || phase === 'starting' ? '' : `expected stop ${stopS} s`,
      ];
      return `${volume} moves to ${to}: ${parts.filter((part) => part !== '').join(', ')}${problem === undefined ? '' : `; ${problem}`}`;
    },
    (_, { volume }) =>
      advise`nothing: it continues by itself. To cancel it: ${commandFor('cancelActivity', { kind: 'move', name: volume })}`,
  ),
  move_queued: row(
    { volume: 'text' },
    ({ volume }) => `${volume} moves after other data of its node`,
    'nothing: it continues by itself',
    'notice',
  ),
  move_refused: row(
    { volume: 'text', problem: 'text', advice: 'text' },
    ({ problem, volume }) => `${volume} can't move: ${problem}`,
    'see what keeps the data on its node',
  ),
  move_failed: row(
    ended,
    ({ problem = 'no reason is recorded', to, volume }) => `could not move ${volume} to ${to}: ${problem}`,
    (about, details) => advise`the data is still where it was. Remove the cause, then ${moveAgain(about, details)}`,
  ),
  move_cancelled: row(
    ended,
    ({ problem = 'it was cancelled', to, volume }) => `${volume} did not move to ${to}: ${problem}`,
    moveAgain,
  ),
  /** Without `stop_s`, no service has become ready. */
  move_done: row(
    { ...move, bytes: 'number?', stop_s: 'number?' },
    ({ bytes, from, stop_s: stopS, to, volume }) => {
      const figures = [bytesText(bytes), stopS === undefined ? '' : `stopped for ${stopS} s`]
        .filter((part) => part !== '')
        .join(', ');
      return `${volume} moved${from === undefined ? '' : ` from ${from}`} to ${to}${figures === '' ? '' : `: ${figures}`}`;
    },
    'nothing',
  ),
  /** `slots`: as `SERVICE/SLOT`. `problem`: why the step waits. */
  rebalancing: row(
    { slots: 'texts', from: 'text', to: 'text', problem: 'text?' },
    ({ from, problem, slots, to }) =>
      `a rebalance moves ${slots.join(', ')} from ${from} to ${to}${problem ? `; it waits: ${problem}` : ''}`,
    advise`nothing: it continues by itself. To cancel it: ${commandFor('cancelActivity', { kind: 'rebalance' })}`,
  ),
} as const;
