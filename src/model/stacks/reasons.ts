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
  second_writer: row(
    { containers: 'texts', services: 'texts', problem: 'text' },
    ({ containers, problem, services }) =>
      `the data of ${services.join(', ')} has a second writer: could not kill the container ${containers.join(', ')} of Docker Compose: ${problem}`,
    'kill it on the node now, with docker kill. Then check the data, and restore a backup if it is damaged',
    'critical',
  ),
  second_writer_killed: row(
    { containers: 'texts', services: 'texts' },
    ({ containers, services }) =>
      `the data of ${services.join(', ')} had a second writer within the last day: the agent kills the container ${containers.join(', ')} of Docker Compose when it starts`,
    'check the data, and restore a backup if it is damaged. Do not run docker compose up again, and disable any unit or cron job that does',
  ),
} as const;
