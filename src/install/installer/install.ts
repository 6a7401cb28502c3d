// install: makes this machine a cluster under systemd, or repairs its installation.
// Guarantees: changes nothing before all checks have passed. After an interruption, the same command continues. A flag
// takes effect or is refused; if only the stopped store knows its setting, after the repair.
import { existsSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { isIPv4 } from 'node:net';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { stringify } from 'smol-toml';
import { advise, commandFor, commandLine, commandName } from '#model/core/advice.ts';
import { programName } from '#model/core/command-table.ts';
import { addressKindOf } from '#model/core/address.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import type { ClusterMeta, Node } from '#model/core/generated.ts';
import {
  installPaths,
  installPorts,
  type UnitProgram,
  unitPrograms,
  unitUsers,
  wireguardUnit,
} from '#model/install/installation.ts';
import { defaultConfigFile } from '#model/nodes/node-files.ts';
import { timestamp } from '#model/core/time.ts';
import type { CreatedToken } from '#ops/nodes/tokens.ts';
import { type Authorities, saveAuthorities } from '#pki/ca/authority.ts';
import { closeRequest } from '#pki/ca/ca-request.ts';
import { constraintWarnings } from '#pki/ca/external.ts';
import { recoveryFileIn } from '#pki/ca/recovery-file.ts';
import { firstAdminName } from '#plan/access/users.ts';
import type { Finding, Trouble } from '#plan/core/finding.ts';
import { isKeyFile, storeMarks } from '#plan/install/files.ts';
import type { ClusterFiles, MachineFacts } from '#plan/install/facts.ts';
import { type CreationFlags, hasCreationFlags, refuseInstallFlags } from '#plan/install/flags.ts';
import { describeChange, type InstallChange, type InstallRequest, planInstall } from '#plan/install/install.ts';
import { warning } from '#plan/install/machine-checks.ts';
import { planHardening, planProxy } from '#plan/install/hardening.ts';
import { type ClusterSection, readTable } from '#platform/config.ts';
import { addressTowards, anywhere, isOwnAddress } from '#platform/net/host-subnets.ts';
import { runProgram } from '#platform/system/exec.ts';
import { diskFiles, makeDirectory } from '#platform/system/files.ts';
import { readMachineId } from '#platform/system/machine-id.ts';
import { type Release, startUnit } from '#platform/system/release.ts';
import { endNewStore } from '#install/store/new-store.ts';
import { type BackupHead, createRecoveryKey, recoveryKeyText, saveBackupKeys } from '#install/backup/backup-file.ts';
import { findSudoUser, giveAccess, hasAccess, type SudoUser } from '#install/machine/access.ts';
import { adminEnvironment, insist, runAsAdmin } from '#install/machine/admin.ts';
import { createStore, dataIn, hasCompleteStore, hasMark, moveEntry } from '#install/store/data-directories.ts';
import { closingAfter, type InstallHost } from '#install/context.ts';
import { type ExternalCaFlags, readExternalCa, requestExternalCa } from './external-ca.ts';
import { firstLogin } from './first-admin.ts';
import { tryTool, readMachine } from '#install/machine/facts.ts';
import {
  changeMachine,
  printTroubles,
  requireRelease,
  requireRoot,
  requireSystemd,
  createUsers,
} from '#install/machine/machine.ts';
import { applyHardening, readHardening, usesDockerProxy } from '#install/machine/hardening.ts';
import { changeSettings } from '#install/machine/settings.ts';
import { agentPaths, knownSettings, type KnownSettings } from '#install/machine/readiness.ts';
import {
  type FoundBackup,
  openBackup,
  readUnfinished,
  restoreCluster,
  type RestoreOptions,
  saveUnfinished,
} from '#install/recovery/restore.ts';
import { checkRerun, restoreServices } from '#install/recovery/restore-services.ts';
import { readOwnPlace, startWireguard } from '#install/machine/wireguard.ts';
import { defaultWireguardRange, isInRange } from '#model/network/wireguard.ts';
import { builderRole } from '#model/stacks/git.ts';
import { apiInMesh, type MeshPlace } from '#plan/install/wireguard.ts';
import { firstAddressOf } from '#plan/network/wireguard/addresses.ts';
import { readUnitState } from '#platform/system/systemd.ts';
import { readWireguardFacts } from '#platform/system/wireguard.ts';
import { changeRecord, checkedMeta } from '#ops/store/change.ts';

export interface InstallOptions extends RestoreOptions, ExternalCaFlags {
  /** The id of a new cluster. */
  cluster?: string | undefined;
  ip?: string;
  interface?: string;
  network?: ClusterMeta['network'];
  wireguardRange?: string;
  ingress: boolean;
  hardened?: boolean;
  environment?: string;
  serviceRange?: string;
  allowFrom?: string[];
  dryRun: boolean;
}

/** One run of `install`. */
interface Installation extends InstallRequest {
  host: InstallHost;
  release: Release;
  facts: MachineFacts;
  environment?: string;
  allowFrom?: string[];
  endpoints: string[];
  /** Otherwise a single server follows the address of its default route. */
  isAddressFixed: boolean;
  user: SudoUser | undefined;
  backup: FoundBackup | undefined;
  machinesAreOff?: boolean;
  drill?: boolean;
  /** Of a new cluster; absent: `init` creates the CA. */
  externalCa?: Authorities | undefined;
}

const defaultEnvironment = 'prod';

/** Installs or repairs the cluster on this machine, or restores it from a backup. Returns the exit code. */
export async function install(host: InstallHost, options: InstallOptions): Promise<number> {
  const { terminal } = host;
  const release = await requireRelease();
  requireSystemd(release);
  requireRoot();
  const backup = await openBackup(host, options);
  const unfinishedRestore = backup && (await readUnfinished(backup));
  if (unfinishedRestore) terminal.err('continuing the restore; this machine keeps its store\n');
  const facts = await readMachine();
  const user = await findSudoUser(host.env);
  const cluster = await clusterOf(options, backup?.head);
  const backupAt = unfinishedRestore ? undefined : backup?.head.created_at;
  const run: Installation = {
    ...options,
    ...cluster,
    host,
    release,
    facts,
    user,
    backup,
    backupAt,
    ...(await hardeningOf(host, options)),
    isIngress: options.ingress,
    // An interrupted run may have had the flag, and a mesh assigns its addresses.
    isAddressFixed: (options.ip ?? options.interface) !== undefined || cluster.ip !== (await addressTowards(anywhere)),
  };
  const files = await readClusterFiles(run);
  if (run.drill && (unfinishedRestore ?? files).hasJoined)
    throw new PhotonError('invalid_argument', 'this machine is a node of a cluster', {
      next: 'Use a new machine for a drill',
    });
  const { changes, troubles } = planInstall(facts, files, run);
  const createsCluster = changes.some(({ change }) => change === 'create_cluster');
  const isNew = !files.hasJoined && (backup !== undefined || createsCluster);
  run.externalCa = await readExternalCa(options, run, createsCluster);
  if (run.externalCa) for (const warning of constraintWarnings(run.externalCa.issuing)) terminal.err(`${warning}\n`);
  const areFlagsChecked = isNew || (await checkFlags(host, options));
  if (printTroubles(terminal, troubles)) {
    terminal.err('Nothing was changed.\n');
    return exitCodes.failed;
  }
  if (options.caCsr !== undefined) return requestExternalCa(terminal, run.clusterId, options.caCsr);
  terminal.out(
    changes.length === 0
      ? 'no changes are needed\n'
      : `${changes.map((change) => `+ ${describeChange(change, run)}\n`).join('')}\n`,
  );
  if (options.dryRun) {
    terminal.out('Nothing was changed: this was a dry run.\n');
    return exitCodes.done;
  }
  for (const [at, change] of changes.entries()) {
    if (host.signal.aborted)
      throw new PhotonError('aborted', 'interrupted', { next: 'To continue, run the same command again' });
    terminal.err(`[${at + 1}/${changes.length}] ${describeChange(change, run).split(/[,;:] /)[0]}\n`);
    await apply(run, change);
  }
  if (options.signedCa) await closeRequest({ caDir: installPaths.ca });
  if (!areFlagsChecked)
    await insist(
      host.signal,
      'the settings of the cluster',
      async () => (await checkFlags(host, options)) || undefined,
    );
  const restoreExitCode = backup ? await restoreRest(run, backup, !!unfinishedRestore) : exitCodes.done;
  if (restoreExitCode !== exitCodes.done) return restoreExitCode;
  const code = await finish(run);
  if (backup && code === exitCodes.done && !(await isFrozen(host))) await saveUnfinished(undefined);
  return code;
}

/** Plans what `--hardened` asks for. Without the flag, it only repairs a proxy that the agent uses. */
async function hardeningOf(
  host: InstallHost,
  { hardened }: InstallOptions,
): Promise<Pick<InstallRequest, 'hardening' | 'hardensCluster'>> {
  if (!hardened) return (await usesDockerProxy()) ? { hardening: planProxy(await readHardening()) } : {};

  const meta = existsSync(installPaths.config) ? await readMeta(host).catch(() => undefined) : undefined;
  return { hardening: planHardening(await readHardening()), hardensCluster: meta?.hardened !== true };
}

/** Marks the cluster as hardened, and warns of the other nodes that it has already. */
async function hardenCluster(host: InstallHost): Promise<void> {
  const { signal, terminal } = host;
  await insist(signal, 'the store', async () =>
    closingAfter(await host.open({ timeout: '30s' }, { env: adminEnvironment, terminal }), async (context) => {
      await changeRecord(context, 'cluster', [], (meta) => ({ ...meta, hardened: true }));
      return true;
    }),
  );

  const ownId = (await ownNode(host))?.node_id;
  const others = (await runAsAdmin<Node[]>(host, ['get', 'node'])).filter(({ node_id: id }) => id !== ownId);
  if (others.length === 0) return;
  const message = `this command does not harden the other nodes: ${others.map(({ node_id: id }) => id).join(', ')}`;
  printTroubles(terminal, [warning(message, `run on each of them: ${commandLine('install', { hardened: true })}`)]);
}

/**
 * Throws if a flag that only applies to a new cluster contradicts the existing one's settings. Reads these from the
 * store, or else from the agent's files. Returns false if neither has them, so that nothing could be checked.
 */
async function checkFlags(host: InstallHost, flags: CreationFlags): Promise<boolean> {
  if (!hasCreationFlags(flags)) return true;
  const readFromStore = async (): Promise<KnownSettings> => {
    const [meta, node] = await Promise.all([readMeta(host), ownNode(host)]);
    return { meta, ingressId: node?.roles?.includes('ingress') ? node.node_id : undefined };
  };
  const fromStore = existsSync(installPaths.config) ? await readFromStore().catch(() => undefined) : undefined;
  const { ingressId, meta } = fromStore ?? (await knownSettings());
  if (meta) refuseInstallFlags(flags, meta, ingressId);
  return meta !== undefined;
}

/**
 * Restores the services and their volumes if the operator asks for that, or did in an earlier run. Returns the exit
 * code.
 */
async function restoreRest(run: Installation, backup: FoundBackup, isRerun: boolean): Promise<number> {
  const { drill = false, host, isIngress } = run;
  const isLossRecorded = !!(await readUnfinished(backup))?.isLossRecorded;
  // `loss`: the operator confirms that all previous machines are off. Without a mode, no new restore begins.
  const mode = drill
    ? 'drill'
    : run.machinesAreOff || (!isLossRecorded && (await areMachinesOff(run)))
      ? 'loss'
      : undefined;
  if (!mode && !isRerun) return exitCodes.done;
  const { node_id: nodeId } = await insist(host.signal, 'the record of this node', () => ownNode(host));
  if (isRerun) await checkRerun(host, nodeId, { backupAt: backup.head.created_at, isLossRecorded, mode });
  return mode || isLossRecorded ? restoreServices(host, backup, { nodeId, isIngress }, drill) : exitCodes.done;
}

async function areMachinesOff({ backup, host }: Installation): Promise<boolean> {
  const question =
    'Are all previous machines off, so that their services and volumes can be restored here? To practise, use --drill. [y/N] ';
  return !!backup?.target && /^y(es)?$/i.test((await host.terminal.ask?.(question))?.trim() ?? '');
}

type Located = Pick<Installation, 'clusterId' | 'endpoints' | 'ip' | 'mesh'>;

/**
 * Returns the id, the addresses and the WireGuard mesh of the cluster to install: those of the backup, else of this
 * machine's settings, else of a new cluster. Throws `invalid_argument` for wrong flags.
 */
async function clusterOf(options: InstallOptions, restored: BackupHead | undefined): Promise<Located> {
  const restoredId = restored?.cluster_id;
  const requestedIp = options.interface === undefined ? options.ip : addressOfInterface(options.interface);
  const files = [unitPrograms['photoncloud-controller'].settings, defaultConfigFile, installPaths.config];
  const file =
    hasMark(storeMarks.creating) && !existsSync(defaultConfigFile) ? undefined : files.find((file) => existsSync(file));
  const configured =
    file === undefined ? undefined : ((await readTable(file))['cluster'] as Partial<ClusterSection> | undefined);
  const conflictingId = [configured?.cluster_id, options.cluster].find((id) => id !== undefined && id !== restoredId);
  if (restoredId !== undefined && conflictingId !== undefined)
    throw new PhotonError('invalid_argument', `the backup is of the cluster ${restoredId}, not ${conflictingId}`, {
      next: 'Omit --cluster, and use a machine that belongs to no other cluster',
    });
  if (restoredId === undefined && configured?.cluster_id !== undefined && configured.endpoints)
    return keptCluster(configured.cluster_id, configured.endpoints, { ...options, named: requestedIp });
  const machineIp = requestedIp ?? (await addressTowards(anywhere)) ?? '';
  const meshPlace = restored ? await restoredPlace(restored, machineIp, requestedIp) : newPlace(options, machineIp);
  await checkAddress(machineIp, meshPlace);
  const ip = meshPlace?.address ?? machineIp;
  // One user may use several clusters, and keeps their files apart by their ids.
  const clusterId = restoredId ?? options.cluster ?? `cluster-${sha256Hex(await readMachineId()).slice(0, 4)}`;
  const meta = {
    cluster_id: clusterId,
    created_at: timestamp(0),
    environment: options.environment ?? defaultEnvironment,
    ...(options.serviceRange !== undefined && { service_range: options.serviceRange }),
    ...(options.allowFrom && { operator_networks: options.allowFrom }),
    ...(meshPlace && { network: 'wireguard', wireguard_range: meshPlace.range }),
  };
  checkedMeta(meta, '--cluster, --allow-from, --service-range and --wireguard-range');
  return { clusterId, endpoints: [`https://${ip}:${installPorts.store}`], ip, mesh: await meshAt(meshPlace) };
}

/**
 * Returns the addresses and the mesh of the cluster that this machine already has. Throws if the flags contradict them.
 */
async function keptCluster(
  clusterId: string,
  endpoints: string[],
  { cluster, named, network, wireguardRange }: InstallOptions & { named: string | undefined },
): Promise<Located> {
  const ip = new URL(endpoints[0] ?? '').hostname;
  const saved = await readOwnPlace();
  const place =
    saved ??
    (network === 'wireguard' ? await lostPlace(ip, wireguardRange ?? defaultWireguardRange, named) : undefined);
  const machineIp = place?.endpoint ?? ip;
  // On other machines than the first one, `ip` is not their own address.
  const isOtherAddress = named !== undefined && (named !== machineIp || (!place && !(await isOwnAddress(named))));
  if ((cluster ?? clusterId) !== clusterId || isOtherAddress)
    throw new PhotonError(
      'invalid_argument',
      `this machine belongs to the cluster ${clusterId} at ${machineIp}, and install keeps its settings`,
      {
        next: advise`Omit --cluster, --ip and --interface. For a new address of the first machine: ${commandFor('reconnect', { ip: 'ADDRESS' })}. Of another one: ${commandFor('readForEdit', { kind: 'node', id: 'ID' })}`,
      },
    );
  const actual = place ? 'wireguard' : 'direct';
  if ((network ?? actual) !== actual || (wireguardRange ?? place?.range) !== place?.range)
    throw new PhotonError(
      'invalid_argument',
      `the network of the cluster ${clusterId} is ${actual}, and cannot change`,
      {
        next: advise`Omit --network and --wireguard-range, or install a new cluster${place ? '' : advise`. For VPN devices, and WireGuard between containers: ${commandFor('enableNetwork')}`}`,
      },
    );
  const mesh = await meshAt(place);
  return { clusterId, endpoints, ip, mesh: mesh && { ...mesh, isUp: mesh.isUp && saved !== undefined } };
}

/**
 * Rebuilds the WireGuard addresses of the first machine after the loss of its mesh file; undefined on any other
 * machine. No other machine can supply them: the store listens only in the mesh. `named` is the address from the flags.
 */
async function lostPlace(address: string, range: string, named: string | undefined): Promise<MeshPlace | undefined> {
  if (!isInRange(range, address) || !existsSync(unitPrograms['photoncloud-chainfire'].settings)) return undefined;
  const place = { range, address, endpoint: named ?? (await addressTowards(anywhere)) ?? '' };
  await checkAddress(place.endpoint, place);
  return place;
}

function newPlace({ network, wireguardRange }: InstallOptions, endpoint: string): MeshPlace | undefined {
  const range = wireguardRange ?? defaultWireguardRange;
  if (network === 'wireguard') return { range, address: firstAddressOf(range), endpoint };
  if (wireguardRange === undefined) return undefined;
  throw new PhotonError('invalid_argument', '--wireguard-range needs --network wireguard');
}

/**
 * Returns this machine's WireGuard addresses after a restore; undefined if the backup has no mesh. A node keeps its
 * own; a new machine takes the lost one's. `outside` is its address outside the mesh, and `named` that from the flags.
 */
async function restoredPlace(
  { wireguard }: BackupHead,
  outside: string,
  named: string | undefined,
): Promise<MeshPlace | undefined> {
  if (!wireguard) return undefined;
  const own = await readOwnPlace();
  if (!own)
    return {
      range: wireguard.range,
      address: wireguard.nodes[await readMachineId()] ?? wireguard.address,
      endpoint: outside,
    };
  if ((named ?? own.endpoint) === own.endpoint) return own;
  throw new PhotonError('invalid_argument', `this machine is in the WireGuard mesh already, at ${own.endpoint}`, {
    next: 'Omit --ip',
  });
}

async function meshAt(place: MeshPlace | undefined): Promise<InstallRequest['mesh']> {
  if (!place) return undefined;
  const { isActive, isEnabled } = await readUnitState(wireguardUnit);
  return { place, facts: await readWireguardFacts(), isUp: isActive && isEnabled };
}

function addressOfInterface(name: string): string {
  const address = networkInterfaces()[name]?.find(({ family }) => family === 'IPv4')?.address;
  if (address !== undefined) return address;
  throw new PhotonError(
    'invalid_argument',
    `this machine has no interface ${name} that is up and has an IPv4 address`,
    {
      next: 'Connect it to its network first. To list the interfaces: ip -brief address',
    },
  );
}

/**
 * Throws unless this machine has the address. Nothing listens at a mesh's endpoint, so a router or a cloud may have
 * that one instead.
 */
async function checkAddress(ip: string, place: MeshPlace | undefined): Promise<void> {
  if (isIPv4(ip) && (place ? addressKindOf(ip) === 'unicast' && !isInRange(place.range, ip) : await isOwnAddress(ip)))
    return;
  throw new PhotonError(
    'invalid_argument',
    ip === '' ? 'this machine has no default route' : `${ip} is no IPv4 address of this machine`,
    {
      next: 'Name the address at which other machines reach it with --ip',
    },
  );
}

const controllerUser = unitPrograms['photoncloud-controller'].user;

/** Finds out which keys, data and users of a cluster exist on this machine. */
async function readClusterFiles({ clusterId, user }: Installation): Promise<ClusterFiles> {
  const ca = await stat(installPaths.ca).catch(() => undefined);
  const hasCa = (await dataIn(installPaths.ca)).length > 0;
  const paths = await agentPaths();
  const ownsCa = String(ca?.uid) === (await tryTool('id', '-u', controllerUser))?.trim();
  const mayEnter = ((await stat(installPaths.settings).catch(() => undefined))?.mode ?? 0) & 0o001;
  return {
    hasKeys: hasCa || existsSync(installPaths.config),
    hasCa,
    hasStore: await hasCompleteStore(),
    hasRecoveryKey: existsSync(recoveryFileIn(installPaths.ca)),
    hasUnfinishedStore: hasMark(storeMarks.creating),
    hasJoined: paths !== undefined && (await isIdentity(paths.identity)),
    hasUsers: ownsCa && mayEnter !== 0 && (await tryTool('getent', 'passwd', ...unitUsers)) !== undefined,
    ...(user && !(await hasAccess(user, clusterId)) && { userWithoutAccess: user.name }),
  };
}

/** Checks whether a directory has a complete identity: `join` removes its key last. */
async function isIdentity(dir: string): Promise<boolean> {
  const names = await diskFiles.list(dir);
  return names.length > 0 && !names.includes('joining.key');
}

/** Carries out one planned change of an installation. */
async function apply(run: Installation, change: InstallChange): Promise<void> {
  switch (change.change) {
    case 'create_cluster':
      return createCluster(run, change.serviceRange);
    case 'start_wireguard':
      return startWireguard(change.place);
    case 'restore_cluster':
      return (
        run.backup &&
        restoreCluster(run.host, run.backup, {
          ip: run.ip,
          hasJoined: change.hasJoined,
          staysFrozen: !!(run.machinesAreOff ?? run.drill ?? run.backup.target),
          isDrill: !!run.drill,
          isIngress: run.isIngress,
        })
      );
    case 'create_recovery_key': {
      const { keys, recoveryKey } = await createRecoveryKey();
      await saveBackupKeys(installPaths.ca, keys);
      return run.host.terminal.out(recoveryKeyText(recoveryKey));
    }
    case 'harden_machine':
      return void printTroubles(run.host.terminal, await applyHardening(change.step, run.host.signal));
    case 'harden_cluster':
      return hardenCluster(run.host);
    case 'create_users':
      return createUsers();
    case 'write_settings':
      return diskFiles.write(unitPrograms[change.program].settings, settingsOf(run, change.program), 0o644);
    case 'start_unit':
      return startUnit(change.program);
    case 'join':
      return joinOwnCluster(run);
    case 'give_access': {
      const file = run.user && (await giveAccess(run.host, run.user, run));
      if (file?.endsWith('/config.toml') === false)
        run.host.terminal.out(`config.toml names another cluster. For this one: ${programName} --config ${file}\n`);
      return;
    }
    default:
      return changeMachine(change, run.release);
  }
}

/** Creates the keys and the store of a new cluster. The store has a mark until it is complete. */
async function createCluster(
  { allowFrom, clusterId, endpoints, environment, externalCa, host, mesh }: Installation,
  serviceRange: string,
): Promise<void> {
  // No program has used the files of an interrupted run.
  if (hasMark(storeMarks.creating)) {
    await endNewStore(installPaths.store, host.signal);
    // A user may have put other keys there.
    const keys = (await diskFiles.list(installPaths.settings)).filter(isKeyFile);
    const aside = join(installPaths.settings, `interrupted-${Date.now()}`);
    if (keys.length > 0) {
      makeDirectory(aside);
      host.terminal.err(`moving the keys of an interrupted run to ${aside}\n`);
    }
    for (const name of keys) await moveEntry(join(installPaths.settings, name), join(aside, name));
  }
  const settings = ['--environment', environment ?? defaultEnvironment, '--service-range', serviceRange];
  const network = [
    ...(mesh ? ['--wireguard-range', mesh.place.range] : []),
    ...(allowFrom ? ['--allow-from', ...allowFrom] : []),
  ];
  const files = ['--store-dir', installPaths.store, '--write-config', installPaths.config];
  const cluster = ['--endpoints', endpoints.join(), '--cluster', clusterId];
  await createStore(storeMarks.creating, async () => {
    if (externalCa) await saveAuthorities(installPaths.ca, externalCa);
    await runAsAdmin(host, [...cluster, 'init', ...settings, ...network, ...files]);
  });
}

/** Returns the first settings file of the embedded store or of the controller. */
function settingsOf({ backup, clusterId, endpoints, facts, ip, mesh }: Installation, program: UnitProgram): string {
  const head = `# Created by ${commandLine('install')}. After a change: systemctl restart`;
  if (program === 'photoncloud-chainfire') return `${head} ${program}\nFLAGS=--listen-client-url ${endpoints.join()}\n`;
  const isInUse = facts.listeners.some(({ port }) => port === installPorts.controllerHealth);
  return `${head} ${program}\n${stringify({
    state_dir: installPaths.controller,
    cluster: { cluster_id: clusterId, endpoints },
    api: { ca_dir: installPaths.ca, listen: `${ip}:${installPorts.controller}`, ...(mesh && apiInMesh(mesh.place)) },
    ...(backup?.head.settings && { backup: backup.head.settings }),
    ...(isInUse && { health: { listen: `127.0.0.1:${installPorts.otherControllerHealth}` } }),
  })}`;
}

async function ownNode(host: InstallHost): Promise<Node | undefined> {
  const machineId = await readMachineId();
  for (const node of await runAsAdmin<Node[]>(host, ['get', 'node']))
    if (node.machine_id === machineId && (await isOwnAddress(node.ip))) return node;
  return undefined;
}

/** Joins this machine to the cluster that it has just created, without starting its agent. */
async function joinOwnCluster({ clusterId, host, ip, isAddressFixed, isIngress, mesh }: Installation): Promise<void> {
  const created = await insist(host.signal, 'the controller', async () => {
    const known = await ownNode(host);
    const node = known
      ? ['--node', known.node_id, '--replace']
      : ['--roles', [builderRole, ...(isIngress ? ['ingress'] : [])].join()];
    return runAsAdmin<CreatedToken>(host, ['node', 'token', 'create', ...node]);
  });
  const { ca_fingerprint: fingerprint, controllers, token } = created;
  // A machine may not reach its own address outside the mesh.
  const apis = mesh ? [`https://${ip}:${installPorts.controller}`] : controllers;
  const args = ['join', ...apis, '--ca-fingerprint', fingerprint, '--ip', mesh?.place.endpoint ?? ip, '--no-start'];
  const output = await runProgram(`${installPaths.current}/photoncloud-agent`, args, {
    env: { PHOTONCLOUD_JOIN_TOKEN: token },
    signal: host.signal,
  });
  // A machine hardens itself when it joins a hardened cluster, as after a restore without --hardened.
  for (const [line] of output.matchAll(/^(hardening|WARN| +do:) .*\n/gm)) host.terminal.err(line);
  if (!isAddressFixed) await changeSettings(defaultConfigFile, clusterId, { node: { follow_address: true } });
}

/** Checks whether a restore waits for its confirmation. */
function isFrozen(host: InstallHost): Promise<boolean> {
  return insist(host.signal, 'the store', async () => (await readMeta(host))?.restore?.confirmed === false);
}

async function readMeta(host: InstallHost): Promise<ClusterMeta | undefined> {
  return [await runAsAdmin<ClusterMeta | ClusterMeta[]>(host, ['get', 'cluster'])].flat()[0];
}

/** Returns whether this machine has an agent that writes nftables rules. */
async function hasFirewallRules(): Promise<boolean> {
  const agent: { mesh?: { enabled?: boolean; packet_filter?: boolean } } | undefined = await readTable(
    defaultConfigFile,
  ).catch(() => undefined);
  return agent !== undefined && agent.mesh?.enabled !== false && agent.mesh?.packet_filter !== false;
}

/**
 * Ends an installation: waits until the node is active and `doctor` passes, prints the next steps, and returns the exit
 * code. For a restored cluster that is still frozen, it only prints how to continue.
 */
async function finish({ backup, clusterId, host, mesh, user }: Installation): Promise<number> {
  const { signal, terminal } = host;
  terminal.err('checking the installation\n');
  if (existsSync(installPaths.config) && (await isFrozen(host))) {
    terminal.out(`
The cluster ${clusterId} is restored, and frozen: apps on its nodes continue, and nothing is started or stopped. Next:
  ${commandLine('reconnect')}   point the nodes at this machine over SSH, and compare them with the backup
No volume is restored. If all previous machines are lost, run install --restore again with --machines-are-off.
To practise while they run, use --drill instead, and do not reconnect.
Users must log in again, because a restore ends all sessions.${backup?.target ? '\nThe exit code is 1 only because no volume is restored yet.' : ''}
`);
    return backup?.target ? exitCodes.failed : exitCodes.done;
  }
  if (existsSync(installPaths.config))
    await insist(
      signal,
      'this node to become active',
      async () => ['active', 'draining'].includes((await ownNode(host))?.state ?? '') || undefined,
    );
  let troubles: Trouble[] = [];
  // Parts that have just started may need a moment. On a slow machine, a node is active before its agent has written
  // its rules.
  const writesRules = await hasFirewallRules();
  const mayPassSoon = ({ check, reason, result }: Finding): boolean =>
    result === 'fail' || reason === 'master_key_missing' || (check === 'packet_filter' && writesRules);
  const until = performance.now() + 60_000;
  await insist(signal, 'doctor', async () => {
    // A new cluster has no target yet, and a restored one is still sending its first backup.
    const found = (await runAsAdmin<Finding[]>(host, ['doctor']))
      .filter(({ check, result }) => result !== 'pass' && check !== 'backup')
      // Only the operator can unseal the cluster, after this command. No installation repairs the audit log.
      .map(
        (finding): Finding =>
          finding.reason === 'sealed' || finding.check === 'audit' ? { ...finding, result: 'warn' } : finding,
      );
    troubles = found.map((finding) => ({ ...finding, message: `${finding.check}: ${finding.message}` })) as Trouble[];
    return performance.now() > until || !found.some(mayPassSoon) || undefined;
  });
  if (printTroubles(terminal, troubles)) return exitCodes.failed;
  if (!existsSync(installPaths.ca)) {
    terminal.out(`\nThis node of ${clusterId} is ready.\n`);
    return exitCodes.done;
  }
  const login = existsSync(installPaths.config)
    ? `Dashboard: ${await firstLogin(host, firstAdminName(user?.name))}\n`
    : '';
  const next = ` Next:
  ${commandLine('deployFiles', { stack: 'NAME' })}          run the compose file of this directory
  ${commandName('addBackupTarget').text} --help   add an S3 bucket or SFTP server; backups of your data need one
  ${commandName('login').text} --help               use the cluster from your laptop
  ${commandLine('addNodes', { hosts: ['root@HOST'] })}         add a machine${mesh ? `\n  ${commandLine('addDevice', { name: 'laptop' })}    let your device reach the dashboard and the routes` : ''}`;
  terminal.out(`\nThe cluster ${clusterId} is ready.${next}\n${login}`);
  return exitCodes.done;
}
