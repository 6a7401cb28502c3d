// port-forward SERVICE|INSTANCE [LOCAL[:REMOTE]…]: leads ports of this machine to an app, through the agent of its node.
// Guarantees: listens on loopback only.
import type { Command } from '@commander-js/extra-typings';
import { exitCodes } from '#model/errors.ts';
import { whenAborted } from '#ops/agents/context.ts';
import { findTunnelDestination, withTunnels } from '#ops/agents/tunnels.ts';
import { type DirectAction } from '#cli/command.ts';
import type { DirectContext } from '#cli/context.ts';
import { printStoreEvent } from '#cli/output/wait.ts';
import { Forwarder } from './forwarder.ts';
import { type PortPair, parsePorts } from './ports.ts';

export function addPortForwardCommand(program: Command, action: DirectAction): void {
  program
    .command('port-forward <service> [ports...]')
    .description(
      'reach SERVICE or INSTANCE at ports of this machine, until interrupted: LOCAL, LOCAL:REMOTE or :REMOTE; without LOCAL at any free port',
    )
    .action(
      action(async (context, name, ports) =>
        portForward(context, await context.ops.completeName({ name }), ports.length === 0 ? [{ local: 0 }] : ports.map(parsePorts)),
      ),
    );
}

async function portForward(context: DirectContext, subject: string, ports: readonly PortPair[]): Promise<number> {
  const { signal, terminal } = context;
  const destination = await findTunnelDestination(context, { subject, ports });
  await withTunnels(
    context,
    destination,
    (event) => printStoreEvent(context, event),
    async (tunnels) => {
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
    },
  );
  return exitCodes.done;
}
