// Command line definitions of `store`.
import { type Command, InvalidArgumentError, Option } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { readPassphrase } from '#pki/ca/passphrase.ts';
import type { CaSource } from '#pki/ca/machine-ca.ts';
import { durationFlag } from '#cli/core/command.ts';
import type { Environment } from '#cli/core/options.ts';
import { copyStore, printExport, printSummary } from './transfer.ts';
import { type DirectRole, directRoles } from '#plan/access/access-roles.ts';

/**
 * Adds `store`. Loads its commands on demand: they need the etcd client, which is most of ctl's code and not needed for
 * --help.
 */
export function addStoreCommands(cluster: Command, env: Environment): void {
  const store = cluster.command('store');
  addMovingCommands(store);
  addUpkeepCommands(store, env);
  caOptions(store.command('secure'))
    .option('--out <dir>', 'directory for the files of the etcd members', './etcd-tls')
    .option(
      '--member-dir <dir>',
      'directory of these files on the machines of the store (default for etcd: /etc/etcd/tls)',
    )
    .option('--dry-run', 'show the changes, write nothing', false)
    .runDirect(async (context, { out, memberDir, dryRun, ...options }) => {
      const { secureStore } = await import('./secure.ts');
      const ca = await sourceOf(options, env);
      return secureStore(context, { ca, out, memberDir, dryRun });
    });
  caOptions(store.command('credentials'))
    .option('--name <name>', 'name of the user, if several have certificates', operatorName)
    .option('--out <dir>', 'directory for the files (default: that of the configuration file in use)')
    .addOption(durationFlag('--ttl <duration>', 'how long the certificate is valid', '365d'))
    .addOption(
      new Option('--role <role>', 'operator or admin (default: the current role, or operator)').argParser(
        parseDirectRole,
      ),
    )
    .option('--revoke', 'remove the access of this user', false)
    .option('--list', 'list all users with their roles, and change nothing', false)
    .runDirect(async (context, { ttl, ...options }) => {
      const { storeCredentials } = await import('./credentials.ts');
      return storeCredentials(context, { ...options, ca: await sourceOf(options, env), lifetimeMs: ttl });
    });
}

function parseDirectRole(text: string): DirectRole {
  const role = directRoles.find((role) => role === text);
  if (role) return role;
  throw new PhotonError('invalid_argument', `${JSON.stringify(text)} is not a role with direct access to the store`, {
    expected: directRoles.join(' or '),
    next: `A viewer or a deployer logs in to the API, with OIDC or as a user: ${commandLine('inviteUser', { name: 'NAME', roles: ['ROLE'] })}`,
  });
}

/** Adds the commands `store export`, `store import` and `store copy`. */
function addMovingCommands(store: Command): void {
  const moving = () => import('#install/store/export-import.ts');
  const force = '--force';
  store
    .command('export <path>')
    .runOnStore(async (context, path) =>
      printExport(context, path, await (await moving()).exportStore(context.connection, path)),
    );
  store
    .command('import <path>')
    .option(force, 'write even if the store has keys', false)
    .runOnStore(async (context, path, { force }) =>
      printSummary(
        context,
        `written to ${context.endpoints.join(', ')}`,
        await (await moving()).importStore(context, path, force),
      ),
    );
  store
    .command('copy')
    .option('--from <urls>', 'endpoints of the source (default: the store in use)')
    .requiredOption('--to <urls>', 'endpoints of the target')
    .option(force, 'write even if the store has keys', false)
    .runOnStore((context, options) => copyStore(context, options));
}

function addUpkeepCommands(store: Command, env: Environment): void {
  const loadMaintenance = () => import('./maintenance.ts');
  store.command('status').runOnStore(async (context) => (await loadMaintenance()).storeStatus(context));
  caOptions(store.command('compact'))
    .argument('[revision]', 'revision, as store status prints it', parseRevision)
    .runOnStore(async (context, revision, options) =>
      (await loadMaintenance()).compactStore(context, await sourceOf(options, env), revision),
    );
  caOptions(store.command('defrag')).runOnStore(async (context, options) =>
    (await loadMaintenance()).defragmentStore(context, await sourceOf(options, env)),
  );
}

function parseRevision(text: string): number {
  if (/^[0-9]{1,15}$/.test(text)) return Number(text);
  throw new InvalidArgumentError('Expected a revision, as store status prints it.');
}

/**
 * Adds to a denial of a command for the whole store how to get full access. Other users only have access to their
 * cluster.
 */
export function explainDenied(thrown: unknown): unknown {
  if (!(thrown instanceof PhotonError) || thrown.code !== 'store_denied') return thrown;
  const { message, where, cause } = thrown;
  return new PhotonError('store_denied', message, {
    where,
    expected: 'the role admin',
    next: `Create one on a machine with the CA directory: ${commandLine('storeCredentials', { name: 'NAME', role: 'admin', out: 'DIR' })}. Then add --config DIR/config.toml. To compact or defragment the store, it is enough to run the command as root on that machine`,
    cause,
  });
}

function caOptions(command: Command) {
  return command
    .option('--ca-dir <dir>', 'directory of the CA', '/etc/photoncloud/ca')
    .option('--passphrase-file <file>', 'file with the passphrase of the CA keys (PHOTONCLOUD_CA_PASSPHRASE)');
}

async function sourceOf(
  { caDir, passphraseFile }: { caDir: string; passphraseFile?: string },
  env: Environment,
): Promise<CaSource> {
  return { dir: caDir, passphrase: await readPassphrase(env, passphraseFile) };
}

function operatorName(value: string): string {
  if (!/^[a-z0-9]([a-z0-9-]*[a-z0-9])?$/.test(value))
    throw new InvalidArgumentError('Expected lower-case letters, digits, and dashes between them.');
  return value;
}
