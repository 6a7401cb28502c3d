// Reasons that are about reboots of machines, and updates of their operating systems.
import { advise, commandFor } from '#model/core/advice.ts';
import { uncordonCommand } from '#model/core/commands.ts';
import { fact, row } from '#model/core/reason-row.ts';

function rebootedText(how: string | undefined): string {
  return how === 'unexpected' ? 'has rebooted unexpectedly, as after a power cut or a crash' : 'has rebooted';
}

export const rebootReasons = {
  reboot_pending: row(
    { node: 'text', runs: 'text', causes: 'texts' },
    ({ node, runs, causes }) => `${node} runs ${runs}, and needs a reboot: ${causes.join(', and ')}`,
    commandFor('reboot', { all: true, ifRequired: true }),
  ),
  reboot_draining: row(
    {},
    () => 'it is drained for a reboot',
    ({ node }) =>
      advise`if the rolling reboot has stopped, run node reboot again. To cancel the reboot: ${uncordonCommand(node)}`,
  ),
  reboot_ordered: row(
    {},
    () => 'its reboot is ordered, and it has not returned yet',
    ({ node }) =>
      advise`if the machine does not return, check its console and journalctl -u photoncloud-agent. To cancel the reboot: ${uncordonCommand(node)}`,
  ),
  reboot_turn: row(
    { node: 'text', progress: 'text', update: 'text?' },
    ({ node, progress, update }) =>
      `the rolling ${update === undefined ? 'reboot' : 'OS update'} is at ${node}: ${progress}`,
    advise`nothing: it continues by itself. To cancel it: ${commandFor('cancelActivity', { kind: 'reboot' })}`,
  ),
  reboot_stopped: row(
    { node: 'text', problem: 'text' },
    ({ node, problem }) => `the rolling reboot has stopped at ${node}: ${problem}`,
    advise`fix the cause, and run node reboot again. To acknowledge it instead: ${commandFor('cancelActivity', { kind: 'reboot' })}`,
  ),
  os_update_running: row(
    {},
    () => 'it is drained for an update of its operating system',
    'wait for the update. Its progress on the machine: journalctl -u photoncloud-os-update',
  ),
  os_update_stopped: row(
    { node: 'text', problem: 'text' },
    ({ node, problem }) => `the rolling OS update has stopped at ${node}: ${problem}`,
    advise`fix the cause, and run node update-os again. To acknowledge it instead: ${commandFor('cancelActivity', { kind: 'os-update' })}`,
  ),
  reboot_routes: row(
    {},
    () => 'it does not serve its routes yet after its reboot',
    ({ node }) =>
      advise`nothing if it has just booted; otherwise check that its Caddy runs: ${commandFor('explainSubject', { subject: `node/${node}` })}`,
  ),
  reboot_refused: row(
    { problem: 'text', requested_at: 'text' },
    ({ problem }) => `its agent could not reboot the machine: ${problem}`,
    'fix the cause, or drain the node and reboot it by hand',
  ),
  rebooting: row(
    {},
    () => 'its machine shuts down or has just booted; the app starts again there',
    ({ node }) =>
      advise`wait for the machine; if it is up, check that its agent runs: ${commandFor('explainSubject', { subject: `node/${node}` })}`,
  ),
  // Events. `how`: `unexpected` if the agent ran, and saw no shutdown.
  rebooted: fact({ how: 'text?' }, ({ how }) => `the machine ${rebootedText(how)}`),
  node_rebooted: fact({ node: 'text', how: 'text?' }, ({ how, node }) => `its machine ${node} ${rebootedText(how)}`),
} as const;
