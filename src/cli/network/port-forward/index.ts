// port-forward SERVICE|INSTANCE [LOCAL[:REMOTE]…]: leads ports of this machine to an app, through the agent of its
// node.
// Guarantees: listens on loopback only.
import type { Command } from '@commander-js/extra-typings';
import { whenAborted } from '#ops/core/agents.ts';
import type { Context } from '#cli/core/context.ts';
import { Forwarder } from './forwarder.ts';
import { type PortPair, parsePorts } from './ports.ts';
import { withTunnels } from './tunnels.ts';

export function addPortForwardCommand(network: Command): void {
  network
    .command('port-forward <service> [ports...]')
    .runOnService((context, subject, ports) =>
      portForward(context, subject, ports.length === 0 ? [{ local: 0 }] : ports.map(parsePorts)),
    );
}

/** Forwards local ports to a service or an instance until the user interrupts it. */
async function portForward(context: Context, subject: string, ports: readonly PortPair[]): Promise<void> {
  const { terminal } = context;
  const destination = await context.ops.findTunnelDestination({ subject, ports });
  await withTunnels(context, destination, async (tunnels, signal) => {
    const forwarder = new Forwarder(tunnels, terminal.err);
    const openPorts = async (): Promise<string> => {
      let text = '';
      for (const { local, remote = destination.same_ports ? local : destination.service_port } of ports) {
        const port = await forwarder.listen(local, remote);
        await tunnels.check(remote, signal);
        text += `localhost:${port} → ${destination.instance ?? destination.service}${remote === undefined ? '' : `:${remote}`}\n`;
      }
      return text;
    };
    const stopped = whenAborted(signal);
    try {
      terminal.out((await Promise.race([openPorts(), stopped])) ?? '');
      await stopped;
    } finally {
      forwarder.close();
    }
  });
}
