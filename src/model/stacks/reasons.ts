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
} as const;
