// node add: installs PhotonCloud on machines over SSH, and joins them.
// Guarantees: changes no machine before all were checked. A token is for one node, and is in no argument list. Can be
// repeated.
import { dirname } from 'node:path';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { aptRepositoryFiles, installPaths } from '#model/install/installation.ts';
import { keyOf } from '#model/core/keys.ts';
import { anyMeshOf } from '#model/network/wireguard.ts';
import { findJoinTarget, type NewNodeOptions, refuseIgnoredOptions } from '#ops/certificates/join-target.ts';
import { createToken, revokeToken } from '#ops/nodes/tokens.ts';
import { readMeta } from '#ops/network/meta.ts';
import { readRecords } from '#ops/store/read.ts';
import type { Trouble } from '#plan/core/finding.ts';
import {
  describeScript,
  findRepositoryScript,
  nodeOfRemote,
  packagesScript,
  readRemote,
  refuseOtherInstallation,
  type RemoteMachine,
} from '#plan/install/node-add.ts';
import { checkFit } from '#plan/install/upgrade/upgrade.ts';
import { diskFiles } from '#platform/system/files.ts';
import { ownRelease, type Release } from '#platform/system/release.ts';
import { insist } from '#install/machine/admin.ts';
import { rememberDestination, rememberedDestination } from '#install/ssh/destinations.ts';
import { copyRelease, withReleases } from '#install/ssh/releases.ts';
import { checkDestination, openShell, quote, type RootShell } from '#install/ssh/shell.ts';
import { visible } from '#platform/terminal.ts';
import type { InstallContext } from '#install/context.ts';
import { oldestFormat } from '#model/store/format.ts';

export interface AddOptions extends NewNodeOptions {
  /** Packages, for machines of another architecture. */
  release?: string[];
  yes: boolean;
  env: NodeJS.ProcessEnv;
}

/** A machine that has passed the first checks. */
interface Target extends RemoteMachine {
  shell: RootShell;
  release: Release;
  nodeId: string;
  isNew: boolean;
  isInMesh: boolean;
  isHardened: boolean;
}

const tokenMs = 15 * 60_000;

export interface AddedNode {
  host: string;
  node_id: string;
  added: boolean;
  error?: string;
}

/**
 * Installs the release on these machines, and joins them. Throws, and changes no machine, if one of them fails the
 * first checks. `afterChecks` runs before the first change.
 */
export async function addNodes(
  context: InstallContext,
  hosts: readonly string[],
  options: AddOptions,
  afterChecks?: () => Promise<void>,
): Promise<AddedNode[]> {
  for (const host of hosts) checkDestination(host);
  if (options.node !== undefined && hosts.length > 1)
    throw new PhotonError('invalid_argument', '--node allows only one machine', {
      next: 'Omit it: each node is then named after its host',
    });
  // Fails early if no machine could join.
  await findJoinTarget(context);
  const own = await ownRelease();
  const shells: RootShell[] = [];
  try {
    return await withReleases(options.release ?? [], async (releases) => {
      const targets: Target[] = [];
      for (const host of new Set(hosts)) {
        const shell = await openShell(context, host);
        shells.push(shell);
        targets.push(await examine(context, shell, { ...options, given: releases, own, others: targets }));
      }
      await confirmPackages(context, targets, options.yes);
      await afterChecks?.();
      return addAll(context, targets, options);
    });
  } finally {
    await Promise.all(shells.map((shell) => shell.close()));
  }
}

const isIngress = ({ roles }: NewNodeOptions): boolean => roles?.includes('ingress') === true;

/**
 * Checks over SSH whether a machine can be added, and chooses its node id and its release: one of the `given` packages,
 * or else this program's `own`. `others` are the machines that this command has already checked. Changes nothing.
 */
async function examine(
  context: InstallContext,
  shell: RootShell,
  {
    given,
    others,
    own,
    ...options
  }: AddOptions & { given: Release[]; own: Release | undefined; others: readonly Target[] },
): Promise<Target> {
  const output = await shell.run(describeScript);
  const meta = await readMeta(context);
  const isInMesh = anyMeshOf(meta) !== undefined;
  const isHardened = meta.hardened === true;
  try {
    const machine = readRemote(output, { isIngress: isIngress(options), isInMesh, nowMs: context.clock.now() });
    const release = [...given, own].find((release) => release?.arch === machine.arch);
    if (!release)
      throw new PhotonError('invalid_argument', `this machine has no release for ${machine.arch}`, {
        next: `Name a package: --release photoncloud_VERSION_${machine.arch}.tar.gz`,
      });
    checkFit(release, meta.format ?? oldestFormat);
    const nodes = (await readRecords(context, 'node')).map(async (record) => ({
      ...record,
      wasAddedThere: (await rememberedDestination({ ...context, env: options.env }, record)) === shell.name,
    }));
    const node = nodeOfRemote(machine, await Promise.all(nodes), options);
    refuseOtherInstallation(machine, node.nodeId, release === own ? undefined : release.id);
    await refuseIgnoredOptions(context, node.nodeId, options);
    const other = others.find(({ nodeId }) => nodeId === node.nodeId);
    if (other)
      throw new PhotonError('invalid_argument', `${other.shell.name} has the same host name`, {
        next: 'Add one machine at a time, with --node ID',
      });
    return { ...machine, ...node, isHardened, isInMesh, shell, release };
  } catch (thrown) {
    const { code, message, next = '' } = asPhotonError(thrown);
    throw new PhotonError(code, message, { where: shell.name, next });
  }
}

/** Asks before packages are installed. Throws `invalid_argument` unless the operator agrees. */
export async function confirmPackages(
  { terminal }: InstallContext,
  targets: readonly Pick<Target, 'missing' | 'shell'>[],
  yes: boolean,
): Promise<void> {
  const lacking = targets.filter(({ missing }) => missing.length > 0);
  if (yes || lacking.length === 0) return;
  const text = lacking.map(({ missing, shell }) => `${shell.name} lacks ${missing.join(', ')}`).join('\n');
  if (!terminal.ask) throw new PhotonError('invalid_argument', text, { next: 'To install them with apt, add --yes' });
  if (!/^(y|yes|)$/i.test((await terminal.ask(`${text}\nInstall them with apt? [Y/n] `)).trim()))
    throw new PhotonError('invalid_argument', 'nothing was changed', {
      next: 'Install these packages, then run the command again',
    });
}

/** Adds all machines at once. A failure on one machine does not stop the others. */
async function addAll(context: InstallContext, targets: readonly Target[], options: AddOptions): Promise<AddedNode[]> {
  const width = Math.max(...targets.map(({ shell }) => shell.name.length));
  return Promise.all(
    targets.map(async (target) => {
      const host = target.shell.name;
      const say = (text: string): void => context.terminal.err(`${host.padEnd(width)}  ${visible(text)}\n`);
      try {
        await add(context, target, options, say);
        return { host, node_id: target.nodeId, added: true };
      } catch (thrown) {
        const error = asPhotonError(thrown).explain().replace(`${host}: `, '');
        say(`failed: ${error}`);
        return { host, node_id: target.nodeId, added: false, error };
      }
    }),
  );
}

/** Makes a machine a node over SSH: installs its packages and the release, joins it, and waits until it is active. */
async function add(
  context: InstallContext,
  target: Target,
  options: AddOptions,
  say: (text: string) => void,
): Promise<void> {
  const { arch, isNew, missing, nodeId, release, shell, system } = target;
  if (missing.length > 0) {
    say(`installing ${missing.join(', ')}`);
    for (const line of (await shell.run(packagesScript(target))).split('\n')) if (line.startsWith('WARN ')) say(line);
  }
  say(`copying PhotonCloud ${release.version} to ${system}, ${arch}`);
  const dir = await copyRelease(shell, release);
  const flags = `${isIngress(options) ? ' --ingress' : ''}${target.isInMesh ? ' --wireguard' : ''}`;
  const prepared = await shell.run(`${dir}/photoncloud-ctl machine prepare${flags}`);
  const { changes, troubles } = JSON.parse(prepared.trim().split('\n').at(-1) ?? '') as {
    changes: string[];
    troubles: Trouble[];
  };
  for (const change of changes) say(change);
  for (const { advice, message, result } of troubles) say(`${result.toUpperCase()} ${message}; ${advice}`);
  if (troubles.some(({ result }) => result === 'fail'))
    throw new PhotonError('unsupported', 'this machine cannot become a node yet');
  await copyAptRepository(shell, say);
  if (target.isHardened)
    for (const line of (await shell.run(`${dir}/photoncloud-ctl machine harden`)).split('\n')) if (line) say(line);
  if (isNew)
    await rememberDestination(
      { ...context, env: options.env },
      { node_id: nodeId, machine_id: target.machineId },
      shell.name,
    );
  say(`joining as node/${nodeId}`);
  await join(context, target, options);
  await insist(context.signal, `node/${nodeId} to become active`, async () => {
    const node = (await readRecords(context, 'node')).find(({ node_id: id }) => id === nodeId);
    const isAlive = (await context.store.get(keyOf(context.clusterId, 'liveness', nodeId))).kv !== undefined;
    return (isAlive && (node?.state === 'active' || node?.state === 'draining')) || undefined;
  });
}

/**
 * Gives a machine with apt the repository of PhotonCloud that this one has, so that its updates find new releases.
 * A machine that has the repository already keeps its own files. One that cannot use it gets none, and a warning.
 */
async function copyAptRepository(shell: RootShell, say: (line: string) => void): Promise<void> {
  const [keyFile, sourceFile] = aptRepositoryFiles;
  const key = await diskFiles.read(keyFile);
  const source = await diskFiles.read(sourceFile);
  if (key === undefined || source === undefined) return;
  if (!(await shell.run(findRepositoryScript(keyFile, sourceFile))).includes('missing')) return;

  await shell.run(writeScript(keyFile), key);
  await shell.run(writeScript(sourceFile), source);

  // A source that conflicts with another one, or that is unreachable, would fail all updates of that machine.
  const onlyThisSource = `-o Dir::Etc::sourcelist=${sourceFile} -o Dir::Etc::sourceparts=- --no-list-cleanup`;
  try {
    await shell.run(`apt-get indextargets >/dev/null && apt-get update --error-on=any ${onlyThisSource}`);
    say("added this machine's apt repository of PhotonCloud, for later releases");
  } catch (error) {
    await shell.run(`rm ${sourceFile} ${keyFile}`);
    say(
      `WARN cannot use this machine's apt repository of PhotonCloud: ${asPhotonError(error).message}; ` +
        'a maintenance window brings no release there until you fix that, and repeat node add',
    );
  }
}

/** Returns a script that writes its input to a file for all users, which is never half written. apt ignores `~`. */
const writeScript = (file: string): string =>
  `umask 022; mkdir -p ${dirname(file)} && cat >${file}~ && mv ${file}~ ${file}`;

/** Joins a machine to the cluster over SSH, with a token for one use that it revokes afterwards. */
async function join(
  context: InstallContext,
  { isNew, nodeId, shell }: Target,
  { labels, replace, roles }: NewNodeOptions,
): Promise<void> {
  const created = await createToken(context, {
    node: nodeId,
    roles,
    labels,
    replace: isNew && replace,
    ttlMs: tokenMs,
    uses: 1,
  });
  const args = [...created.controllers, '--ca-fingerprint', created.ca_fingerprint, '--node-id', nodeId]
    .map(quote)
    .join(' ');
  try {
    // The agent would wait for a controller for ten minutes, and says why.
    await shell.run(
      `PHOTONCLOUD_JOIN_TOKEN=$(cat) timeout 120 ${installPaths.current}/photoncloud-agent join ${args} >&2`,
      created.token,
    );
  } finally {
    // A machine that had joined before does not use it.
    await revokeToken(context, { token: created.token_id });
  }
}
