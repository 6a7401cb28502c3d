// upgrade: switches the machines of a cluster to another release over SSH. Each machine checks the release, and returns
// by itself.
// Guarantees: changes no machine before all were read, and none after a failure. Switches none before all have the
// release's dependencies. Can be repeated.
import { join } from 'node:path';
import { commandLine } from '#model/core/advice.ts';
import { count } from '#model/core/count.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { installPaths, type ReleaseInfo } from '#model/install/installation.ts';
import { timestamp } from '#model/core/time.ts';
import { finishUpgrade, readUpgradeState } from '#ops/install/upgrade.ts';
import { version } from '#platform/version.ts';
import { insist } from '#install/machine/admin.ts';
import { openNodeShell } from '#install/ssh/destinations.ts';
import { copyRelease, withReleases } from '#install/ssh/releases.ts';
import type { RootShell } from '#install/ssh/shell.ts';
import { closingAfter, type InstallContext } from '#install/context.ts';
import * as plan from '#plan/install/upgrade/upgrade.ts';
import { installDependencies } from './dependencies.ts';

interface Run extends InstallContext {
  env: NodeJS.ProcessEnv;
  sshUser: string | undefined;
}

interface Machine extends plan.Installed {
  shell: RootShell;
}

/** Calls `use` with all machines, and the format of the cluster. */
async function withMachines<T>(run: Run, use: (machines: Machine[], format: number) => Promise<T>): Promise<T> {
  const { format, nodes } = await readUpgradeState(run);
  const shells: RootShell[] = [];
  try {
    const machines: Machine[] = [];
    run.terminal.err(`checking ${count(nodes.length, 'machine')}\n`);
    for (const node of nodes) {
      const shell = await openNodeShell(run, node, run.sshUser);
      shells.push(shell);
      machines.push({ ...plan.readInstalled(node.node_id, await shell.run(plan.installedScript)), shell });
    }
    return await use(machines, format);
  } finally {
    await Promise.all(shells.map((shell) => shell.close()));
  }
}

interface Switched {
  node_id: string;
  from: string;
  to: string;
}

export interface Upgraded {
  /** `backups`: the places of the exports. */
  result: { backups: string[]; switched: Switched[]; may_finish: boolean };
  version: string | undefined;
  /** Of the cluster. */
  format: number;
}

/** Switches all machines to the release in these packages. */
export function upgrade(run: Run, files: readonly string[]): Promise<Upgraded> {
  return withReleases(files, (releases) => {
    plan.checkPackages(releases);
    return withMachines(run, async (machines, format) => {
      const switches = plan.planUpgrade(machines, releases, format);
      const exporters = switches.length > 0 ? plan.planExports(machines) : [];
      const targets = switches.map(({ machine, to }) => ({
        name: `node/${machine.nodeId}`,
        shell: machine.shell,
        release: to,
      }));
      await installDependencies(run.terminal, targets);

      const backups = await backUp(run, exporters);
      const switched = await switchAll(run, switches, copyRelease);
      const mayFinish = releases.some((release) => release.format > format);
      return { result: { backups, switched, may_finish: mayFinish }, version: releases[0]?.version, format };
    });
  });
}

/** Switches all machines back to their previous release. */
export function rollback(run: Run): Promise<{ switched: Switched[] }> {
  return withMachines(run, async (machines, format) => {
    const existingDirectory = (_shell: RootShell, { id }: ReleaseInfo): Promise<string> =>
      Promise.resolve(join(installPaths.releases, id));
    return { switched: await switchAll(run, plan.planRollback(machines, format), existingDirectory) };
  });
}

/** Raises the format of the cluster to that of this program. */
export function finish(run: Run): ReturnType<typeof finishUpgrade> {
  return withMachines(run, async (machines) => {
    plan.checkNoTrial(machines);
    return closingAfter(run.over(run.connection, { mayRaiseFormat: true }), (raising) =>
      finishUpgrade(raising, { version }),
    );
  });
}

/** Exports the store on each of these machines, and returns the places of the exports. */
async function backUp(run: Run, machines: readonly Machine[]): Promise<string[]> {
  const file = join(
    installPaths.exports,
    `before-upgrade-${timestamp(run.clock.now()).replaceAll(/[-:]|\.\d+/g, '')}.jsonl`,
  );
  const places: string[] = [];
  for (const { nodeId, shell } of machines) {
    // Root's own configuration may name another cluster.
    await shell.run(
      `mkdir -p -m 700 ${installPaths.exports} && ${installPaths.current}/photoncloud-ctl --config /dev/null machine export ${file}`,
    );
    places.push(`${file} on node/${nodeId}`);
    run.terminal.err(`saved the store in ${places.at(-1)}\n`);
  }
  return places;
}

/** Switches the machines one after another. `provide` returns the directory of a release on a machine. */
async function switchAll<R extends ReleaseInfo>(
  run: Run,
  switches: readonly plan.Switch<Machine, R>[],
  provide: (shell: RootShell, release: R) => Promise<string>,
): Promise<Switched[]> {
  for (const [at, { from, machine, to }] of switches.entries()) {
    const node = `node/${machine.nodeId}`;
    run.terminal.err(`[${at + 1}/${switches.length}] ${node}: ${from.version} → ${to.version}\n`);
    try {
      // Without output, it also continues if the connection ends.
      await machine.shell.run(`${await provide(machine.shell, to)}/photoncloud-ctl machine activate >/dev/null`);
      run.terminal.err(`waiting for ${node} to report version ${to.version}\n`);
      await insist(run.signal, `${node} to report version ${to.version}`, async () =>
        (await readUpgradeState(run)).versions.find(
          (version) => version.version === to.version && version.programs.includes(node),
        ),
      );
    } catch (thrown) {
      const { code, message } = asPhotonError(thrown);
      const rollbackAdvice =
        at > 0 && plan.compareVersions(to.version, from.version) > 0
          ? `. To go back: ${commandLine('rollBackUpgrade')}`
          : '';
      throw new PhotonError(code, message.replace(/^photoncloud-ctl: /, ''), {
        where: node,
        next: `Stopped after ${at} of ${count(switches.length, 'machine')}. To continue, run the same command again${rollbackAdvice}`,
      });
    }
  }
  // The record of a stopped controller may stay until its lease expires, and would prevent --finish.
  await insist(run.signal, 'all controllers to report the version of a node', async () => {
    const { versions } = await readUpgradeState(run);
    return versions.every(({ programs }) => programs.some((program) => program.startsWith('node/'))) || undefined;
  });
  return switches.map(({ from, machine, to }) => ({ node_id: machine.nodeId, from: from.version, to: to.version }));
}
