// Reasons that are about stacks.
import { row } from '#model/core/reason-row.ts';

export const stackReasons = {
  held_for_takeover: row(
    { stack: 'text', node: 'text' },
    ({ node }) => `it does not run until the containers of Docker Compose on ${node} have stopped`,
    (_about, { stack }) => `nothing: it starts then. To cancel the takeover: photoncloud-ctl stack hand-back ${stack}`,
    'notice',
  ),
  taking_over: row(
    { stack: 'text', progress: 'text' },
    ({ progress, stack }) => `the takeover of the stack ${stack} has not ended: ${progress}`,
    'nothing: it continues by itself. To see its progress: photoncloud-ctl get takeovers',
    'notice',
  ),
  takeover_failed: row(
    { stack: 'text', problem: 'text' },
    ({ problem, stack }) => `the takeover of the stack ${stack} has failed, and its old containers are as before: ${problem}`,
    (_about, { stack }) =>
      `fix the cause, and run the command again. To acknowledge it instead: photoncloud-ctl delete takeover ${stack} --force`,
  ),
  hand_back_failed: row(
    { stack: 'text', node: 'text', problem: 'text' },
    ({ node, problem, stack }) => `the stack ${stack} is deleted, but not all old containers on ${node} run: ${problem}`,
    (_about, { stack }) => `fix the cause, and run: photoncloud-ctl stack hand-back ${stack}`,
    'critical',
  ),
} as const;
