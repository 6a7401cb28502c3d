// Command line definitions of `node pool`, which works on the disks of this machine. It loads on demand.
import type { Command } from '@commander-js/extra-typings';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import type { InstallHost } from '#install/context.ts';
import type { PoolUser } from '#install/pools/pools.ts';
import { yesFlag } from '#cli/core/command.ts';
import type { GlobalFlags } from '#cli/core/options.ts';
import { connectionFlagOf } from '#cli/install/install.ts';
import { withConfirmation } from '#cli/output/host-access.ts';
import { printTable } from '#cli/output/result.ts';

const load = () => import('#install/pools/pools.ts');

export function addPoolCommands(program: Command<[], GlobalFlags>, node: Command, host: InstallHost): void {
  const { terminal } = host;
  const askPassphrase = async (): Promise<string> => {
    const answer = terminal.ask ? await terminal.ask('Recovery passphrase: ', true) : Buffer.from(await host.stdin());
    return answer.toString().trim();
  };
  const change = async (yes: boolean, run: (user: PoolUser) => Promise<void>): Promise<number> => {
    await withConfirmation(terminal, yes, (isConfirmed) => run({ terminal, isConfirmed, askPassphrase }));
    return exitCodes.done;
  };

  const pool = node.command('pool').hook('preAction', () => refuseConnectionFlags(program));
  pool
    .command('create <name> <disks...>')
    .option('--encrypt', "encrypt the disks with LUKS, which this machine's TPM unlocks", false)
    .addOption(yesFlag())
    .runAlone((name, disks, { encrypt, yes }) =>
      change(yes, async (user) => (await load()).createPool(user, name, disks, encrypt)),
    );
  pool
    .command('add <name> <disks...>')
    .addOption(yesFlag())
    .runAlone((name, disks, { yes }) => change(yes, async (user) => (await load()).addPoolDisks(user, name, disks)));
  pool
    .command('import <name> <disk>')
    .runAlone((name, disk) => change(false, async (user) => (await load()).importPool(user, name, disk)));
  pool.command('list').runAlone(async () => {
    printTable(
      { output: program.opts().output ?? 'table', terminal },
      await (await load()).listPoolDisks(),
      ['POOL', 'DISK', 'STATE', 'ENCRYPTED', 'DESCRIPTION'],
      (disk) => [
        disk.pool,
        disk.device ?? '',
        disk.device === undefined ? { text: 'missing', tone: 'bad' } : 'present',
        disk.is_encrypted ? 'yes' : 'no',
        disk.description,
      ],
    );
    return exitCodes.done;
  });
  pool.command('mount <name>').runAlone((name) => change(false, async (user) => (await load()).mountPool(user, name)));
  pool
    .command('remove-missing <name>')
    .addOption(yesFlag())
    .runAlone((name, { yes }) => change(yes, async (user) => (await load()).removeMissingDisks(user, name)));
}

/** Throws for a flag that names a cluster: its user means the disks of another machine. */
function refuseConnectionFlags(program: Command<[], GlobalFlags>): void {
  const flag = connectionFlagOf(program);
  if (flag !== undefined)
    throw new PhotonError('invalid_argument', `${flag} would have no effect: a pool has the disks of this machine`, {
      next: 'Run the command without it, as root on the machine that has the disks',
    });
}
