// Runs the tools of the WireGuard mesh, and keeps its files.
// Guarantees: the private key is in no argument list and no error. No peer is added before the firewall has its rules.
import { createPrivateKey, createPublicKey, randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { open, readFile, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { PhotonError } from '#model/core/errors.ts';
import { installPorts } from '#model/install/installation.ts';
import type { AgentPaths } from '#model/nodes/node-files.ts';
import { isWireguardKey, wireguardInterface as name, wireguardMtu, wireguardPort } from '#model/network/wireguard.ts';
import {
  cutOffFrom,
  isForwarding,
  type ObservedPeer,
  type ObservedPeers,
  otherMembers,
  planPeers,
  routedRanges,
  type WireguardState,
} from '#plan/network/wireguard/peers.ts';
import { wireguardRules, wireguardTable } from '#plan/network/nftables/wireguard.ts';
import type { Files } from '#platform/ports.ts';
import { succeeds } from '#platform/promises.ts';
import { hasTool, runProgram, runTool } from './exec.ts';
import { applyRules, listTable, removeTable } from './nftables.ts';
import { boundPorts } from './procfs.ts';
import type { WireguardFacts } from '#plan/install/wireguard.ts';

type Paths = Pick<AgentPaths, 'wireguard' | 'wireguardKey'>;

/** What PKCS #8 has before the 32 bytes of an X25519 key. */
const pkcs8Head = Buffer.from('302e020100300506032b656e04220420', 'hex');
/** Docker and ufw drop forwarded packets, and an accept in another table does not override that. */
const forwardRule = `FORWARD -i ${name} -o ${name} -m comment --comment photoncloud -j ACCEPT`.split(' ');
/**
 * Ubuntu's AppArmor profile lets `wg` read a pipe, but no file outside /etc/wireguard. A shell makes the pipe: Node.js
 * gives its children sockets, which have no /dev/stdin. An empty input would remove the key.
 */
const setKey = `key=$(cat "$1"); [ "$key" ]; echo "$key" | wg set ${name} private-key /dev/stdin listen-port ${wireguardPort}`;
const peersAtOnce = 500;
/** Marks the routes to containers, so that those of the machine's owner stay. No routing daemon has this number. */
const routeProtocol = '80';
/** WireGuard sends six handshakes in this time. */
const redialEveryMs = 30_000;

/** WireGuard replaces a session after 15 s without an answer, and repeats a handshake after 5 s. */
const knockMs = 25_000;

export const createWireguardKey = (): string => randomBytes(32).toString('base64');

export function publicKeyOf(privateKey: string): string {
  const key = createPrivateKey({
    key: Buffer.concat([pkcs8Head, Buffer.from(privateKey, 'base64')]),
    format: 'der',
    type: 'pkcs8',
  });
  return createPublicKey(key).export({ format: 'der', type: 'spki' }).subarray(-32).toString('base64');
}

/** Returns the private key; undefined if this machine has no valid one. */
export async function readOwnKey(files: Files, paths: Paths): Promise<string | undefined> {
  const key = (await files.read(paths.wireguardKey))?.trim();
  return isWireguardKey(key) ? key : undefined;
}

export const writeOwnKey = (files: Files, paths: Paths, key: string): Promise<void> =>
  files.write(paths.wireguardKey, `${key}\n`, 0o600);

/**
 * Reads this machine's saved WireGuard mesh; undefined if it is in none. Throws `invalid_config` if the file is
 * damaged: without it, the node reaches no store.
 */
export async function readWireguardState(files: Files, paths: Paths): Promise<WireguardState | undefined> {
  const text = await files.read(paths.wireguard);
  if (text === undefined) return undefined;
  try {
    const state = JSON.parse(text) as WireguardState;
    if (state.peers.some(({ address }) => address === state.address)) return state;
  } catch {
    // Reported below.
  }
  throw new PhotonError('invalid_config', 'the file is damaged', { where: paths.wireguard, next: repairMesh });
}

export const repairMesh = 'Delete the file, and follow docs/guides/sites.md#repair-a-node';

export function writeWireguardState(files: Files, paths: Paths, state: WireguardState): Promise<void> {
  return files.write(paths.wireguard, `${JSON.stringify(state)}\n`, 0o600);
}

export async function readWireguardFacts(): Promise<WireguardFacts> {
  const isPortInUse = boundPorts('udp').some(({ port }) => port === wireguardPort);
  return { ...(await findMissing()), hasInterface: exists(), isPortInUse };
}

/** Returns the package that this machine lacks for WireGuard, and whether it lacks the TUN device for wireguard-go. */
async function findMissing(): Promise<Pick<WireguardFacts, 'lacksTun' | 'missing'>> {
  if (!(await hasTool('wg'))) return { missing: 'wireguard-tools' };
  const hasProgram = await hasTool('wireguard-go');
  const hasTun = await succeeds(open('/dev/net/tun', 'r+').then((file) => file.close()));
  if (hasProgram && hasTun) return { missing: undefined };
  const trial = await runTool('unshare', ['--net', 'ip', 'link', 'add', name, 'type', 'wireguard']);
  return {
    missing: trial.status === 0 || hasProgram ? undefined : 'wireguard-go',
    lacksTun: trial.status !== 0 && !hasTun,
  };
}

const run = (tool: string, ...args: string[]): Promise<string> =>
  runProgram(tool, args, { signal: AbortSignal.timeout(15_000) });
const iptables = (verb: string) => runTool('iptables', ['--wait', '2', verb, ...forwardRule]);
const exists = (): boolean => existsSync(`/proc/sys/net/ipv4/conf/${name}`);

/** Reads the key, the port and the peers of the WireGuard interface; undefined if it does not exist. */
async function observe(): Promise<{ publicKey: string; port: number; peers: ObservedPeers } | undefined> {
  if (!exists()) return undefined;
  // The error of `run` may quote the output, which has the private key.
  const { error, out, status } = await runTool('wg', ['show', name, 'dump']);
  if (status !== 0) throw new PhotonError('process_failed', `wg show failed: ${error.trim()}`);
  const [head = [], ...rows] = out
    .trim()
    .split('\n')
    .map((line) => line.split('\t').map((field) => (field === '(none)' ? undefined : field)));
  const peers = rows.map(([key = '', , endpoint, allowed, handshakeS]): [string, ObservedPeer] => [
    key,
    { endpoint, allowed: allowed?.split(',') ?? [], handshakeMs: Number(handshakeS) * 1000 },
  ]);
  return { publicKey: head[1] ?? '', port: Number(head[2]), peers: new Map(peers) };
}

/**
 * Returns why this machine reaches no other member of the store, if so. It sends packets, as a handshake looks recent
 * for minutes after a cut.
 */
export async function findCutOff(
  state: WireguardState | undefined,
): Promise<ReturnType<typeof cutOffFrom> | undefined> {
  const members = state ? otherMembers(state) : [];
  if (members.length === 0) return undefined;
  if (!exists())
    return {
      message: `the WireGuard interface ${name} is missing`,
      advice: 'start photoncloud-agent, and read its log',
    };
  return Promise.any(members.map(({ address }) => knock(address))).catch(() => cutOffFrom(members));
}

/** Resolves if a machine responds at the store's port. A refusal is a response too: then only the store is down. */
function knock(host: string): Promise<undefined> {
  const socket = connect({ host, port: installPorts.store, signal: AbortSignal.timeout(knockMs) });
  return new Promise<undefined>((resolve, reject) => {
    socket.on('connect', () => resolve(undefined));
    socket.on('error', (error: NodeJS.ErrnoException) =>
      error.code === 'ECONNREFUSED' ? resolve(undefined) : reject(error),
    );
  }).finally(() => socket.destroy());
}

async function createInterface(): Promise<void> {
  if ((await runTool('ip', ['link', 'add', name, 'type', 'wireguard'])).status === 0) return;
  // It detaches itself, unless a log level makes it keep the output open.
  await runProgram('wireguard-go', [name], { env: { LOG_LEVEL: '' }, signal: AbortSignal.timeout(15_000) });
}

/** The interface of this machine. It outlives this process. */
export class WireguardInterface {
  readonly #keyFile: string;
  readonly #publicKey: string;
  /** The last script, and how the kernel listed its table. */
  #rules: { script: string; listed: string | undefined } | undefined;
  #dialledMs: number | undefined;

  constructor(paths: Paths, publicKey: string) {
    this.#keyFile = paths.wireguardKey;
    this.#publicKey = publicKey;
  }

  /**
   * Changes what differs from the state, and returns the peers as it found them. `full`: also checks rules and
   * addresses.
   */
  async apply(state: WireguardState, nowMs: number, full: boolean): Promise<ObservedPeers> {
    const script = wireguardRules(state);
    const haveRulesChanged = script !== this.#rules?.script;
    if (haveRulesChanged || (full && (await listTable(wireguardTable))?.digest !== this.#rules?.listed)) {
      await applyRules(script);
      this.#rules = { script, listed: (await listTable(wireguardTable))?.digest };
    }
    const observed = await observe();
    if (!observed) await createInterface();
    const needsKey = observed?.publicKey !== this.#publicKey || observed.port !== wireguardPort;
    if (needsKey) await run('sh', '-ec', setKey, 'sh', this.#keyFile);
    const needsFullSetup = needsKey || haveRulesChanged || full;
    if (needsFullSetup) await configure(state);
    const peers = observed?.peers ?? new Map();
    // Not at the start: after a boot, the first handshakes may still be under way.
    const redial = Math.abs(nowMs - (this.#dialledMs ??= nowMs)) >= redialEveryMs;
    if (redial || !observed) this.#dialledMs = nowMs;
    const changes = planPeers(state, peers, nowMs, redial);
    for (let at = 0; at < changes.length; at += peersAtOnce)
      await run('wg', 'set', name, ...changes.slice(at, at + peersAtOnce).flat());
    // Last, as the paths between nodes work without them.
    if (needsFullSetup && (isForwarding(state) || state.containers))
      await writeFile(`/proc/sys/net/ipv4/conf/${name}/forwarding`, '1');
    if (needsFullSetup && isForwarding(state)) await allowRelaying();
    if (needsFullSetup) await routeRanges(routedRanges(state).map(({ range }) => range));
    return peers;
  }
}

/** Gives the interface only this machine's mesh address, limits its MTU, and brings it up. */
async function configure(state: WireguardState): Promise<void> {
  const own = `${state.address}/${state.range.split('/')[1]}`;
  const present = (await run('ip', '-4', '-oneline', 'address', 'show', 'dev', name)).match(/(?<=inet )\S+/g) ?? [];
  // A machine that has joined again may have another address.
  for (const other of present.filter((address) => address !== own))
    await run('ip', 'address', 'delete', other, 'dev', name);
  if (!present.some((address) => address === own)) await run('ip', 'address', 'add', own, 'dev', name);
  // The owner may have set a lower one for a narrow path.
  const mtu = Math.min(wireguardMtu, Number(await readFile(`/sys/class/net/${name}/mtu`, 'utf8')));
  await run('ip', 'link', 'set', name, 'mtu', String(mtu), 'up');
}

/** Makes the mesh's own routes through the interface match these ranges of containers. */
async function routeRanges(ranges: readonly string[]): Promise<void> {
  const ours = ['dev', name, 'proto', routeProtocol];
  const present: string[] = (await run('ip', '-4', 'route', 'show', ...ours)).match(/^\S+/gm) ?? [];
  for (const range of present.filter((route) => !ranges.includes(route)))
    await run('ip', 'route', 'delete', range, ...ours);
  for (const range of ranges.filter((range) => !present.includes(range)))
    await run('ip', 'route', 'add', range, ...ours);
}

async function allowRelaying(): Promise<void> {
  if ((await hasTool('iptables')) && (await iptables('-C')).status === 1)
    await run('iptables', '--wait', '2', '-I', ...forwardRule);
}

/** Removes the interface and its rules. wireguard-go ends with its interface. */
export async function removeWireguard(): Promise<void> {
  if (exists()) await run('ip', 'link', 'delete', name);
  await removeTable(wireguardTable);
  if (await hasTool('iptables')) await iptables('-D');
}
