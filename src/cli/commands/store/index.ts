// Command line definitions of `store`.
import { type Command, InvalidArgumentError, Option } from 'commander';
import { PhotonError } from '#model/errors.ts';
import { type PersonRole, personRoles } from '#plan/access/access-roles.ts';
import { readPassphrase } from '#pki/ca/passphrase.ts';
import { parseDuration } from '#model/duration.ts';
import type { CaSource } from './certificates.ts';
import type { Run, RunOnStore } from '#cli/command.ts';

// Loads these commands on demand: they need the etcd client, which is most of ctl's code and not needed for --help.
type Environment = Readonly<Record<string, string | undefined>>;

export function addStoreVerbs(program: Command, { run, runOnStore }: { run: Run; runOnStore: RunOnStore }, env: Environment): void {
  const store = program.command('store').description('secure, back up, move and maintain the store');
  addMovingVerbs(store, runOnStore);
  addUpkeepVerbs(store, runOnStore);
  caOptions(
    store
      .command('secure')
      .description('require client certificates, and give each client only the rights that it needs; run it again to repair them'),
  )
    .option('--out <dir>', 'directory for the files of the etcd members', './etcd-tls')
    .option('--member-dir <dir>', 'directory of these files on the machines of the store (default for etcd: /etc/etcd/tls)')
    .option('--dry-run', 'show the changes, write nothing', false)
    .action(
      run(async (context, _args, { out, memberDir, dryRun, ...options }) => {
        const { secureStore } = await import('./secure.ts');
        const ca = await sourceOf(options, env);
        return secureStore(context, { ca, out: String(out), memberDir: memberDir as string | undefined, dryRun: dryRun === true });
      }),
    );
  caOptions(
    store
      .command('credentials')
      .description("create or renew a person's certificate for the store, and the configuration file that names it"),
  )
    .option('--name <name>', 'name of the person, if several have certificates', operatorName)
    .option('--out <dir>', 'directory for the files (default: that of the configuration file in use)')
    .option('--ttl <duration>', 'how long the certificate is valid', '365d')
    .addOption(new Option('--role <role>', 'rights of this person (default: the current role, or operator)').choices(personRoles))
    .option('--revoke', 'remove the access of this person', false)
    .option('--list', 'list all people with their roles, and change nothing', false)
    .action(
      run(async (context, _args, { name, out, ttl, role, revoke, list, ...options }) => {
        const { storeCredentials } = await import('./credentials.ts');
        return storeCredentials(context, {
          ca: await sourceOf(options, env),
          out: typeof out === 'string' ? out : undefined,
          name: typeof name === 'string' ? name : undefined,
          lifetimeMs: parseDuration(String(ttl), '--ttl'),
          role: role as PersonRole | undefined,
          revoke: revoke === true,
          list: list === true,
        });
      }),
    );
}

/** `store export`, `import` and `copy`. */
function addMovingVerbs(store: Command, run: RunOnStore): void {
  const moving = () => import('./export-import.ts');
  const force = '--force';
  store
    .command('export <path>')
    .description('write all keys to a file, or to a directory in which each record is a file')
    .action(run(async (context, [path = '']) => (await moving()).exportStore(context, path)));
  store
    .command('import <path>')
    .description('restore an export into an empty store')
    .option(force, 'also write into a store that has keys', false)
    .action(run(async (context, [path = ''], { force }) => (await moving()).importStore(context, path, force === true)));
  store
    .command('copy')
    .description('copy all keys of a store into an empty one')
    .option('--from <urls>', 'endpoints of the source (default: the store in use)')
    .requiredOption('--to <urls>', 'endpoints of the target')
    .option(force, 'also write into a store that has keys', false)
    .action(
      run(async (context, _args, { from, to, force }) =>
        (await moving()).copyStore(context, { ...(typeof from === 'string' && { from }), to: String(to), force: force === true }),
      ),
    );
}

/** `store status`, `compact` and `defrag`. */
function addUpkeepVerbs(store: Command, run: RunOnStore): void {
  const loadMaintenance = () => import('./maintenance.ts');
  store
    .command('status')
    .description('show version, size and state of each endpoint')
    .action(run(async (context) => (await loadMaintenance()).storeStatus(context)));
  store
    .command('compact')
    .description('delete the history before a revision (default: all history)')
    .argument('[revision]', 'revision, as store status prints it', revisionText)
    .action(
      run(async (context, [revision]) =>
        (await loadMaintenance()).compactStore(context, revision === undefined ? undefined : Number(revision)),
      ),
    );
  store
    .command('defrag')
    .description('return free space to the disk, one endpoint after another')
    .action(run(async (context) => (await loadMaintenance()).defragmentStore(context)));
}

function revisionText(text: string): string {
  if (/^[0-9]{1,15}$/.test(text)) return text;
  throw new InvalidArgumentError('Expected a revision, as store status prints it.');
}

/** Other people only have access to their cluster. If a command for the whole store is denied, explains how to get full access. */
export function explainDenied(thrown: unknown): unknown {
  if (!(thrown instanceof PhotonError) || thrown.code !== 'store_denied') return thrown;
  const { message, where, cause } = thrown;
  return new PhotonError('store_denied', message, {
    ...(where !== undefined && { where }),
    expected: 'the role admin',
    next: 'Create one on a machine with the CA directory: photoncloud-ctl store credentials --name NAME --role admin --out DIR. Then add --config DIR/config.toml',
    cause,
  });
}

function caOptions(command: Command): Command {
  return command
    .option('--ca-dir <dir>', 'directory of the CA', '/etc/photoncloud/ca')
    .option('--passphrase-file <file>', 'file with the passphrase of the CA keys (PHOTONCLOUD_CA_PASSPHRASE)');
}

async function sourceOf({ caDir, passphraseFile }: Record<string, unknown>, env: Environment): Promise<CaSource> {
  return { dir: String(caDir), passphrase: await readPassphrase(env, typeof passphraseFile === 'string' ? passphraseFile : undefined) };
}

function operatorName(value: string): string {
  if (!/^[a-z0-9]([a-z0-9-]*[a-z0-9])?$/.test(value))
    throw new InvalidArgumentError('Expected lower-case letters, digits, and dashes between them.');
  return value;
}
