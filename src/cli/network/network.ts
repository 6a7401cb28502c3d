// network enable: turns on the WireGuard mesh of an installed cluster, and shows which nodes are connected.
import type { Command } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { exitCodes } from '#model/core/errors.ts';
import { defaultWireguardRange } from '#model/network/wireguard.ts';
import type { EnabledNetwork } from '#ops/network/wireguard.ts';
import { timeoutFlag } from '#cli/core/command.ts';
import { printText } from '#cli/output/result.ts';
import { showWait } from '#cli/output/wait.ts';

const untested = `this command has tried no call between containers: the agents test the routed ones, and ${commandLine('listProblems')} shows a path that fails\n`;

export function addNetworkCommands(network: Command): void {
  network
    .command('enable')
    .option('--wireguard-range <cidr>', `IPv4 network of the WireGuard mesh (default: ${defaultWireguardRange})`)
    .addOption(timeoutFlag('how long to wait for the nodes', '1m'))
    .run(async (context, { wait: timeoutMs, wireguardRange: range }) => {
      const enabled = await context.ops.enableNetwork({ range });
      printText(context, enabled, () => textOf(enabled));
      // There, nodes behind NAT may have no direct path, and need none.
      if (enabled.since_install) return exitCodes.done;
      const code = await showWait(context, context.ops.waitConnected({ timeoutMs }), timeoutMs);
      if (code === exitCodes.done) context.terminal.err(untested);
      return code;
    });
}

function textOf({ changed, range, since_install: isFromInstall }: EnabledNetwork): string {
  if (isFromInstall)
    return `this cluster was installed with a WireGuard mesh; to try its paths: ${commandLine('diagnoseCluster', { topics: ['network'] })}\n`;
  return `the WireGuard mesh ${range} is ${changed ? 'requested' : 'already requested'}; waiting for the nodes to connect\n`;
}
