// peer add|list|delete: manages users' devices in the WireGuard mesh. A device's private key is created here, and
// only printed.
import type { Command } from '@commander-js/extra-typings';
import { exitCodes } from '#model/core/errors.ts';
import { deviceConfiguration } from '#model/network/device-configuration.ts';
import { get } from '#cli/records/get.ts';
import type { Context } from '#cli/core/context.ts';
import { enforcementFlag, finishRevocation } from '#cli/output/enforcement.ts';
import { printResult, printText } from '#cli/output/result.ts';

export function addPeerCommands(network: Command): void {
  const group = network.command('peer');
  group
    .command('add <name>')
    .option('--owner <user>', 'the user that owns the device; by default you, if you are an invited user')
    .run((context, name, { owner }) => add(context, name, owner));
  group.command('list').run((context) => get(context, { kind: 'peer' }));
  group
    .command('delete <name>')
    .addOption(enforcementFlag())
    .run((context, name, { wait }) => remove(context, name, wait));
}

async function remove(context: Context, name: string, timeoutMs: number): Promise<number> {
  const deleted = await context.ops.deleteDevice({ name });
  const code = await finishRevocation(context, [deleted], timeoutMs);
  printText(context, deleted, () => (code === exitCodes.done ? `device ${name} deleted\n` : ''));
  return code;
}

/** Adds a device to the WireGuard mesh with a new key, and prints its configuration. */
async function add(context: Context, name: string, user: string | undefined): Promise<void> {
  const { createWireguardKey, publicKeyOf } = await import('#platform/system/wireguard.ts');
  const privateKey = createWireguardKey();
  const added = await context.ops.addDevice({ name, publicKey: publicKeyOf(privateKey), user });
  printResult(
    context,
    { ...added, configuration: deviceConfiguration(added, privateKey) },
    ({ configuration, dashboards, ingress, owner }) => {
      context.terminal.out(configuration);
      context.terminal.err(`Import this into WireGuard on the device. It has the private key, and is not shown again.
  owner      ${owner ?? 'no user, so the device stays until you delete it'}
  dashboard  ${dashboards.join(', ')}
  routes     ${ingress.length === 0 ? 'no node has the role ingress' : `let their host names resolve to ${ingress.join(', ')}`}\n`);
    },
  );
}
