// Runs the tools for calls that stay in the kernel: Docker's chain for rules of others, and the table of connections.
// Guarantees: adds one rule to that chain and one to the table `raw`, which all agents of the machine share, and empty
// chains. It changes no other rule, except that it puts Docker's jump to that chain first again.
import { access, readFile } from 'node:fs/promises';
import { embed } from '#model/core/embed.ts';
import { PhotonError } from '#model/core/errors.ts';
import { trialHost } from '#model/network/trial.ts';
import { localMark, type LocalConnection, parseLocalConnections } from '#plan/network/firewall/local-connections.ts';
import { probePort } from '#plan/network/nftables/local-calls.ts';
import type { FirewallView } from '#plan/core/node/network-view.ts';
import { succeeds } from '#platform/promises.ts';
import { runProgram, runTool } from './exec.ts';

const chain = 'DOCKER-USER';
const accept = `--mark ${localMark}/${localMark} -m comment --comment photoncloud -j ACCEPT`;
const rule = `-m connmark ${accept}`;
/**
 * Runs iptables with this verb for our rule in the table raw, which comes before Docker's rules that drop packets to
 * the address of a container. A kernel may lack the table; then Docker has no such rules.
 */
const rawRule = (verb: string) => iptables('-t', 'raw', verb, 'PREROUTING', ...`-m mark ${accept}`.split(' '));
/** Some distributions build their kernel without it. */
const connectionsFile = '/proc/net/nf_conntrack';
/** The kernel limits the size of a filter. */
const peersAtOnce = 200;
const reloadMs = 120_000;
/** The kernel repeats a lost SYN after one second. */
const probeS = 2;
/** A sidecar that has just started delays a query for up to two seconds. */
const sidecarS = 3;

const iptables = (...args: string[]) => runTool('iptables', ['--wait', '2', ...args]);

/** Checks whether this machine can forward calls between Docker's bridges, and list them. */
export async function canForward(): Promise<boolean> {
  if ((await readFile('/proc/sys/net/ipv4/ip_forward', 'utf8').catch(() => '')).trim() !== '1') return false;
  return (await succeeds(access(connectionsFile))) || succeeds(runTool('conntrack', ['--version']));
}

/**
 * Returns `open` if Docker's chain in iptables passes calls between local containers, `closed` if it does not, and
 * undefined if there is no such chain. `previous` stays while another program locks iptables.
 */
export async function readDockerChain(previous: FirewallView['forwarding']): Promise<FirewallView['forwarding']> {
  if (await isChainBypassed()) return 'closed';
  const { status, out } = await iptables('-S', chain).catch(() => ({ status: 1, out: '' }));
  // iptables exits with 1 if a chain or rule does not exist.
  if (status !== 0) return status === 1 ? undefined : (previous ?? 'closed');
  return out.includes(`-A ${chain} ${rule}\n`) && (await rawRule('-C')).status !== 1 ? 'open' : 'closed';
}

/**
 * Checks whether Docker isolates its bridges before its chain for others. Docker 26 does after a restart with running
 * containers.
 */
async function isChainBypassed(): Promise<boolean> {
  const { out } = await iptables('-S', 'FORWARD').catch(() => ({ out: '' }));
  return (/^-A FORWARD -j DOCKER-(USER|ISOLATION-STAGE-1|FORWARD)$/m.exec(out)?.[1] ?? 'USER') !== 'USER';
}

/** Checks whether Docker has rules in iptables. */
export async function hasDockerRules(): Promise<boolean> {
  return (await iptables('-S', 'DOCKER').catch(() => undefined))?.status === 0;
}

/**
 * Those that Docker 20.10 to 28 creates only at its start, by table. A flush during the repair also removes the first
 * one, and so is noticed.
 */
const dockerChains = [
  ['filter', chain],
  ['nat', 'DOCKER'],
  ...['', '-ISOLATION-STAGE-1', '-ISOLATION-STAGE-2', '-FORWARD', '-BRIDGE', '-CT', '-INTERNAL'].map((name) => [
    'filter',
    `DOCKER${name}`,
  ]),
] as const;

/** Creates Docker's missing chains in iptables, without which it can neither create a network nor publish a port. */
export async function restoreDockerChains(): Promise<void> {
  for (const [table = '', name = ''] of dockerChains) {
    // The machine may have no IPv6.
    await succeeds(runTool('ip6tables', ['--wait', '2', '-t', table, '-N', name]));
    const { status, error } = await iptables('-t', table, '-N', name);
    if (status !== 0 && !/exists/.test(error))
      throw new PhotonError('filter_failed', `could not restore Docker's chain ${name}: ${error.trim()}`, {
        next: 'Restart dockerd',
      });
  }
}

/**
 * Lets Podman write its firewall rules again, without which its published ports lead nowhere. Each container keeps its
 * addresses.
 */
export async function restorePodmanRules(): Promise<void> {
  await runProgram('podman', ['network', 'reload', '--all'], { signal: AbortSignal.timeout(reloadMs) }).catch(
    (cause: Error) => {
      const next = 'On the node: podman network reload --all';
      throw new PhotonError('filter_failed', `could not restore Podman's rules: ${cause.message}`, { next, cause });
    },
  );
}

/**
 * Adds the rule that accepts local calls to Docker's chains in iptables. An accept in the agent's own table does not
 * override Docker's rules. Before Docker 28, a rule at the end of the chain is never reached.
 */
export async function addDockerRule(): Promise<void> {
  if (await isChainBypassed()) {
    // Either may fail, because the chain exists, or the jump does not.
    await iptables('-N', chain);
    await iptables('-D', 'FORWARD', '-j', chain);
    checkAdded('FORWARD', await iptables('-I', 'FORWARD', '-j', chain));
  }
  if ((await rawRule('-C')).status === 1) checkAdded('PREROUTING of the table raw', await rawRule('-I'));
  if ((await iptables('-C', chain, ...rule.split(' '))).status !== 0)
    checkAdded(chain, await iptables('-I', chain, ...rule.split(' ')));
}

function checkAdded(where: string, { status, error }: { status: number; error: string }): void {
  if (status !== 0)
    throw new PhotonError('filter_failed', `could not add a rule to ${where}: ${error.trim()}`, {
      next: "Calls on this machine pass the sidecars. To keep that, set policy.local_calls = false in the agent's configuration",
    });
}

/** Removes the rule for local calls from Docker's chains. A missing rule, chain or tool is no error. */
export async function removeDockerRule(): Promise<void> {
  await succeeds(iptables('-D', chain, ...rule.split(' ')));
  await succeeds(rawRule('-D'));
}

/** Lists the connections of local calls, of all agents on this machine. Rejects if the machine cannot list them. */
export async function listLocalConnections(): Promise<LocalConnection[]> {
  // The tool lets the kernel choose the entries; the file has all connections of the machine.
  const listed = await runTool('conntrack', ['-L', '-f', 'ipv4', '--mark', `${localMark}/${localMark}`]).catch(
    () => undefined,
  );
  return parseLocalConnections(listed?.status === 0 ? listed.out : await readFile(connectionsFile, 'utf8'));
}

const probeProgram = embed(import.meta, './send-probe.pl');

/**
 * Sends a test packet from the network of a process, waits for any answer or a timeout, and returns the source port.
 */
export async function sendProbe(pid: number, address: string): Promise<number> {
  return Number(await runProbe(pid, probeProgram, [address, String(probePort), String(probeS)]));
}

const sidecarProgram = embed(import.meta, './probe-sidecar.pl');

/**
 * Sends a DNS query from the network of a process to its sidecar, and opens a connection to the port that takes its
 * calls too. Returns which of them have succeeded.
 */
export async function probeSidecar(pid: number, dnsAddress: string): Promise<{ resolves: boolean; calls: boolean }> {
  const succeeded = await runProbe(pid, sidecarProgram, [dnsAddress, trialHost, String(sidecarS)]);
  return { resolves: succeeded.includes('udp'), calls: succeeded.includes('tcp') };
}

/** Runs a Perl program in the network of a process, and returns its output. */
async function runProbe(pid: number, program: string, args: readonly string[]): Promise<string> {
  const command = ['perl', '-e', program, ...args];
  const { status, out, error } = await runTool('nsenter', ['--net', `--target=${pid}`, ...command]);
  if (status !== 0) throw new PhotonError('filter_failed', `could not send a test packet: ${error.trim()}`);
  return out;
}

/** Closes the TCP sockets with these peers in the network of a process. Each peer gets a reset. */
export async function resetConnections(pid: number, peers: readonly string[]): Promise<void> {
  for (let at = 0; at < peers.length; at += peersAtOnce) {
    const filter = peers.slice(at, at + peersAtOnce).map((peer) => `dst ${peer}`);
    const { status, error } = await runTool('nsenter', [
      '--net',
      `--target=${pid}`,
      'ss',
      '--kill',
      '-Htn',
      filter.join(' or '),
    ]);
    if (status !== 0) throw new PhotonError('filter_failed', `ss failed: ${error.trim()}`);
  }
}
