// Command line definitions of `control-plane`. All load on demand, as they need the etcd client.
import type { Command } from '@commander-js/extra-typings';
import type { DirectAction } from '#cli/core/command.ts';
import type { InstallHost } from './install.ts';

export function addControlPlaneCommands(program: Command, action: DirectAction, host: InstallHost, stdin: () => Promise<Uint8Array>): void {
  const parent = program.command('control-plane').description('run etcd and a controller on three or five machines');
  const load = () => import('#install/control-plane/change.ts');
  const { env } = host;
  const overSsh = (name: string, description: string) =>
    parent.command(name).description(description).option('--ssh-user <user>', 'user for machines that `node add` has not added');
  overSsh('add', 'add nodes to the control plane; the first time, move the embedded store to etcd')
    .argument('<machine...>', 'address, node id or SSH destination')
    .option('--etcd <file>', 'program to copy to the new machines (default: their installed etcd)')
    .option('--allow-old-etcd', 'accept a version with known flaws in its permissions', false)
    .action(action(async (context, machines, options) => (await load()).addMembers({ ...context, env }, machines, options)));
  overSsh('remove', "remove a machine from the control plane, and delete the CA's keys there; it stays a node")
    .argument('<machine>', 'address, node id or SSH destination')
    .action(action(async (context, machine, options) => (await load()).removeMachine({ ...context, env }, machine, options)));
  overSsh('sync', 'give all members the current CA and certificates, after cert rotate-ca').action(
    action(async (context, options) => (await load()).addMembers({ ...context, env }, [], options)),
  );
  parent
    .command('list')
    .description('list the machines of the control plane')
    .action(action(async (context) => (await load()).printMembers(context)));
  parent
    .command('step', { hidden: true })
    .description('run one step on this machine as root, for the other commands')
    .action(action(async (context) => (await import('#install/control-plane/steps.ts')).serveStep(context, host, await stdin())));
}
