// dev: runs a whole cluster on this machine with one command: a store, a controller and an agent as child processes.
// Guarantees: all data is in one directory, and the next run continues with it. Several clusters can run at the same
// time. Does not start if the cluster has moved to another store. Other users of the machine have no access to the
// store, as it would let them run programs as this user.
import { existsSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import { commandLine } from '#model/core/advice.ts';
import { readTable } from '#platform/config.ts';
import { diskFiles, makeDirectory } from '#platform/system/files.ts';
import { findProgram, runTool } from '#platform/system/exec.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { asPhotonError, exitCodes, PhotonError } from '#model/core/errors.ts';
import type { Node } from '#model/core/generated.ts';
import type { Terminal } from '#platform/terminal.ts';
import { host, type Ports, reservePorts } from './ports.ts';
import { Machine } from '#install/store/processes.ts';
import type { GlobalFlags } from '#cli/core/options.ts';
import path from 'node:path';

export interface DevOptions {
  dir: string;
  /** The global flags of the command line. dev accepts none. */
  flags: GlobalFlags;
  terminal: Terminal;
  /** Stops the cluster. */
  signal: AbortSignal;
}

const nodeId = 'dev';
type Ctl = (args: readonly string[], input?: string) => Promise<string>;

/** Runs a cluster of one machine in a directory until Ctrl-C, and then stops its processes. */
export async function dev({ dir: named, flags, terminal, signal }: DevOptions): Promise<number> {
  refuseFlags(flags);
  const dir = path.resolve(named);
  const machine = new Machine(dir, signal);
  let release: (() => void) | undefined;
  try {
    const stoppedCount = await takeOver(dir, machine);
    if (stoppedCount > 0) terminal.out(`stopped ${stoppedCount} processes of an earlier run\n`);
    const reserved = await reservePorts(dir);
    ({ release } = reserved);
    const { ports } = reserved;
    const store = `http://${host}:${ports.store}`;
    const config = path.join(dir, 'config.toml');
    const agentConfig = path.join(dir, 'node-agent.toml');
    for (const file of [config, agentConfig]) if (existsSync(file)) await checkStore(file, store);
    const clusterId = await clusterIn(config, dir);
    await machine.start('photoncloud-chainfire', [
      '--data-dir',
      path.join(dir, 'store'),
      '--listen-client-url',
      store,
      '--same-user',
    ]);
    await machine.untilListening('photoncloud-chainfire', ports.store);
    terminal.out(`store       ${store}\n`);
    const storeFlags = ['--endpoints', store, '--cluster', clusterId];
    const ctl: Ctl = (args, input) => machine.run('photoncloud-ctl', [...storeFlags, ...args], input);
    if (!existsSync(config))
      await ctl([
        'cluster',
        'init',
        '--environment',
        'dev',
        '--ca-dir',
        path.join(dir, 'ca'),
        '--write-config',
        config,
      ]);
    await givePorts(ctl, ports);
    await machine.start('photoncloud-controller', [...storeFlags, ...controllerFlags(dir, ports)]);
    await machine.untilListening('photoncloud-controller', ports.api);
    terminal.out(`controller  https://${host}:${ports.api}\n`);
    if (!existsSync(agentConfig)) await join(machine, dir, ports, ctl);
    await machine.start('photoncloud-agent', ['--config', agentConfig]);
    await machine.untilListening('photoncloud-agent', ports.agentHealth);
    terminal.out(`agent       node ${nodeId}, ${await driversIn(agentConfig)}\n`);
    terminal.out(`routes      ${await routesIn(agentConfig)}\n`);
    // The link is a secret, which must not end up in the systemd journal.
    const mayPrintLoginLink = terminal.interactive || !process.env['JOURNAL_STREAM'];
    const link = mayPrintLoginLink ? await ctl(['cluster', 'dashboard']).catch(() => undefined) : undefined;
    terminal.out(`dashboard   ${link?.trim() ?? `to get a link, run ${commandLine('createLoginLink')}`}\n`);
    terminal.out(
      `logs        ${dir}/*.log\n\nIn another shell:\n${unsetOthers()}  export PHOTONCLOUD_CONFIG=${config}\n  ${commandLine('clusterStatus')}\n\nIt runs until Ctrl-C.\n`,
    );
    await machine.untilOver();
    return exitCodes.done;
  } finally {
    await machine.end();
    release?.();
  }
}

/**
 * Returns the cluster id of a directory. Each has its own, so that two on one Docker engine keep their containers
 * apart.
 */
async function clusterIn(config: string, dir: string): Promise<string> {
  const { cluster } = existsSync(config) ? await readTable(config) : {};
  return (cluster as { cluster_id?: string } | undefined)?.cluster_id ?? `dev-${sha256Hex(dir).slice(0, 6)}`;
}

/**
 * Returns the shell line that unsets environment variables: they override the configuration file, and may name another
 * cluster.
 */
function unsetOthers(): string {
  const others = ['PHOTONCLOUD_ENDPOINTS', 'PHOTONCLOUD_CLUSTER'].filter((name) => process.env[name] !== undefined);
  return others.length > 0 ? `  unset ${others.join(' ')}\n` : '';
}

/** Throws for global flags: they name another store or an output format, and neither applies to dev. */
function refuseFlags(flags: GlobalFlags): void {
  const [firstFlag] = Object.keys(flags);
  if (firstFlag === undefined) return;
  const flag = `--${firstFlag.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
  throw new PhotonError('invalid_argument', `dev does not accept ${flag}: it starts its own store`, {
    expected: 'only --dir',
    next: 'To use another store, start photoncloud-controller and photoncloud-agent yourself',
  });
}

/** Creates the directory, and stops the processes of an earlier run in it. Returns their number. */
async function takeOver(dir: string, machine: Machine): Promise<number> {
  try {
    makeDirectory(dir);
    return await machine.takeOver();
  } catch (thrown) {
    const { code } = (asPhotonError(thrown).cause ?? thrown) as NodeJS.ErrnoException;
    if (code === undefined || (thrown instanceof PhotonError && thrown.code === 'already_exists')) throw thrown;
    throw new PhotonError('invalid_argument', `could not use the directory: ${code}`, {
      where: dir,
      next: 'Choose a writable directory with --dir',
      cause: thrown,
    });
  }
}

/** Throws if the cluster has moved to another store: a controller on the local one would act on outdated records. */
async function checkStore(file: string, own: string): Promise<void> {
  const { endpoints = [] } = ((await readTable(file))['cluster'] ?? {}) as { endpoints?: string[] };
  if (endpoints.join() === own) return;
  throw new PhotonError(
    'invalid_config',
    `this cluster has moved to the store at ${endpoints.join(', ')}, and dev would start its previous store at ${own}`,
    {
      where: file,
      next: 'Start photoncloud-controller and photoncloud-agent yourself, or start a new cluster with --dir',
    },
  );
}

/** Writes the node's record before the node joins, so that its services get only ports of this cluster. */
async function givePorts(ctl: Ctl, { services: port_range }: Ports): Promise<void> {
  const nodes = JSON.parse(await ctl(['get', 'node', '-o', 'json'])) as Node[];
  const before = nodes.find(({ node_id: id }) => id === nodeId);
  if (before?.port_range?.from === port_range.from) return;
  const roles = ['worker', 'builder', ...((await findProgram('caddy')) === undefined ? [] : ['ingress'])];
  const node = { ...(before ?? { node_id: nodeId, ip: host, roles, labels: {} }), port_range };
  await ctl(['put', 'node', nodeId, '-f', '-'], JSON.stringify(node));
}

function controllerFlags(dir: string, ports: Ports): string[] {
  const places = ['--ca-dir', path.join(dir, 'ca'), '--state-dir', path.join(dir, 'controller')];
  const listening = ['--api-listen', `${host}:${ports.api}`, '--health-listen', `${host}:${ports.controllerHealth}`];
  return [...places, ...listening];
}

/** Joins the node to the cluster and writes the agent's configuration. */
async function join(machine: Machine, dir: string, ports: Ports, ctl: Ctl): Promise<void> {
  const tokenJson = await ctl(['node', 'token', 'create', '--node', nodeId, '--replace', '-o', 'json']);
  const { token = '', ca_fingerprint: fingerprint = '' } = JSON.parse(tokenJson) as Record<string, string>;
  const generatedConfig = path.join(dir, 'node-agent.new.toml');
  const joinFlags = ['--config', generatedConfig, '--data-dir', path.join(dir, 'node'), '--ip', host, '--no-start'];
  const api = `https://${host}:${ports.api}`;
  await rm(generatedConfig, { force: true });
  await machine.run('photoncloud-agent', [
    'join',
    api,
    '--token',
    token,
    '--ca-fingerprint',
    fingerprint,
    ...joinFlags,
  ]);
  // Programs, and the directory of the cluster, may be the operator's own. Without root, everything runs as the
  // operator.
  const isRoot = process.getuid?.() === 0;
  const processSection = isRoot ? '\n[process]\nuser = "root"\n' : '';
  const caddy = `${isRoot ? 'user = "root"\n' : ''}admin = "http://${host}:${ports.caddyAdmin}"\nlisten = ["${host}:${ports.routes}"]\n`;
  // Containers need nftables rules to call services by name. Without Docker, no rules should stay behind.
  const usesNftables =
    isRoot &&
    (await hasDocker(generatedConfig)) &&
    (await runTool('nft', ['list', 'tables']).catch(() => undefined))?.status === 0;
  const text = (await readFile(generatedConfig, 'utf8'))
    .replace('mode = "managed"\n', (mode) => mode + caddy)
    .replace('[mesh]\n', (mesh) => `${mesh}packet_filter = ${usesNftables}\n${isRoot ? 'user = "root"\n' : ''}`);
  const listenSections = `\n[health]\nlisten = "${host}:${ports.agentHealth}"\n\n[agent_api]\nlisten = "${host}:9102"\n`;
  await diskFiles.write(path.join(dir, 'node-agent.toml'), text + listenSections + processSection, 0o600);
  await rm(generatedConfig);
}

async function hasDocker(agentConfig: string): Promise<boolean> {
  const { enabled = true } = ((await readTable(agentConfig))['docker'] ?? {}) as { enabled?: boolean };
  return enabled;
}

async function driversIn(agentConfig: string): Promise<string> {
  if (!(await hasDocker(agentConfig)))
    return `without Docker: to run containers, set enabled = true in [docker] in ${agentConfig}`;
  const { packet_filter: hasFilter = true } = ((await readTable(agentConfig))['mesh'] ?? {}) as {
    packet_filter?: boolean;
  };
  const names = hasFilter
    ? ''
    : '. Containers cannot call services by name: that needs root, nftables, and packet_filter = true in [mesh]';
  return `with the process driver and Docker${names}`;
}

/** Returns the addresses at which Caddy serves the routes of services. */
async function routesIn(agentConfig: string): Promise<string> {
  const { mode, listen = [] } = ((await readTable(agentConfig))['caddy'] ?? {}) as { mode?: string; listen?: string[] };
  return mode === 'managed'
    ? listen.map((address) => `http://${address}`).join(', ')
    : 'not served: caddy was not in the PATH when this cluster was created';
}
