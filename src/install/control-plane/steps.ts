// The steps that `control-plane` runs as root on each machine. A request arrives as input, and the result is one line
// of JSON.
// Guarantees: each step can be repeated, and runs only on the machine with the requested address and cluster.
import { existsSync } from 'node:fs';
import { rm, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { stringify } from 'smol-toml';
import { asPhotonError, exitCodes, PhotonError } from '#model/core/errors.ts';
import { findPassphraseFile, readControllerFile } from '#pki/ca/machine-ca.ts';
import { etcdPaths, installPaths, installPorts, type UnitProgram, unitPrograms } from '#model/install/installation.ts';
import { defaultConfigFile } from '#model/nodes/node-files.ts';
import { commitAudited } from '#ops/store/audited-commit.ts';
import type { Trouble } from '#plan/core/finding.ts';
import { clientUrl, type ControllerFile, controllerFileFor, passphraseFile } from '#plan/install/control-plane.ts';
import { describeMachineChange, failure, planIngressNode } from '#plan/install/machine-checks.ts';
import { storeFiles } from '#plan/store/store-tls.ts';
import { readTable } from '#platform/config.ts';
import { isOwnAddress } from '#platform/net/host-subnets.ts';
import { hasTool } from '#platform/system/exec.ts';
import { diskFiles } from '#platform/system/files.ts';
import { boundPorts } from '#platform/system/procfs.ts';
import { removeUnit, startUnit } from '#platform/system/release.ts';
import { addLearner, listMembers, promoteLearner, removeMember } from '#store/etcd/members.ts';
import { dataIn, deletePaths } from '#install/store/data-directories.ts';
import { insist, runAsAdmin } from '#install/machine/admin.ts';
import type { InstallHost, InstallContext } from '#install/context.ts';
import { readMachine, tryTool } from '#install/machine/facts.ts';
import { changeMachine, requireRelease, requireRoot } from '#install/machine/machine.ts';
import type { StoreCa } from '#install/store/certificates.ts';
import { changeSettings } from '#install/machine/settings.ts';
import { hasEmbeddedStore, moveStore, retireEmbeddedStore, untilHealthy } from './move.ts';
import { readOwnMesh, readOwnPlace } from '#install/machine/wireguard.ts';
import { memberTroubles } from '#plan/install/wireguard.ts';
import * as files from './member-files.ts';

/** `context` names the members that the step may ask. */
interface Here {
  context: InstallContext;
  host: InstallHost;
  ip: string;
}

/** `isGiven`: the operator has uploaded the program. */
interface WithEtcd {
  isGiven: boolean;
}

const steps = { check, checkIngress, prepareIngress, share, move, join: joinEtcd, update, expel, leave };
export type Steps = typeof steps;

/** Runs the step that a request names, and prints its result as JSON. Throws if it is meant for another machine. */
export async function serveStep(context: InstallContext, host: InstallHost, request: Uint8Array): Promise<number> {
  requireRoot();
  const { input, ip, name } = JSON.parse(Buffer.from(request).toString()) as {
    name: keyof Steps;
    ip: string;
    input: never;
  };
  const own = (await clusterIn(files.controller.settings)) ?? (await clusterIn(defaultConfigFile));
  if (own !== context.clusterId || !(await isOwnAddress(ip)))
    throw new PhotonError('conflict', `this is not the machine ${ip} of the cluster ${context.clusterId}`);
  context.terminal.out(`${JSON.stringify((await steps[name]({ context, host, ip }, input)) ?? null)}\n`);
  return exitCodes.done;
}

async function clusterIn(file: string): Promise<string | undefined> {
  return existsSync(file) ? ((await readTable(file)) as Partial<ControllerFile>).cluster?.cluster_id : undefined;
}

/** Repeats a change of the members: etcd refuses one for a few seconds after the previous one. */
async function retry(signal: AbortSignal, change: () => Promise<void>): Promise<void> {
  await insist(signal, 'etcd', () => change().then(() => true));
}

/**
 * Checks whether this machine can become a member of etcd. Returns its warnings and failures, and the version of its
 * etcd program if that runs. `isGiven`: the operator has uploaded the program.
 */
async function check(_: Here, { isGiven }: WithEtcd): Promise<{ troubles: Trouble[]; version?: string }> {
  const troubles = [...(await files.planOwnMember()).troubles, ...memberTroubles(await readOwnMesh())];
  const program = await files.findEtcd(isGiven);
  const version = /^etcd Version: (\d+\.\d+\.\d+)/.exec((program && (await tryTool(program, '--version'))) ?? '')?.[1];
  if (version !== undefined) return { troubles, version };
  const why =
    program === undefined
      ? 'etcd is not installed'
      : `${isGiven ? 'the given file' : program} does not run here as etcd`;
  return {
    troubles: [
      ...troubles,
      failure(why, 'get a current release of etcd for this architecture, and name its program with --etcd FILE'),
    ],
  };
}

async function checkIngress(_: Here, _input: object): Promise<{ troubles: Trouble[]; missing: string[] }> {
  const { missing, troubles } = planIngressNode(await readMachine(), await hasTool('apt-get'));
  return { troubles, missing };
}

/** Frees and opens the ports of routes, and returns what it has changed. */
async function prepareIngress(_: Here, _input: object): Promise<string[]> {
  const { changes, troubles } = planIngressNode(await readMachine(), false);
  const failed = troubles.find(({ result }) => result === 'fail');
  if (failed) throw new PhotonError('unsupported', failed.message, { next: failed.advice });
  for (const change of changes) await changeMachine(change, await requireRelease());
  return changes.map(describeMachineChange);
}

/**
 * Returns the CA's files and the controller's settings of this machine. Throws if it runs no store that we have set up.
 */
function share(_: Here, _input: object): Promise<files.Shared> {
  if (existsSync(files.etcd.settings) || existsSync(unitPrograms['photoncloud-chainfire'].settings))
    return files.readShared();
  throw new PhotonError(
    'unsupported',
    'neither install nor cluster control-plane add has set up the store on this machine',
    {
      next: 'Change the members of your own etcd with etcdctl',
    },
  );
}

async function move({ context, ip }: Here, { isGiven }: WithEtcd): Promise<void> {
  // An interrupted command has completed it meanwhile.
  if (existsSync(files.etcd.settings)) return;
  await files.prepareMember(isGiven);
  await moveStore(context, ip);
}

async function refuseEmbeddedStore(): Promise<void> {
  if ((await hasEmbeddedStore()) && !existsSync(files.etcd.settings))
    throw new PhotonError('conflict', `this machine has an embedded store: ${installPaths.store}`);
}

/**
 * Makes this machine a member of etcd: writes the CA's files from `shared`, joins as a learner, and waits for its
 * promotion. After a failure, it removes the member and the CA's keys again, unless it may still be a member.
 */
async function joinEtcd(here: Here, { isGiven, shared }: WithEtcd & { shared: files.Shared }): Promise<void> {
  const { context, ip } = here;
  const hasVote = async (admin: InstallContext): Promise<boolean> =>
    (await listMembers(admin.connection)).some((member) => member.ip === ip && member.state !== 'joining');
  // An interrupted command has completed it meanwhile, or has left a member without a vote.
  if (existsSync(files.etcd.settings) && (await files.withStore(context, ({ admin }) => hasVote(admin)))) return;
  await refuseEmbeddedStore();
  await removeUnit('photoncloud-etcd');
  await files.prepareMember(isGiven);
  let mayBeMember = false;
  try {
    await files.writeCa(shared);
    await files.withStore(context, async ({ admin, storeCa }) => {
      const { connection, signal } = admin;
      await files.writeCertificates(ip, storeCa);
      await retry(signal, () => removeMember(connection, ip));
      mayBeMember = true;
      try {
        await files.writeEtcdSettings(
          files.settingsOf(context, ip, await insist(signal, 'etcd', () => addLearner(connection, ip))),
        );
        await startUnit('photoncloud-etcd');
        await untilPromoted(admin, ip);
      } catch (thrown) {
        if (await hasVote(admin)) return;
        await removeMember(connection, ip);
        mayBeMember = false;
        throw thrown;
      }
      await commitAudited(admin, { writes: [] }, [{ action: 'member_added', subject: `store/${ip}` }]);
    });
  } catch (thrown) {
    if (!mayBeMember) await leave(here, { known: files.namesIn(shared) });
    throw thrown;
  }
}

/**
 * Promotes this machine's etcd from learner to member, with retries. Throws with its last log lines if that times out,
 * or if systemd restarts etcd five times.
 */
async function untilPromoted({ connection, signal }: InstallContext, ip: string): Promise<void> {
  const failed = async (why: string): Promise<PhotonError> => {
    const journal = await tryTool('journalctl', '--output=cat', '--lines=2', '--identifier=photoncloud-etcd');
    return new PhotonError('unsupported', `etcd could not join: ${why}; ${journal?.trim().slice(-600)}`, {
      next: `Check that the members reach each other at port ${installPorts.storePeers}`,
    });
  };
  const restarts = async (): Promise<number> =>
    Number(await tryTool('systemctl', 'show', '--value', '--property=NRestarts', 'photoncloud-etcd'));
  // systemd may still count those of an earlier attempt.
  const limit = (await restarts()) + 5;
  const promote = async (): Promise<boolean> =>
    !((await restarts()) >= limit) && promoteLearner(connection, ip).then(() => true);
  const isPromoted = await insist(signal, 'etcd', promote).catch(async (thrown: unknown) => {
    throw await failed(asPhotonError(thrown).message);
  });
  if (!isPromoted) throw await failed('it keeps ending');
}

/**
 * Returns the path of a file that exists while a program runs with outdated files, so that the next run restarts it
 * after an interruption.
 */
const outdatedMark = (program: UnitProgram): string => `/run/${program}.outdated`;

/** Starts a program's unit, or restarts it if it is marked as running with outdated files. */
async function startCurrent(program: UnitProgram): Promise<void> {
  await startUnit(program, existsSync(outdatedMark(program)) ? 'restart' : 'start');
  await rm(outdatedMark(program), { force: true });
}

/**
 * Points this member's configuration and controller at all `members`, and starts or restarts the controller. With
 * `shared`, the files of the other members, it also updates the CA and all certificates, and creates missing controller
 * settings. Does nothing on a machine without etcd.
 */
async function update(
  here: Here,
  { members, shared }: { members: readonly string[]; shared?: files.Shared },
): Promise<void> {
  const { context, ip } = here;
  if (!existsSync(files.etcd.settings)) return;
  // `install` takes the first one for this machine's address.
  const endpoints = [...new Set([ip, ...members])].map(clientUrl);
  await retireEmbeddedStore();
  if (shared) {
    await files.writeCa(shared);
    await files.withStore(context, async ({ admin, storeCa }) => {
      await renewAccess(here, storeCa);
      // etcd reads its own certificate for each connection, but the trusted roots only at its start.
      if ((await diskFiles.read(join(etcdPaths.tls, storeFiles.ca))) !== storeCa.roots())
        await diskFiles.write(outdatedMark('photoncloud-etcd'), '', 0o600);
      await files.writeCertificates(ip, storeCa);
      await startCurrent('photoncloud-etcd');
      await untilHealthy(context.signal, admin.connection, clientUrl(ip));
    });
  }
  await changeSettings(installPaths.config, context.clusterId, { cluster: { endpoints } });
  if (shared?.controller && !existsSync(files.controller.settings)) {
    const settings = controllerFileFor(
      shared.controller,
      ip,
      boundPorts('tcp').map(({ port }) => port),
      await readOwnPlace(),
    );
    await diskFiles.write(
      files.controller.settings,
      files.headOf('photoncloud-controller') + stringify(settings),
      0o640,
      await controllerGroup(),
    );
  }
  const current = (await readControllerFile())?.cluster.endpoints;
  if (!current) return;
  if (current.join() !== endpoints.join()) {
    await diskFiles.write(outdatedMark('photoncloud-controller'), '', 0o600);
    await changeSettings(files.controller.settings, context.clusterId, { cluster: { endpoints } });
  }
  await startCurrent('photoncloud-controller');
}

const controllerGroup = async (): Promise<number> => (await files.idsOf(files.controller.user)).gid;

const accessFiles = ({ clusterId }: InstallContext): string[] =>
  ['-ca.crt', '.crt', '.key'].map((end) => join(installPaths.settings, clusterId + end));

/** Renews root's credentials, so that root can manage the cluster on each member: the first machine may be lost. */
async function renewAccess({ context, host }: Here, storeCa: StoreCa): Promise<void> {
  const [roots, cert] = await Promise.all(
    accessFiles(context)
      .slice(0, 2)
      .map((file) => diskFiles.read(file)),
  );
  if (existsSync(installPaths.config) && roots === storeCa.roots() && cert !== undefined && storeCa.isFresh(cert))
    return;
  const passphrase = await findPassphraseFile();
  const flags = [
    '--out',
    installPaths.settings,
    ...(passphrase === undefined ? [] : ['--passphrase-file', passphrase]),
  ];
  const store = ['--cluster', context.clusterId, '--endpoints', context.endpoints.join()];
  await runAsAdmin(host, [...store, 'store', 'credentials', ...flags], '/dev/null');
}

function expel({ context }: Here, { member }: { member: string }): Promise<void> {
  return files.withStore(context, async ({ admin }) => {
    await retry(context.signal, () => removeMember(admin.connection, member));
    await retry(context.signal, async () => {
      await commitAudited(admin, { writes: [] }, [{ action: 'member_removed', subject: `store/${member}` }]);
    });
  });
}

/**
 * Removes this machine's controller and etcd, with their data, settings and root's credentials. Of the CA directory it
 * deletes only the entries in `known`, which the other members have too. Returns the paths of the CA's files that stay:
 * each may be the only copy.
 */
async function leave({ context }: Here, { known }: { known: readonly string[] }): Promise<string[]> {
  await refuseEmbeddedStore();
  await removeUnit('photoncloud-controller');
  await removeUnit('photoncloud-etcd');
  // Without etcd's settings, an embedded store that was left behind could start.
  await retireEmbeddedStore();
  const access =
    (await clusterIn(installPaths.config)) === context.clusterId ? [...accessFiles(context), installPaths.config] : [];
  const keys = [...known.filter(files.isPlainName).map((id) => join(installPaths.ca, id)), files.incomingKeys];
  const settings = [files.etcd.settings, files.controller.settings];
  await deletePaths([...keys, ...access, ...Object.values(etcdPaths), ...settings]);
  const others = (await dataIn(installPaths.ca)).map((name) => join(installPaths.ca, name));
  if (others.length === 0) {
    await rm(passphraseFile, { force: true });
    await rmdir(installPaths.ca).catch(() => undefined);
  }
  const roots = (await diskFiles.list(installPaths.settings)).filter((name) => /^root-.*\.key$/.test(name));
  return [...others, ...roots.map((name) => join(installPaths.settings, name))];
}
