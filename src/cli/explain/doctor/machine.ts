// Reads how this machine runs its container engine and its agent, for doctor. Changes nothing.
import { execFile } from 'node:child_process';
import { readdir, readFile, readlink, statfs } from 'node:fs/promises';
import { relative, resolve } from 'node:path';
import { promisify } from 'node:util';
import { isLoopback } from '#model/core/address.ts';
import { PhotonError } from '#model/core/errors.ts';
import { migrateFile, pathsOf } from '#model/nodes/node-files.ts';
import type { DockerdFacts, MachineFacts } from '#plan/explain/doctor/facts.ts';
import { missingLimits } from '#plan/apps/instances/engine-limits.ts';
import { runcVersionOf } from '#plan/grants/runc.ts';
import { hasUsernsRemap } from '#plan/volumes/id-remap.ts';
import { askEngine, isForbidden, readEngineVersion } from '#platform/system/engine-request.ts';
import { listTable } from '#platform/system/nftables.ts';
import { listensAt } from '#platform/system/procfs.ts';
import { isProxmoxHost, readProxmox } from '#platform/system/proxmox.ts';
import { known } from '#ops/store/known.ts';
import { parseTimeState } from '#platform/time/trusted-time.ts';
import { runTool } from '#platform/system/exec.ts';

/** `f_type` of file systems in memory: tmpfs and ramfs. */
const inMemory: ReadonlySet<number> = new Set([0x01021994, 0x858458f6]);
const answerMs = 5000;

/** The agent's settings that concern the machine. */
export interface MachineSettings {
  file: string;
  dataDir: string;
  /** The Docker socket; undefined if the agent does not use Docker. */
  socket: string | undefined;
  /** The agent's table in the firewall: its name, or undefined if it is off. Absent if the agent runs no sidecars. */
  filter?: { table: string | undefined };
}

/** Reads what the doctor checks about this machine. A fact that can't be read is unknown. */
export async function gatherMachine({ dataDir, file, filter, socket }: MachineSettings): Promise<MachineFacts> {
  return {
    volatile: await known(async () => inMemory.has((await statfs(dataDir)).type)),
    migrates: await known(async () => {
      const text = await readFile(migrateFile, 'utf8').catch(() => undefined);
      return text === undefined ? undefined : text.trim() !== '0';
    }),
    dockerd: await known(() => (socket === undefined ? undefined : dockerdAt(socket))),
    isolation: await known(() => filter && isolationBy(filter.table)),
    unit: await known(() => unitOfAgent(file)),
    ...(isProxmoxHost() && { proxmox: await known(readProxmox) }),
    clockJumpMs: await unconfirmedJumpMs(dataDir),
  };
}

/** Returns the jump of the clock that the agent has noted, unless NTP has set the clock. */
async function unconfirmedJumpMs(dataDir: string): Promise<number | undefined> {
  const { jumpedMs } = parseTimeState(await readFile(pathsOf(dataDir).time, 'utf8').catch(() => '')) ?? {};
  if (!jumpedMs) return undefined;
  const ntp = await runTool('timedatectl', ['show', '--property=NTPSynchronized', '--value']).catch(() => undefined);
  return ntp?.out.trim() === 'yes' ? undefined : jumpedMs;
}

async function isolationBy(table: string | undefined): Promise<'on' | 'missing' | 'off'> {
  if (table === undefined) return 'off';
  return (await listTable(table)) === undefined ? 'missing' : 'on';
}

/** Reads the facts of dockerd; undefined for Podman, which has no daemon that could stop its containers. */
async function dockerdAt(socketPath: string): Promise<DockerdFacts | undefined> {
  const version = await readEngineVersion(socketPath);
  const info = await askEngine(socketPath, '/info', version);
  const { Components: parts = [], Version: found = 'unknown' } = version as {
    Components?: { Name?: string }[];
    Version?: string;
  };
  if (parts.some(({ Name: name }) => name?.startsWith('Podman'))) return undefined;
  return {
    version: found,
    runc: runcVersionOf({ Components: parts }),
    liveRestore: info['LiveRestoreEnabled'] === true,
    missingLimits: missingLimits(info),
    hasProxy: await isForbidden(socketPath, '/plugins', version),
    hasUsernsRemap: hasUsernsRemap(info),
  };
}

/** Returns the systemd unit that runs the agent; undefined if systemd does not run it. */
async function unitOfAgent(configFile: string): Promise<{ name: string; killMode: string } | undefined> {
  const pid = await agentPid(configFile);
  if (pid === undefined) {
    throw new PhotonError('not_found', `no running agent uses ${configFile}`, {
      next: 'start photoncloud-agent',
    });
  }
  const cgroup = (await readFile(`/proc/${pid}/cgroup`, 'utf8')).trim().split('/').at(-1) ?? '';
  if (!cgroup.endsWith('.service')) return undefined;
  const { stdout } = await promisify(execFile)('systemctl', ['show', '--property=KillMode', '--value', cgroup], {
    timeout: answerMs,
  });
  return { name: cgroup, killMode: stdout.trim() };
}

/** Returns the pid of the agent whose command line names this configuration file; undefined if there is none. */
async function agentPid(configFile: string): Promise<string | undefined> {
  const absolutePath = resolve(configFile);
  for (const { pid, line } of await processesGiven('photoncloud-agent')) {
    // The agent's argument may be relative to its working directory.
    const relativePath = relative(await readlink(`/proc/${pid}/cwd`).catch(() => '/'), absolutePath);
    if ([absolutePath, relativePath, `./${relativePath}`].some((name) => line.includes(` ${name} `))) return pid;
  }
  return undefined;
}

/**
 * Checks whether the store runs on this machine with --same-user, as the store of `dev` does. With TLS the flag has no
 * effect.
 */
export async function servesOneUser(endpoints: readonly string[]): Promise<boolean> {
  const stores = await processesGiven('--same-user');
  return endpoints.every((endpoint) => {
    const url = URL.parse(endpoint);
    return (
      url?.protocol === 'http:' &&
      isLoopback(url.hostname) &&
      stores.some(({ pid }) => listensAt(Number(pid), Number(url.port || 80)))
    );
  });
}

/**
 * Returns the processes with an argument that ends with `word`, and their command lines. A space follows each argument.
 */
async function processesGiven(word: string): Promise<{ pid: string; line: string }[]> {
  const found: { pid: string; line: string }[] = [];
  for (const pid of await readdir('/proc')) {
    if (!/^\d+$/.test(pid)) continue;
    // After a join, the agent's command line is one text without the token.
    const line = `${(await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')).replaceAll('\0', ' ')} `;
    if (line.includes(`${word} `)) found.push({ pid, line });
  }
  return found;
}
