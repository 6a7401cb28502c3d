// Recognizes a host of Proxmox VE, and reads the settings there that concern a node. Changes nothing.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { ProxmoxFacts } from '#plan/install/facts.ts';
import { runProgram } from './exec.ts';
import { diskFiles } from './files.ts';

/** Checks whether the machine whose root directory is `root` is a host of Proxmox VE. Its guests are not. */
export const isProxmoxHost = (root = '/'): boolean => existsSync(join(root, 'etc/pve'));

/** Checks whether the firewall of Proxmox VE is on. */
export async function hasProxmoxFirewall(): Promise<boolean> {
  const status = await runProgram('pve-firewall', ['status'], { signal: AbortSignal.timeout(30_000) }).catch(() => '');
  return status.includes('enabled/running');
}

/** Reads the facts of a host of Proxmox VE; undefined on other machines. Needs root. */
export async function readProxmox(): Promise<ProxmoxFacts | undefined> {
  if (!isProxmoxHost()) return undefined;
  const isOn = async (setting: string): Promise<boolean> =>
    (await diskFiles.read(`/proc/sys/net/${setting}`))?.trim() === '1';
  return {
    isForwarding: await isOn('ipv4/ip_forward'),
    filtersBridges: await isOn('bridge/bridge-nf-call-iptables'),
    rules: await runProgram('iptables', ['--wait', '-S']),
    hasFirewall: await hasProxmoxFirewall(),
    settings: (await diskFiles.read('/etc/pve/local/config')) ?? '',
  };
}
