// peer add|list|delete: manages users' devices in the WireGuard mesh. A device's private key is created here, and
// only printed or saved.
import type { Command } from '@commander-js/extra-typings';
import { exitCodes } from '#model/core/errors.ts';
import { deviceConfiguration } from '#model/network/device-configuration.ts';
import type { AddedDevice } from '#ops/network/devices.ts';
import { get } from '#cli/records/get.ts';
import type { Context } from '#cli/core/context.ts';
import { refuseToOverwrite, writeNewFile } from '#cli/core/new-file.ts';
import { enforcementFlag, finishRevocation } from '#cli/output/enforcement.ts';
import { printResult, printText } from '#cli/output/result.ts';

export function addPeerCommands(network: Command): void {
  const group = network.command('peer');
  group
    .command('add <name>')
    .option('--owner <user>', 'the user that owns the device; by default you, if you are an invited user')
    .option('--out <file>', 'save the configuration in this new file, instead of printing it')
    .run((context, name, options) => add(context, name, options));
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

/** Adds a device to the WireGuard mesh with a new key, and prints its configuration or saves it in the file `out`. */
async function add(context: Context, name: string, { out, owner }: { out?: string; owner?: string }): Promise<void> {
  if (out !== undefined) await refuseToOverwrite(out);

  const { createWireguardKey, publicKeyOf } = await import('#platform/system/wireguard.ts');
  const privateKey = createWireguardKey();
  const added = await context.ops.addDevice({ name, publicKey: publicKeyOf(privateKey), user: owner });
  const configuration = deviceConfiguration(added, privateKey);

  if (out === undefined) {
    printResult(context, { ...added, configuration }, () => {
      context.terminal.out(configuration);
      context.terminal.err(
        `Import this into WireGuard on the device. It has the private key, and is not shown again.\n${detailsOf(added)}`,
      );
    });
    return;
  }

  await writeNewFile(out, configuration);
  printText(
    context,
    { ...added, file: out },
    () => `Import ${out} into WireGuard on the device. It has the only copy of the private key.\n${detailsOf(added)}`,
  );
}

function detailsOf({ dashboards, ingress, owner, via }: AddedDevice): string {
  return `  owner      ${owner ?? 'no user, so the device stays until you delete it'}
  endpoint   ${via.endpoint}; behind a router, forward this UDP port, and set Endpoint to the public address
  dashboard  ${dashboards.join(', ')}
  routes     ${ingress.length === 0 ? 'no node has the role ingress' : `let their host names resolve to ${ingress.join(', ')}`}\n`;
}
