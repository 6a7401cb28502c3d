// Reasons that are about moves of data. `volume`: the service and slot.
import { bytesText } from '#model/bytes.ts';
import { row } from './row.ts';

const move = { volume: 'text', from: 'text?', to: 'text' } as const;
const ended = { ...move, problem: 'text?' } as const;
/** `volumes`: the new ones, if the data in use stays. */
const restore = { volume: 'text', to: 'text', volumes: 'texts?' } as const;

const phaseTexts: Readonly<Record<string, string>> = {
  pending: 'waiting for a controller',
  preparing: 'checking the space and pulling the images',
  checking: 'checking the copy there',
  stopping: 'stopping its services',
  finishing: 'copying the rest and comparing',
  starting: 'starting its services',
};

export const moveReasons = {
  held_for_move: row({ to: 'text' }, ({ to }) => `it does not run until its data has moved to node ${to}`),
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
    ({ bytes, bytes_per_s: rate, copied_bytes: copied, expected_stop_s: stopS, pass = 1, phase, problem, to, volume }) => {
      const parts = [
        copied === undefined ? (phaseTexts[phase] ?? phase) : `copied ${bytesText(copied)} of ${bytesText(bytes) || 'its data'}`,
        pass > 1 ? `pass ${pass}` : '',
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
  /** With `revision`, the data is restored. */
  held_for_restore: row({ to: 'text', service: 'text?', revision: 'text?' }, ({ revision, service, to }) =>
    revision === undefined
      ? `it does not run until its data is restored on node ${to}`
      : `it does not run on the restored data until ${service} has returned to revision ${revision}`,
  ),
  data_not_restored: row({ volume: 'text' }, ({ volume }) => `the data of ${volume} was lost with its machine, and is not restored yet`),
  path_not_restored: row(
    { path: 'text', node: 'text' },
    ({ node, path }) => `${path} is in no backup, and is missing or empty on node ${node}`,
  ),
  restoring: row(
    { ...restore, phase: 'text', bytes: 'number?', copied_bytes: 'number?', problem: 'text?', revision: 'text?' },
    ({ bytes, copied_bytes: copied, phase, problem, revision, to, volume, volumes }) => {
      const read = copied === undefined ? 'reading the backup' : `read ${bytesText(copied)} of ${bytesText(bytes) || 'the backup'}`;
      const doing = volumes && phase === 'starting' ? 'creating the volume' : phaseTexts[phase];
      const state = revision === undefined ? (doing ?? read) : `waiting for the return to revision ${revision}`;
      return `restoring ${volume} on ${to}: ${state}${problem === undefined ? '' : `; ${problem}`}`;
    },
  ),
  restore_failed: row(
    { ...restore, problem: 'text?' },
    ({ problem = 'no reason is recorded', to, volume }) => `could not restore ${volume} on ${to}: ${problem}`,
  ),
  /** `problem`: the volumes that the backup lacks. */
  restore_done: row(
    { ...restore, from: 'text?', backup_at: 'text?', bytes: 'number?', problem: 'text?' },
    ({ backup_at: at, from, problem, to, volume, volumes }) => {
      const how = problem === undefined ? 'restored' : `only partly restored (${problem})`;
      const kept = from === undefined ? '' : `; any previous data stays on ${from}`;
      return `${volume} is ${how} on ${to}${volumes ? ` as ${volumes.join(', ')}` : ''}, from the backup${at ? ` of ${at}` : ''}${kept}`;
    },
  ),
  /** `volume`: its name or path. */
  copy_diverged: row(
    { volume: 'text', node: 'text' },
    ({ node, volume }) =>
      `the copy of ${volume} on node ${node} is diverged: its service continued on older data while the node was lost, so this copy may have writes that no other has`,
  ),
  /** `volume`: the name or path of a marked copy; `name`: that of the new volume. */
  cloning: row({ volume: 'text', name: 'text', to: 'text', phase: 'text', problem: 'text?' }, ({ name, phase, problem, to, volume }) => {
    const verb = phase === 'done' ? 'copied' : phase === 'failed' || phase === 'cancelled' ? 'could not copy' : 'copying';
    return `${verb} ${volume} on ${to} into the volume ${name}${problem === undefined ? '' : `: ${problem}`}`;
  }),
  /** `slots`: all whose records bind the instance to the node. */
  data_on_deleted_node: row(
    { volume: 'text', node: 'text', slots: 'texts' },
    ({ node, volume }) => `the data of ${volume} is on node ${node}, which is deleted`,
  ),
  /** `problem`: why `recover` starts no restore. */
  data_on_failed_node: row(
    { volume: 'text', node: 'text', backup_at: 'text?', problem: 'text?' },
    ({ backup_at: at, node, problem, volume }) => {
      const backup = at === undefined ? 'no backup is recorded' : `its last backup is from ${at}`;
      return `the data of ${volume} is on node ${node}, which is failed; ${backup}${problem === undefined ? '' : `; recover waits: ${problem}`}`;
    },
  ),
} as const;
