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
  maintenance_without_nodes: row(
    {},
    () => 'the maintenance window updates no machine: no node has the updater apt and allows reboots',
    advise`on each machine, set updater = "apt" under [os_update] in node-agent.toml, and restart its agent. Or remove the window: ${commandFor('unsetMaintenanceWindow')}`,
  ),
  maintenance_not_started: row(
    { opened_at: 'text', problem: 'text' },
    ({ opened_at: at, problem }) => `the maintenance window of ${at} has not started its updates: ${problem}`,
    advise`fix the cause; the updates then start in this window, or in the next. To update now: ${commandFor('updateOs', { all: true })}`,
  ),
  maintenance_stopped: row(
    { node: 'text', problem: 'text' },
    ({ node, problem }) => `the updates of the maintenance window have stopped at ${node}: ${problem}`,
    advise`fix the cause; the next window tries again. To acknowledge it: ${commandFor('cancelActivity', { kind: 'os-update' })}`,
  ),
  release_needs_format: row(
    { version: 'text' },
    ({ version }) => `the maintenance window has skipped PhotonCloud ${version}, which has a new or unknown format`,
    advise`export the store, install that release with ${commandFor('updateOs', { all: true })}, and finish the upgrade. To stay with this release, run on the machine: apt-mark hold photoncloud`,
  ),
  release_rolled_back: row(
    { version: 'text' },
    ({ version }) =>
      `the maintenance window has skipped PhotonCloud ${version}: the machine has rolled back from it, or its installation was interrupted`,
    'fix the cause, and run on the machine: apt-get install --reinstall photoncloud. Or wait for the next release. To stay with the running release: apt-mark hold photoncloud',
  ),
  release_would_seal: row(
    { version: 'text' },
    ({ version }) =>
      `the maintenance window has skipped PhotonCloud ${version}: its start would leave the cluster sealed`,
    ({ node }) =>
      advise`install it when you can unseal the cluster afterwards: ${commandFor('updateOs', { nodes: [node] })}`,
  ),
  reboot_would_seal: row(
    {},
    () => 'its updates need a reboot, which the maintenance window has skipped: it would leave the cluster sealed',
    ({ node }) =>
      advise`reboot it when you can unseal the cluster afterwards: ${commandFor('reboot', { nodes: [node] })}`,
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
