// init: creates the cluster's record, its CA and its master key. In a store with TLS, also creates the certificates of
// the store and the operator, and the permissions of all clients.
// Guarantees: never overwrites a record or a file.
import { randomUUID } from 'node:crypto';
import { dirname, join, resolve } from 'node:path';
import { type Command, Option } from '@commander-js/extra-typings';
import { stringify } from 'smol-toml';
import { commandLine } from '#model/core/advice.ts';
import { refuseToOverwrite, writeNewFile } from '#cli/core/new-file.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { ClusterMeta } from '#model/core/generated.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import { formatVersion } from '#model/store/format.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { exposedEndpoint, exposure } from '#plan/store/store-tls.ts';
import { commitWrite } from '#ops/store/audited-commit.ts';
import { writeFirstCa } from '#ops/certificates/ca.ts';
import type { DirectContext } from '#cli/core/context.ts';
import { type CaOptions, type Generation, nextGeneration, recordFirstKeys } from '#cli/certificates/ca-generation.ts';
import { printResult, progressContext } from '#cli/output/result.ts';
import { tlsProblems } from '#install/store/members.ts';
import { storeFlags, withNewStore } from '#install/store/new-store.ts';
import { generationFields, printGeneration } from '#cli/certificates/ca.ts';
import { defaultServiceRange } from '#model/network/service-range.ts';
import type { Environment } from '#cli/core/options.ts';
import { caOptions, readCaOptions } from '#cli/certificates/ca-options.ts';
import { checkedMeta } from '#ops/store/change.ts';

export interface InitOptions extends CaOptions {
  environment: string;
  /** Network of the services' virtual addresses. */
  serviceRange?: string;
  /** Network of the WireGuard mesh; absent: the cluster has none. */
  wireguardRange?: string;
  /** Networks that ufw admits besides the nodes. */
  allowFrom?: string[];
  /** Path of a new configuration file for ctl. */
  writeConfig?: string;
  /** Directory for a new embedded store on this machine. */
  storeDir?: string;
  /** Directory for the files of etcd's members. */
  out: string;
  /** Accept a store without TLS that other machines can reach. */
  insecure: boolean;
}

/** Adds `init`. */
export function addInitCommand(cluster: Command, env: Environment): void {
  caOptions(cluster.command('init'))
    .requiredOption(
      '--environment <name>',
      'dev, stg, prod or test; determines the defaults of the service mesh; dev also grants processes without asking',
    )
    .option(
      '--service-range <cidr>',
      `IPv4 network of the services' virtual addresses (default: ${defaultServiceRange})`,
    )
    .addOption(new Option('--wireguard-range <cidr>', 'for install, which has created the interface').hideHelp())
    .addOption(new Option('--allow-from <cidr...>', 'for install, whose agent keeps the rules of ufw').hideHelp())
    .option('--write-config <file>', 'new configuration file for photoncloud-ctl')
    .option('--store-dir <dir>', 'also create an embedded store in this directory, for the address in --endpoints')
    .option('--out <dir>', 'directory for the files of etcd members, if they lack certificates', './etcd-tls')
    .option('--insecure', `accept a store without TLS that other machines can reach: ${exposure}`, false)
    .runDirect(async (context, options) => init(context, { ...options, ...(await readCaOptions(options, env)) }));
}

/** Creates the cluster. Returns 1 if the store's members need certificates first, or if its permissions are wrong. */
export async function init(context: DirectContext, options: InitOptions): Promise<number> {
  const { endpoints, connection } = context;
  const { storeDir, writeConfig } = options;
  checkEndpoints(endpoints, options);
  const record = newCluster(context, options);
  // With credentials, the store has an administrator already.
  const hasAdministrator = connection.certFile !== undefined || connection.username !== undefined;
  if (storeDir !== undefined || (isSecure(endpoints) && !hasAdministrator))
    return initSecured(context, options, record);
  await refuseExisting(context);
  if (writeConfig !== undefined) await refuseToOverwrite(writeConfig);
  const generation = await writeRecords(context, options, record);
  if (writeConfig !== undefined) await saveConfig(context, writeConfig);
  printCluster(context, record, { generation, configFile: writeConfig });
  return exitCodes.done;
}

/** Throws for endpoints that are exposed without TLS, unless that is accepted, or that do not suit a new store. */
function checkEndpoints(endpoints: readonly string[], { insecure, storeDir }: InitOptions): void {
  const exposed = exposedEndpoint(endpoints);
  if (exposed !== undefined && !insecure)
    throw new PhotonError('invalid_argument', exposure, {
      where: exposed,
      expected: 'https',
      next: `Use ${exposed.replace('http:', 'https:')}: init then creates the certificates of the store. To accept the risk, add --insecure`,
    });
  if (storeDir === undefined || (isSecure(endpoints) && endpoints.length === 1)) return;
  throw new PhotonError('invalid_argument', 'a new store needs one address of this machine, with TLS', {
    where: '--endpoints',
    expected: 'one URL, such as https://10.0.0.1:2379',
  });
}

const isSecure = (endpoints: readonly string[]): boolean =>
  endpoints.every((endpoint) => endpoint.startsWith('https:'));

/** Returns the checked meta record of a new cluster. */
function newCluster(
  { clusterId, clock, endpoints }: DirectContext,
  { allowFrom, environment, serviceRange, wireguardRange }: InitOptions,
): ClusterMeta {
  const meta = {
    cluster_id: clusterId,
    environment,
    created_at: timestamp(clock.now()),
    uid: randomUUID(),
    epoch: 0,
    format: formatVersion,
    // Without TLS, anyone can change this record and all policies.
    ...(isSecure(endpoints) && { mesh_access: 'deny' }),
    ...(serviceRange !== undefined && { service_range: serviceRange }),
    ...(allowFrom && { operator_networks: allowFrom }),
    ...(wireguardRange !== undefined && { network: 'wireguard', wireguard_range: wireguardRange }),
  };
  return checkedMeta(meta, '--cluster, --environment and --service-range');
}

/** Writes the records of the cluster and its CA. Returns the CA; undefined if `cert init` has created it already. */
async function writeRecords(
  context: DirectContext,
  options: InitOptions,
  record: ClusterMeta,
): Promise<Generation | undefined> {
  const { store, clusterId } = context;
  const write = { key: keyOf(clusterId, 'cluster'), value: encodeRecord(record), expect: 0 };
  if ((await store.get(keyOf(clusterId, 'ca'))).kv === undefined) {
    const generation = await nextGeneration(context, options, []);
    await recordFirstKeys(context, options, generation, (facts) => writeFirstCa(context, facts, [write]));
    return generation;
  }
  await commitWrite(context, write);
  return undefined;
}

/**
 * Creates the cluster in a store with TLS, turns on the store's access control, and returns the exit code. If etcd's
 * members lack certificates, only prepares their files, and fails. With `storeDir`, creates an embedded store first.
 */
async function initSecured(context: DirectContext, options: InitOptions, record: ClusterMeta): Promise<number> {
  const { caDir, passphrase, writeConfig, storeDir, out } = options;
  const { endpoints, connection, clusterId, terminal } = context;
  const configFile = writeConfig ?? context.configFile;
  for (const file of [writeConfig, join(dirname(configFile), `${clusterId}.key`)])
    if (file !== undefined) await refuseToOverwrite(file);
  // Loaded on demand, because they need the etcd client, which is most of ctl's code.
  const [{ asAdministrator }, { prepareMembers, turnRightsOn }] = await Promise.all([
    import('#install/store/admin.ts'),
    import('#cli/store/secure.ts'),
  ]);
  const generation = await nextGeneration(context, options, []);
  const caSource = { dir: caDir, passphrase };
  // Configured credentials are of another cluster.
  const contextWithoutCredentials: DirectContext = {
    ...context,
    configFile,
    connection: { endpoints, ...(connection.tls && { tls: connection.tls }) },
  };
  const create = (): Promise<number> =>
    asAdministrator(contextWithoutCredentials, caSource, async (administrator) => {
      const { admin, access, storeCa, members } = administrator;
      if (!admin || !access || members.some((member) => tlsProblems(member, storeCa).length > 0)) {
        printGeneration(progressContext(context), generation);
        await prepareMembers(contextWithoutCredentials, administrator, { out, memberDir: undefined, dryRun: false });
        return exitCodes.failed;
      }
      await refuseExisting(admin);
      await writeRecords(admin, options, record);
      const { checked, configFile: writtenConfigFile } = await turnRightsOn(contextWithoutCredentials, {
        ...administrator,
        admin,
        access,
      });
      for (const text of checked.wrong) terminal.err(`${text}\n`);
      printCluster(context, record, { generation, configFile: writtenConfigFile });
      return checked.wrong.length === 0 ? exitCodes.done : exitCodes.failed;
    });
  if (storeDir === undefined) return create();
  const code = await withNewStore(contextWithoutCredentials, caSource, storeDir, create);
  terminal.err(`To start the store: photoncloud-chainfire ${storeFlags(storeDir, endpoints.join()).join(' ')}\n`);
  return code;
}

function printCluster(
  context: DirectContext,
  record: ClusterMeta,
  { generation, configFile }: { generation: Generation | undefined; configFile: string | undefined },
): void {
  const { terminal } = context;
  printResult(context, { kind: 'ClusterMeta', ...record, ...(generation && generationFields(generation)) }, () => {
    terminal.out(`cluster ${record.cluster_id} (${record.environment}) created, uid ${record.uid}\n`);
    if (generation) printGeneration(context, generation);
    if (configFile !== undefined) terminal.out(`  configuration   ${configFile}\n`);
  });
}

async function refuseExisting({ store, clusterId, endpoints }: DirectContext): Promise<void> {
  const { kv } = await store.get(keyOf(clusterId, 'cluster'));
  if (!kv) return;
  throw new PhotonError('already_exists', `cluster ${clusterId} exists already`, {
    where: endpoints.join(', '),
    next: `Use this cluster, or choose another id with --cluster: init never overwrites. After an interrupted init, run ${commandLine('secureStore')}`,
  });
}

/** Writes a new configuration file with the cluster's id, endpoints and credentials. */
async function saveConfig({ clusterId, endpoints, connection }: DirectContext, file: string): Promise<void> {
  const { username, caFile: ca_file, certFile: cert_file, keyFile: key_file, passwordFile: password_file } = connection;
  const files = Object.entries({ ca_file, cert_file, key_file, password_file });
  const cluster = {
    cluster_id: clusterId,
    endpoints: [...endpoints],
    ...(username !== undefined && { username }),
    // Absolute paths, because ctl may read the file from any directory.
    ...Object.fromEntries(files.flatMap(([name, path]) => (path === undefined ? [] : [[name, resolve(path)]]))),
  };
  await writeNewFile(file, stringify({ cluster }));
}
