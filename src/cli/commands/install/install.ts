// install: makes this machine a cluster under systemd, or repairs its installation.
// Guarantees: changes nothing before all checks have passed. After an interruption, the same command continues.
import { existsSync } from 'node:fs';
import { chmod, rename, rm, stat } from 'node:fs/promises';
import { isIPv4 } from 'node:net';
import { join } from 'node:path';
import { stringify } from 'smol-toml';
import { sha256Hex } from '#model/digest.ts';
import { exitCodes, PhotonError } from '#model/errors.ts';
import type { ClusterMeta, Node } from '#model/generated.ts';
import { installPaths, installPorts, type UnitProgram, unitPrograms, unitUsers } from '#model/installation.ts';
import { defaultConfigFile, pathsOf } from '#model/node-files.ts';
import { timestamp } from '#model/time.ts';
import { validateRecord } from '#model/validation/validate.ts';
import { describeProblem } from '#model/validation/problem.ts';
import type { CreatedToken } from '#ops/nodes/tokens.ts';
import { recoveryFileIn } from '#pki/ca/recovery-file.ts';
import type { Finding, Trouble } from '#plan/doctor/finding.ts';
import { isKeyFile } from '#plan/install/files.ts';
import type { ClusterFiles, MachineFacts } from '#plan/install/facts.ts';
import { describeChange, type InstallChange, type InstallRequest, planInstall } from '#plan/install/install.ts';
import { type ClusterSection, readTable } from '#platform/config.ts';
import { addressTowards, anywhere, isOwnAddress } from '#platform/net/host-subnets.ts';
import { runProgram } from '#platform/system/exec.ts';
import { diskFiles, makeDirectory } from '#platform/system/files.ts';
import { readMachineId } from '#platform/system/machine-id.ts';
import { type Release, startUnit } from '#platform/system/release.ts';
import { endNewStore } from '#cli/commands/store/new-store.ts';
import { createRecoveryKey, type OpenedBackup, recoveryKeyText, saveBackupKeys } from '#cli/commands/cluster/backup-file.ts';
import { findSudoUser, giveAccess, hasAccess, type SudoUser } from './access.ts';
import { insist, runAsAdmin } from './admin.ts';
import type { InstallHost } from './command.ts';
import { linkToPrint } from '#cli/commands/credentials.ts';
import { outputOf, readMachine } from './facts.ts';
import { changeMachine, printTroubles, requireRelease, requireRoot, requireSystemd } from './machine.ts';
import { openBackup, restoreCluster } from './restore.ts';

export interface InstallOptions {
  /** The id of a new cluster. */
  cluster?: string | undefined;
  ip?: string;
  ingress: boolean;
  environment: string;
  serviceRange?: string;
  /** The file of a backup. */
  restore?: string;
  recoveryKeyFile?: string;
  dryRun: boolean;
}

/** One run of `install`. */
interface Installation extends InstallRequest {
  host: InstallHost;
  release: Release;
  facts: MachineFacts;
  environment: string;
  endpoints: string[];
  user: SudoUser | undefined;
  backup: OpenedBackup | undefined;
}

/** Becomes the store's directory once the cluster in it is complete. */
const unfinishedStore = `${installPaths.store}.new`;

export async function install(host: InstallHost, options: InstallOptions): Promise<number> {
  const { terminal } = host;
  const release = await requireRelease();
  requireSystemd(release);
  requireRoot();
  const backup = options.restore === undefined ? undefined : await openBackup(host, options.restore, options.recoveryKeyFile);
  const [facts, user, cluster] = [await readMachine(), await findSudoUser(host.env), await clusterOf(options, backup?.head.cluster_id)];
  const backupAt = backup?.head.created_at;
  const run: Installation = { ...options, ...cluster, host, release, facts, user, backup, backupAt, isIngress: options.ingress };
  const { changes, troubles } = planInstall(facts, await readClusterFiles(run), run);
  if (printTroubles(terminal, troubles)) {
    terminal.err('Nothing was changed.\n');
    return exitCodes.failed;
  }
  terminal.out(
    changes.length === 0 ? 'no changes are needed\n' : `${changes.map((change) => `+ ${describeChange(change, run)}\n`).join('')}\n`,
  );
  if (options.dryRun) {
    terminal.out('Nothing was changed: this was a dry run.\n');
    return exitCodes.done;
  }
  for (const [at, change] of changes.entries()) {
    if (host.signal.aborted) throw new PhotonError('aborted', 'interrupted', { next: 'To continue, run the same command again' });
    terminal.err(`[${at + 1}/${changes.length}] ${describeChange(change, run).split(/[,;:] /)[0]}\n`);
    await apply(run, change);
  }
  return finish(run);
}

/** The cluster of a backup, else that of this machine's settings, else a new one. Throws `invalid_argument` if the flags contradict them, or are wrong. */
async function clusterOf(
  options: InstallOptions,
  restoredId: string | undefined,
): Promise<Pick<Installation, 'clusterId' | 'endpoints' | 'ip'>> {
  const files = [unitPrograms['photoncloud-controller'].settings, defaultConfigFile, installPaths.config];
  const file = existsSync(unfinishedStore) && !existsSync(defaultConfigFile) ? undefined : files.find((one) => existsSync(one));
  const known = file === undefined ? undefined : ((await readTable(file))['cluster'] as Partial<ClusterSection> | undefined);
  const other = [known?.cluster_id, options.cluster].find((id) => id !== undefined && id !== restoredId);
  if (restoredId !== undefined && other !== undefined)
    throw new PhotonError('invalid_argument', `the backup is of the cluster ${restoredId}, not ${other}`, {
      next: 'Omit --cluster, and use a machine that belongs to no other cluster',
    });
  if (restoredId === undefined && known?.cluster_id !== undefined && known.endpoints) {
    const { cluster_id: clusterId, endpoints } = known;
    const ip = new URL(endpoints[0] ?? '').hostname;
    if ((options.cluster ?? clusterId) === clusterId && (options.ip ?? ip) === ip) return { clusterId, endpoints, ip };
    throw new PhotonError('invalid_argument', `this machine belongs to the cluster ${clusterId} at ${ip}, and install keeps its settings`, {
      next: 'Omit --cluster and --ip. For a new address: photoncloud-ctl cluster reconnect --ip ADDRESS',
    });
  }
  const ip = options.ip ?? (await addressTowards(anywhere)) ?? '';
  if (!isIPv4(ip) || !(await isOwnAddress(ip)))
    throw new PhotonError(
      'invalid_argument',
      ip === '' ? 'this machine has no default route' : `${ip} is no IPv4 address of this machine`,
      {
        next: 'Name the address at which other machines reach it with --ip',
      },
    );
  // One person may use several clusters, and keeps their files apart by their ids.
  const clusterId = restoredId ?? options.cluster ?? `cluster-${sha256Hex(await readMachineId()).slice(0, 4)}`;
  const meta = {
    cluster_id: clusterId,
    created_at: timestamp(0),
    environment: options.environment,
    ...(options.serviceRange !== undefined && { service_range: options.serviceRange }),
  };
  const checked = validateRecord('cluster', meta, { unknownFields: 'refuse' });
  if (!checked.ok)
    throw new PhotonError('invalid_argument', checked.problems.map(describeProblem).join('; '), { where: '--cluster and --service-range' });
  return { clusterId, endpoints: [`https://${ip}:${installPorts.store}`], ip };
}

const controllerUser = unitPrograms['photoncloud-controller'].user;

async function readClusterFiles({ clusterId, user }: Installation): Promise<ClusterFiles> {
  const ca = await stat(installPaths.ca).catch(() => undefined);
  const { data_dir: dataDir } = existsSync(defaultConfigFile) ? await readTable(defaultConfigFile) : {};
  const ownsCa = String(ca?.uid) === (await outputOf('id', '-u', controllerUser))?.trim();
  const mayEnter = ((await stat(installPaths.settings).catch(() => undefined))?.mode ?? 0) & 0o001;
  return {
    hasKeys: ca !== undefined || existsSync(installPaths.config),
    hasCa: ca !== undefined,
    // systemd creates the directory again.
    hasStore: (await diskFiles.list(installPaths.store)).length > 0,
    hasRecoveryKey: existsSync(recoveryFileIn(installPaths.ca)),
    hasUnfinishedStore: existsSync(unfinishedStore),
    hasJoined: typeof dataDir === 'string' && (await isIdentity(pathsOf(dataDir).identity)),
    hasUsers: ownsCa && mayEnter !== 0 && (await outputOf('getent', 'passwd', ...unitUsers)) !== undefined,
    ...(user && !(await hasAccess(user, clusterId)) && { userWithoutAccess: user.name }),
  };
}

/** `join` removes its key last. */
async function isIdentity(dir: string): Promise<boolean> {
  const names = await diskFiles.list(dir);
  return names.length > 0 && !names.includes('joining.key');
}

async function apply(run: Installation, change: InstallChange): Promise<void> {
  switch (change.change) {
    case 'create_cluster':
      return createCluster(run, change.serviceRange);
    case 'restore_cluster':
      return run.backup && restoreCluster(run.host, run.backup, { ip: run.ip, hasJoined: change.hasJoined });
    case 'create_recovery_key': {
      const { keys, recoveryKey } = await createRecoveryKey();
      await saveBackupKeys(installPaths.ca, keys);
      return run.host.terminal.out(recoveryKeyText(recoveryKey));
    }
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
        run.host.terminal.out(`config.toml names another cluster. For this one: photoncloud-ctl --config ${file}\n`);
      return;
    }
    default:
      return changeMachine(change, run.release);
  }
}

async function createCluster({ clusterId, endpoints, environment, host }: Installation, serviceRange: string): Promise<void> {
  // No program has used the files of an interrupted run.
  if (existsSync(unfinishedStore)) {
    await endNewStore(unfinishedStore, host.signal);
    // A person may have put other keys there.
    const keys = (await diskFiles.list(installPaths.settings)).filter(isKeyFile);
    const aside = join(installPaths.settings, `interrupted-${Date.now()}`);
    if (keys.length > 0) {
      makeDirectory(aside);
      host.terminal.err(`moving the keys of an interrupted run to ${aside}\n`);
    }
    for (const name of keys) await rename(join(installPaths.settings, name), join(aside, name));
    for (const name of await diskFiles.list(unfinishedStore)) await rm(join(unfinishedStore, name), { recursive: true });
  }
  makeDirectory(unfinishedStore);
  const flags = [
    '--environment',
    environment,
    '--service-range',
    serviceRange,
    '--store-dir',
    unfinishedStore,
    '--write-config',
    installPaths.config,
  ];
  await runAsAdmin(host, ['--endpoints', endpoints.join(), '--cluster', clusterId, 'init', ...flags]);
  await rename(unfinishedStore, installPaths.store);
}

/** Creates the users of the units, and lets them use their files. systemd gives them their directories below /var/lib. */
export async function createUsers(): Promise<void> {
  await runProgram('systemd-sysusers', ['-'], { input: unitUsers.map((user) => `u ${user} - PhotonCloud\n`).join('') });
  await chmod(installPaths.settings, 0o755);
  await runProgram('chown', ['-R', '-h', `${controllerUser}:`, installPaths.ca]);
}

function settingsOf({ backup, clusterId, endpoints, facts, ip }: Installation, program: UnitProgram): string {
  const head = '# Created by photoncloud-ctl install. After a change: systemctl restart';
  if (program === 'photoncloud-chainfire') return `${head} ${program}\nFLAGS=--listen-client-url ${endpoints.join()}\n`;
  const isInUse = facts.listeners.some(({ port }) => port === installPorts.controllerHealth);
  return `${head} ${program}\n${stringify({
    state_dir: installPaths.controller,
    cluster: { cluster_id: clusterId, endpoints },
    api: { ca_dir: installPaths.ca, listen: `${ip}:${installPorts.controller}` },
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

async function joinOwnCluster({ host, ip, isIngress }: Installation): Promise<void> {
  const {
    ca_fingerprint: fingerprint,
    controllers,
    token,
  } = await insist(host.signal, 'the controller', async () => {
    const known = await ownNode(host);
    const node = known ? ['--node', known.node_id, '--replace'] : isIngress ? ['--roles', 'ingress'] : [];
    return runAsAdmin<CreatedToken>(host, ['node', 'token', 'create', ...node]);
  });
  const args = ['join', ...controllers, '--ca-fingerprint', fingerprint, '--ip', ip, '--no-start'];
  await runProgram(`${installPaths.current}/photoncloud-agent`, args, { env: { PHOTONCLOUD_JOIN_TOKEN: token }, signal: host.signal });
}

/** Whether a restore waits for its confirmation. */
function isFrozen(host: InstallHost): Promise<boolean> {
  return insist(host.signal, 'the store', async () => {
    const [meta] = [await runAsAdmin<ClusterMeta | ClusterMeta[]>(host, ['get', 'cluster'])].flat();
    return meta?.restore?.confirmed === false;
  });
}

/** Waits until the node is active, and until `doctor` passes. */
async function finish({ clusterId, host }: Installation): Promise<number> {
  const { signal, terminal } = host;
  terminal.err('checking the installation\n');
  if (existsSync(installPaths.config) && (await isFrozen(host))) {
    terminal.out(`
The cluster ${clusterId} is restored, and frozen: apps on its nodes continue, and nothing is started or stopped. Next:
  photoncloud-ctl cluster reconnect   point the nodes at this machine over SSH, and compare them with the backup
`);
    return exitCodes.done;
  }
  if (existsSync(installPaths.config))
    await insist(
      signal,
      'this node to become active',
      async () => ['active', 'draining'].includes((await ownNode(host))?.state ?? '') || undefined,
    );
  let troubles: Trouble[] = [];
  // Parts that have just started may need a moment.
  const until = performance.now() + 60_000;
  await insist(signal, 'doctor', async () => {
    const found = (await runAsAdmin<Finding[]>(host, ['doctor'])).filter(({ result }) => result !== 'pass');
    troubles = found.map((one) => ({ ...one, message: `${one.check}: ${one.message}` })) as Trouble[];
    return performance.now() > until || troubles.every(({ result }) => result !== 'fail') || undefined;
  });
  if (printTroubles(terminal, troubles)) return exitCodes.failed;
  if (!existsSync(installPaths.ca)) {
    terminal.out(`\nThis node of ${clusterId} is ready.\n`);
    return exitCodes.done;
  }
  // Tools that install machines keep the output.
  const link = await linkToPrint(terminal.interactive, () => runAsAdmin(host, ['dashboard']));
  const next = ` Next:
  photoncloud-ctl stack deploy NAME --wait   run the compose file of this directory
  photoncloud-ctl node add root@HOST         add a machine`;
  terminal.out(`\nThe cluster ${clusterId} is ready.${next}\nDashboard: ${link}\n`);
  return exitCodes.done;
}
