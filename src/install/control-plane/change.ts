// control-plane add, sync, remove and list: changes the machines that run etcd and a controller, over SSH.
// Guarantees: changes no machine before all were checked, and one at a time. Can be repeated. The CA's keys go only to
// members and to machines that the operator names, as input of a step.
import { createReadStream, existsSync } from 'node:fs';
import { isIPv4 } from 'node:net';
import { advise, commandFor, commandLine } from '#model/core/advice.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { etcdPaths } from '#model/install/installation.ts';
import { readSinglePoints } from '#ops/explain/doctor/single-points.ts';
import { readRecords } from '#ops/store/read.ts';
import { hostsOfController } from '#model/nodes/controller-hosts.ts';
import type { Trouble } from '#plan/core/finding.ts';
import type { SinglePoint } from '#plan/explain/doctor/single-points.ts';
import {
  checkVersions,
  clientUrl,
  isHealthy,
  type Member,
  planAdd,
  planRemove,
  toleranceOf,
  votersOf,
} from '#plan/install/control-plane.ts';
import { listMembers } from '#store/etcd/members.ts';
import { confirmPackages } from '#install/installer/add-nodes.ts';
import { insist } from '#install/machine/admin.ts';
import { printTroubles } from '#install/machine/machine.ts';
import { type Destinations, verifiedNodes } from '#install/ssh/destinations.ts';
import { addIngress, checkIngress, untilServing } from './ingress.ts';
import { Machines, noNode } from './machines.ts';
import { namesIn, type Shared } from './member-files.ts';
import { closingAfter, type InstallContext } from '#install/context.ts';

export interface ChangeOptions {
  sshUser?: string;
  /** A program on this machine. */
  etcd?: string;
  /** Whether the named machines become ingress nodes. */
  ingress?: boolean;
  /** Missing packages are installed without a question. */
  yes?: boolean;
}

const addressesOf = (members: readonly Member[]): string[] => members.map(({ ip }) => ip);

export interface ControlPlane {
  members: {
    ip: string;
    node_id: string | undefined;
    store: string;
    version: string | undefined;
    state: string;
    controller: string;
  }[];
  /** Negative without a quorum. */
  tolerated_losses: number;
  /** Absent without a quorum. */
  single_points?: SinglePoint[];
}

/**
 * Adds the named machines to the control plane, one at a time, and updates all members. An embedded store moves to etcd
 * first. With `options.ingress`, the named machines also become ingress nodes. Returns the new control plane;
 * undefined, with nothing changed, if a machine fails its checks.
 */
export async function addMembers(
  context: InstallContext & Destinations,
  names: readonly string[],
  options: ChangeOptions,
): Promise<ControlPlane | undefined> {
  checkEtcdFile(options.etcd);
  const machines = new Machines(context, options.sshUser);
  const uploads: string[] = [];
  try {
    const members = await listMembers(context.connection);
    const namedAddresses: string[] = [];
    for (const name of names) namedAddresses.push(await machines.addressOf(name));
    const joining = planAdd(members, namedAddresses);
    const voters = addressesOf(votersOf(members));
    const embeddedMembers = addressesOf(members.filter(({ isEmbedded }) => isEmbedded));
    for (const ip of [...embeddedMembers, ...joining])
      if (!isIPv4(ip) || !(await machines.nodeAt(ip))) throw noNode(ip);
    for (const ip of [...voters, ...joining]) await machines.shell(ip);
    for (const ip of options.etcd === undefined ? [] : [...embeddedMembers, ...joining]) {
      uploads.push(ip);
      machines.say(ip, `copying ${options.etcd}`);
      const script = `set -e; rm -f ${etcdPaths.upload}; cat >${etcdPaths.upload}; chmod 755 ${etcdPaths.upload}; sync ${etcdPaths.upload}`;
      await (await machines.shell(ip)).run(script, createReadStream(options.etcd ?? ''));
    }

    // The operator has given the etcd program, so the steps use the uploaded file.
    const isGiven = options.etcd !== undefined;
    const ingressAddresses = options.ingress ? namedAddresses : [];
    const newIngressNodes = await checkIngress(machines, ingressAddresses, voters);
    const checked = await Promise.all(
      [...embeddedMembers, ...joining].map(async (ip) => ({
        ...(await machines.step(ip, addressesOf(members), 'check', { isGiven })),
        ip,
      })),
    );
    if (hasFailure(context, [...checked, ...newIngressNodes])) return undefined;
    const versions = checked.map(({ version }) => /^\d+\.\d+\.\d+$/.exec(version ?? '')?.[0] ?? '0.0.0');
    printTroubles(context.terminal, checkVersions(versions, members));
    await confirmPackages(context, newIngressNodes, options.yes === true);

    const shared = await readShared(machines, voters);
    await Promise.all(newIngressNodes.map((ingressNode) => addIngress(context, machines, ingressNode, voters)));
    for (const ip of ingressAddresses) await untilServing(context, machines, ip);
    for (const ip of embeddedMembers) {
      machines.say(ip, 'moving the store to etcd; apps continue, changes wait');
      await machines.step(ip, voters, 'move', { isGiven });
    }
    return await awaitControlPlane(context, await joinAll(machines, { voters, joining, shared, isGiven }));
  } finally {
    for (const ip of uploads) await (await machines.shell(ip)).run(`rm -f ${etcdPaths.upload}`).catch(() => undefined);
    await machines.close();
  }
}

/** Throws `invalid_argument` if the operator has named a file that does not exist. */
export function checkEtcdFile(file: string | undefined): void {
  if (file === undefined || existsSync(file)) return;
  throw new PhotonError('invalid_argument', 'this file does not exist', { where: file, expected: 'the program etcd' });
}

/** Prints the warnings and failures from the checks of machines, and returns whether there is a failure. */
function hasFailure({ terminal }: InstallContext, checked: readonly { ip: string; troubles: Trouble[] }[]): boolean {
  const troubles = checked.flatMap(({ ip, troubles }) =>
    troubles.map((trouble) => ({ ...trouble, message: `${ip}: ${trouble.message}` })),
  );
  // A machine's answer must not look like a failure of this program.
  const results = troubles.map((trouble) => ({
    ...trouble,
    result: trouble.result === 'warn' ? ('warn' as const) : ('fail' as const),
  }));
  if (!printTroubles(terminal, results)) return false;
  terminal.err('Nothing was changed.\n');
  return true;
}

/**
 * Reads the CA's files and the controller's settings from all members, and merges them: after `cert rotate-ca`, only
 * one has the newest CA. Of other files with the same name, the newest wins.
 */
async function readShared(machines: Machines, members: readonly string[]): Promise<Shared> {
  const all = await Promise.all(members.map((ip) => machines.step(ip, members, 'share', {})));
  const generations = Object.fromEntries(all.flatMap((shared) => Object.entries(shared.generations)));
  const newestLast = all
    .flatMap((shared) => Object.entries(shared.others))
    .sort(([, a], [, b]) => a.changedMs - b.changedMs);
  return {
    ...all.find(({ controller }) => controller !== undefined),
    generations,
    others: Object.fromEntries(newestLast),
  };
}

/**
 * Joins the machines to etcd one at a time, then updates or starts the controller of each member, and returns the
 * members' addresses. If a join fails, it still updates the members so far, and then throws.
 */
async function joinAll(
  machines: Machines,
  {
    isGiven,
    joining,
    shared,
    voters,
  }: { voters: readonly string[]; joining: readonly string[]; shared: Shared; isGiven: boolean },
): Promise<string[]> {
  const members = [...voters];
  let failure: PhotonError | undefined;
  try {
    for (const ip of joining) {
      machines.say(ip, 'joining etcd');
      await machines.step(ip, members, 'join', { isGiven, shared });
      members.push(ip);
    }
  } catch (thrown) {
    failure = asPhotonError(thrown);
  }
  // New controllers start first, so that one always runs.
  for (const ip of members.toReversed()) {
    machines.say(ip, voters.includes(ip) ? 'updating its certificates and its controller' : 'starting a controller');
    await machines.step(ip, members, 'update', { members, shared });
  }
  if (!failure) return members;
  throw new PhotonError('process_failed', failure.describe(), {
    next: `The cluster works, with etcd on ${members.join(', ')}. To continue, run the same command again`,
  });
}

/** Removes a member, and deletes the keys of the CA on its machine. */
export async function removeMachine(
  context: InstallContext & Destinations,
  name: string,
  { sshUser }: ChangeOptions,
): Promise<ControlPlane> {
  const { terminal } = context;
  const machines = new Machines(context, sshUser);
  try {
    const members = await listMembers(context.connection);
    const ip = await machines.addressOf(name);
    // A replaced machine that returns has only its controller.
    const hosts = [...addressesOf(members), ...(toleranceOf(members) < 0 ? [] : await controllerHosts(context))];
    if (!hosts.includes(ip) && !(await machines.nodeAt(ip)))
      throw new PhotonError('invalid_argument', `${name} is neither a member nor a node`, {
        next: advise`See ${commandFor('listControlPlane')}`,
      });
    const removal = await checkRemoval(machines, members, ip);
    const { healthy, known } = removal;

    await expel(machines, removal);
    machines.say(ip, "deleting its controller, its copy of the store and the CA's keys");
    try {
      for (const file of await machines.step(ip, healthy, 'leave', { known }))
        machines.say(ip, `keeps ${file}, which has no known copy`);
    } catch (thrown) {
      machines.say(ip, `could not delete the CA's keys: ${asPhotonError(thrown).describe()}`);
      terminal.err(`If the machine returns, run this command again. ${ifDiskIsStolen}\n`);
    }
    return await awaitControlPlane(context, healthy);
  } finally {
    await machines.close();
  }
}

/** The removal of a member, after its checks. */
interface Removal {
  ip: string;
  /** False if an earlier command has taken it out of etcd. */
  isMember: boolean;
  /** The addresses of the members that stay, and of the healthy ones among them. */
  staying: string[];
  healthy: string[];
  /** What their CA directories have. */
  known: string[];
}

/** Checks that the store keeps its quorum, and that the other members can be changed. Changes nothing. */
export async function checkRemoval(machines: Machines, members: readonly Member[], ip: string): Promise<Removal> {
  const staying = planRemove(members, ip);
  const healthy = addressesOf(staying.filter(isHealthy));
  for (const other of healthy) await machines.shell(other);

  const known = namesIn(await readShared(machines, healthy));
  return { ip, isMember: addressesOf(members).includes(ip), staying: addressesOf(staying), healthy, known };
}

/** Takes a member out of etcd, and out of the settings of the controllers. */
async function expel(machines: Machines, { ip, isMember, staying, healthy }: Removal): Promise<void> {
  machines.say(ip, isMember ? 'leaving etcd' : 'is no member of etcd');
  if (isMember) await machines.step(healthy[0] ?? '', healthy, 'expel', { member: ip });

  for (const other of healthy) {
    machines.say(other, 'updating its controller');
    await machines.step(other, healthy, 'update', { members: staying });
  }
}

/** Removes a member whose machine is off, and therefore keeps its files. */
export async function removeDeadMember(context: InstallContext, machines: Machines, removal: Removal): Promise<void> {
  await expel(machines, removal);
  machines.say(removal.ip, `unless it was erased, the old disk still has the CA's keys. ${ifDiskIsStolen}`);
  await awaitControlPlane(context, removal.healthy);
}

const rotation = 'docs/guides/control-plane.md#replace-the-ca';
const ifDiskIsStolen = `If others may get its disk, replace the CA (${rotation}), then the master key: ${commandLine('rotateKey', { is_stolen: true })}`;

/** Returns the addresses of the running controllers. */
export async function controllerHosts(context: InstallContext): Promise<string[]> {
  return (await readRecords(context, 'controller')).flatMap(hostsOfController);
}

/** Waits for the controllers of the `running` members, and lists the members. */
async function awaitControlPlane(context: InstallContext, running: readonly string[]): Promise<ControlPlane> {
  // After a change of the CA or of the members, the operator's connection may no longer work.
  return closingAfter(
    context.over({ ...context.connection, endpoints: running.map(clientUrl) }),
    async (reconnected) => {
      await controllerHosts(reconnected).catch((thrown: unknown) => {
        const next = `The change is complete. If the CA was replaced, get a new certificate: ${rotation}`;
        throw new PhotonError('store_unreachable', asPhotonError(thrown).describe(), { next });
      });
      await insist(context.signal, 'the controllers', async () => {
        const hosts = await controllerHosts(reconnected);
        return running.every((ip) => hosts.includes(ip)) || undefined;
      });
      await context.learnEndpoints?.(reconnected);
      return readControlPlane(reconnected);
    },
  );
}

/**
 * Returns the members, each with the state of its store and its controller, and what would not survive the loss of a
 * machine.
 */
export async function readControlPlane(context: InstallContext): Promise<ControlPlane> {
  const members = await listMembers(context.connection);
  const toleratedLosses = toleranceOf(members);
  // A negative tolerance means that the store has no quorum, so that no records can be read.
  const [nodes, controllerAddresses] =
    toleratedLosses < 0 ? [[], undefined] : await Promise.all([verifiedNodes(context), controllerHosts(context)]);
  const rows = members.map(({ ip, isEmbedded, state, version }) => ({
    ip,
    node_id: nodes.find((node) => node.ip === ip)?.node_id,
    store: isEmbedded ? 'embedded' : 'etcd',
    version: isEmbedded ? undefined : version,
    state,
    controller: controllerAddresses ? (controllerAddresses.includes(ip) ? 'running' : 'missing') : 'unknown',
  }));
  const voters = votersOf(members).map((member) => ({ hosts: [member.ip], isHealthy: isHealthy(member) }));
  const points = toleratedLosses >= 0 && { single_points: await readSinglePoints(context, { value: voters }) };
  return { members: rows, tolerated_losses: toleratedLosses, ...points };
}
