// Command line definitions of `install` and `uninstall`, and of the hidden `machine`, which packages and SSH call. All
// load on demand.
import { type Command, Option } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { installPaths } from '#model/install/installation.ts';
import { parseBackupKeys } from '#pki/ca/recovery-file.ts';
import { yesFlag } from '#cli/core/command.ts';
import { csrOption, signedOption } from '#cli/certificates/ca-options.ts';
import type { GlobalFlags } from '#cli/core/options.ts';
import { defaultWireguardRange } from '#model/network/wireguard.ts';
import type { Peer } from '#model/core/generated.ts';
import type { InstallHost } from '#install/context.ts';
import { printExport } from '#cli/store/transfer.ts';

export function addInstallCommands(program: Command<[], GlobalFlags>, node: Command, host: InstallHost): void {
  program
    .command('install')
    .option('--ip <address>', 'address at which other machines reach this one (default: that of the default route)')
    .addOption(
      new Option('--interface <name>', 'use the address of this interface, such as tailscale0').conflicts('ip'),
    )
    .addOption(
      new Option(
        '--network <name>',
        'how nodes reach each other; wireguard: across sites and NAT. It cannot change later (default: direct)',
      ).choices(['direct', 'wireguard'] as const),
    )
    .option('--wireguard-range <cidr>', `IPv4 network of the WireGuard mesh (default: ${defaultWireguardRange})`)
    .option('--allow-from <cidr...>', 'networks that ufw admits to the store and the agents, besides the nodes')
    .option(
      '--hardened',
      'set up a proxy of the Docker socket, userns-remap if Docker has no data, and a strict sandbox for new apps',
    )
    .option('--no-ingress', 'serve no routes on this machine')
    .addOption(
      new Option(
        '--environment <name>',
        'determines the defaults of the service mesh; dev also grants processes without asking (default: prod)',
      ).choices(['dev', 'stg', 'prod', 'test']),
    )
    .option('--service-range <cidr>', "IPv4 network of the services' virtual addresses (default: a free one)")
    .addOption(csrOption().conflicts('dryRun'))
    .addOption(signedOption())
    .addOption(
      new Option(
        '--restore <source>',
        'restore the cluster from a file, or from the location of a target, instead of creating one',
      )
        // The backup has these settings.
        .conflicts(['allowFrom', 'caCsr', 'environment', 'network', 'serviceRange', 'signedCa', 'wireguardRange']),
    )
    .option(
      '--machines-are-off',
      'with --restore: state that all previous machines are off, and restore their services and volumes here',
    )
    .addOption(
      new Option(
        '--drill',
        'with --restore: practise while the cluster runs; restore everything here, and never write to its backups',
      ).conflicts('machinesAreOff'),
    )
    .option('--region <region>', 'with --restore: region of the bucket')
    .option('--host-key <key>', 'with --restore: public key of the SFTP server')
    .option('--recovery-key-file <file>', 'file with the key for --restore (default: ask, or read standard input)')
    .option('--dry-run', 'check the machine and show the changes, write nothing', false)
    .runAlone(async (options) => {
      refuseConnectionFlags(program);
      return (await import('#install/installer/install.ts')).install(host, {
        ...options,
        cluster: program.opts().cluster,
      });
    });
  node
    .command('uninstall')
    .option('--purge', 'also delete its data: volumes, store, keys and settings', false)
    .addOption(yesFlag())
    .runAlone(async (options) => (await import('#install/installer/uninstall.ts')).uninstall(host, options));
  addMachineCommands(program, host);
}

/** Returns a flag of the command line that names a connection, if it has one. */
export function connectionFlagOf(program: Command<[], GlobalFlags>): string | undefined {
  const { cluster: _cluster, output: _output, timeout: _timeout, ...others } = program.opts();
  return program.options.find((option) => option.attributeName() in others)?.long;
}

/** Throws for flags that name a connection: `install` always uses the cluster of this machine. */
function refuseConnectionFlags(program: Command<[], GlobalFlags>): void {
  const flag = connectionFlagOf(program);
  if (flag !== undefined)
    throw new PhotonError(
      'invalid_argument',
      `${flag} would have no effect: install uses only the cluster of this machine`,
      {
        next: `Omit the flag. To add this machine to another cluster, run there: ${commandLine('createToken')}`,
      },
    );
}

/** Adds the hidden commands below `machine`, which packages and SSH run as root. */
function addMachineCommands(program: Command<[], GlobalFlags>, host: InstallHost): void {
  const machine = program.command('machine', { hidden: true }).description('steps that packages and SSH run as root');
  machine
    .command('activate')
    .description("make this program's release the current one")
    .runAlone(async () => (await import('#install/upgrade/activate.ts')).activate(host));
  const exporting = () => import('#install/upgrade/export.ts');
  machine
    .command('export <file>')
    .description("export the store, with the CA of this machine's controller")
    .runDirect(
      async (context, file) => printExport(context, file, await (await exporting()).exportWithCa(context, file)),
      async (_file) => (await exporting()).controllerStore(),
    );
  machine
    .command('revert')
    .description("roll back to this program's release, after another one did not become ready")
    .runAlone(async () => (await import('#install/upgrade/activate.ts')).revert(host));
  machine
    .command('rescue')
    .description('serve the rescue page while the agent or the controller crash-loops')
    .runAlone(async () => (await import('#install/rescue/rescue.ts')).serveRescuePage(host));
  machine
    .command('renew')
    .description("renew the certificates of this machine's store and operators that are due, and follow a new address")
    .runAlone(async () => (await import('#install/renewal/renew.ts')).renewMachine(host));
  machine
    .command('prepare')
    .description('check and prepare this machine before it joins')
    .option('--ingress', 'it will serve routes', false)
    .option('--wireguard', 'its cluster has a WireGuard mesh', false)
    .runAlone(async ({ ingress, wireguard }) =>
      (await import('#install/machine/machine.ts')).prepare(host, ingress, wireguard),
    );
  machine
    .command('harden')
    .description('set up the proxy of the Docker socket and userns-remap, for a hardened cluster')
    .runAlone(async () => (await import('#install/machine/hardening.ts')).harden(host));
  machine
    .command('reconnect <ip>')
    .description("point this machine's programs at the first machine of the cluster")
    .option('--first', 'this is the first machine', false)
    .option('--peer <json>', "the first machine's record in the WireGuard mesh", (text) => JSON.parse(text) as Peer)
    .runAlone(async (ip, { first, peer }) => {
      const { reconnectMachine } = await import('#install/recovery/reconnect-machine.ts');
      return reconnectMachine(host, program.opts().cluster ?? '', ip, { isFirst: first, peer });
    });
  machine
    .command('save-backup-keys')
    .description('save the public half of a new recovery key, from standard input')
    .action(async () => {
      const keys = parseBackupKeys(Buffer.from(await host.stdin()).toString(), 'standard input');
      await (await import('#install/backup/backup-file.ts')).saveBackupKeys(installPaths.ca, keys);
    });
}
