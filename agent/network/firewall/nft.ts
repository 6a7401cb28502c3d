// The agent's table in the firewall, and the route that makes virtual addresses local.
// Guarantees: changes only the table of this agent, in one transaction, so that open connections continue, and its two
// rules among Docker's, and restores Docker's chains. A network of this machine is never taken over as virtual
// addresses.
import { constants } from 'node:fs';
import { open, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { addressOfNumber } from '#model/core/address.ts';
import { parseServiceRange } from '#model/network/service-range.ts';
import type { Cgroup, FirewallRules } from '#plan/core/node/firewall-rules.ts';
import type { FirewallView, SidecarFailure } from '#plan/core/node/network-view.ts';
import type { Firewall } from '#platform/ports.ts';
import { diskFiles } from '#platform/system/files.ts';
import {
  addLocalRange,
  applyRules,
  expectedTable,
  hasOtherTables,
  isProbeAnswered,
  listDroppingChains,
  listNotedCalls,
  listTable,
  removeLocalRange,
  removeTable,
  replaceTable,
  watchTable,
  type ListedTable,
} from '#platform/system/nftables.ts';
import {
  addDockerRule,
  canForward,
  hasDockerRules,
  listLocalConnections,
  probeSidecar,
  readDockerChain,
  removeDockerRule,
  resetConnections,
  restoreDockerChains,
  restorePodmanRules,
  sendProbe,
} from '#platform/system/local-calls.ts';
import { succeeds } from '#platform/promises.ts';
import { systemClock } from '#platform/time/clock.ts';
import { isOwnAddress } from '#platform/net/host-subnets.ts';
import { listenProblem, startListening } from '#platform/net/listen.ts';
import { FirewallCgroups } from './cgroups.ts';
import { conflictWith } from './conflict.ts';
import { uplinkBridges } from './uplinks.ts';
import { tableScript } from '#plan/network/nftables/table.ts';

const hostsFile = '/etc/hosts';
/** After this time, the report of a write counts as lost. */
const reportedWithinMs = 5000;

export function createFirewall(table: string, isPodman = false): Firewall {
  return new NftTable(table, isPodman);
}

class NftTable implements Firewall {
  readonly #table: string;
  readonly #isPodman: boolean;
  readonly #cgroups: FirewallCgroups;
  #written: FirewallView['written'];
  /** Docker's chain for the rules of others, when it last existed. */
  #dockerChain: FirewallView['forwarding'];
  #isHalfRestored = false;
  /** The last write. It replaces the table, and with it what the kernel has noted. */
  #applying: Promise<unknown> | undefined;
  #hasTable = false;
  /** Podman has no chain that lasts: a program that has removed this table has probably removed Podman's rules too. */
  #isPodmanFlushed = false;
  /** The last script that the kernel has accepted. */
  #script = '';
  /** Returns the table as the last write has left it. A deployment writes several times between two views. */
  #listing: (() => Promise<ListedTable | undefined>) | undefined;
  /** Whether the agent could create a namespace at its last attempt. */
  #canUnshare = false;
  /** Writes whose removal of the previous table the kernel has not reported yet. */
  #unreportedWrites = 0;
  /** When the last write began. */
  #writtenAtMs = -Infinity;

  constructor(table: string, isPodman: boolean) {
    this.#isPodman = isPodman;
    this.#table = table;
    this.#cgroups = new FirewallCgroups(table);
  }

  /**
   * Observes the agent's nftables table, Docker's chains, and whether the service range is routed to this machine. The
   * table is `changed` if it differs from what this agent last wrote. Also notes if another program has flushed the
   * container engine's rules.
   */
  async view(range: string): Promise<FirewallView> {
    // A lost report must not hide a later removal by another program for longer.
    if (systemClock.monotonic() - this.#writtenAtMs > reportedWithinMs) this.#unreportedWrites = 0;
    const expected = await this.#listing?.();
    const [actual, isLocal] = await Promise.all([listTable(this.#table), isLocalRange(range)]);
    const chain = await readDockerChain(this.#dockerChain);
    this.#dockerChain = chain ?? this.#dockerChain;
    if (this.#isPodman && this.#hasTable && actual === undefined) {
      this.#hasTable = false;
      this.#isPodmanFlushed = true;
    }

    // Without a chain for the agent's rule, only test packets decide.
    const forwarding = chain ?? (this.#isPodman || (await hasDockerRules()) ? 'open' : undefined);
    const conflict = isLocal ? undefined : await conflictWith(range);
    const uplinks = await uplinkBridges();
    const stateIfPresent = actual?.digest === expected?.digest ? 'current' : 'changed';
    return {
      table: actual === undefined ? 'absent' : stateIfPresent,
      ...(this.#written && { written: this.#written }),
      isLocal,
      ...(conflict !== undefined && { conflict }),
      ...((await canForward()) ? forwarding && { forwarding } : { cannotForward: true }),
      ...(this.#isPodman && { hasPodman: true }),
      ...((chain !== this.#dockerChain || this.#isHalfRestored || this.#isPodmanFlushed) && { isDockerFlushed: true }),
      ...(uplinks.length > 0 && { uplinkBridges: uplinks }),
    };
  }

  /**
   * Replaces the agent's table of nftables, and routes the service range to this machine instead of the previous one.
   */
  async write(rules: FirewallRules, range: string | undefined): Promise<void> {
    const previousRange = this.#written?.range;
    const script = tableScript(this.#table, rules);
    // `subscribe` must not take this write for a removal by another program. At the first write, its watch may not
    // have begun.
    if (this.#written) this.#unreportedWrites++;
    this.#writtenAtMs = systemClock.monotonic();
    try {
      this.#applying = this.#apply(script);
      await this.#applying;
    } catch (thrown) {
      this.#unreportedWrites = 0;
      throw thrown;
    }
    this.#hasTable = true;
    this.#script = script;
    if (range !== undefined && !(await isLocalRange(range))) await addLocalRange(range);

    // With a network namespace, the expected table can be listed later, on demand. Without one, only now.
    let listing = this.#canUnshare ? undefined : this.#listWritten(script);
    this.#listing = () => (listing ??= this.#listWritten(script));
    this.#written = { rules, ...(range !== undefined && { range }) };
    if (previousRange !== undefined && previousRange !== range) await removeLocalRange(previousRange, this.#table);
  }

  /**
   * Returns the table as a script creates it, by running the script in an empty network namespace; undefined if that is
   * unknown. If the agent may not create a namespace, it lists the machine's real table instead, but only just after
   * the write, because another program may change that table later.
   */
  async #listWritten(script: string): Promise<ListedTable | undefined> {
    // `write` calls this at once only if the last attempt to create a namespace has failed.
    const isJustWritten = !this.#canUnshare;
    const expected = await expectedTable(this.#table, script).catch(() => undefined);
    this.#canUnshare = expected !== undefined;
    return expected ?? (isJustWritten ? listTable(this.#table).catch(() => undefined) : undefined);
  }

  /**
   * Applies the rules, and notes a flush under Podman: a write between a flush and the next `view` must not hide it.
   */
  async #apply(script: string): Promise<void> {
    if (!this.#isPodman || !this.#hasTable) return applyRules(script);
    if (!(await replaceTable(this.#table, script))) this.#isPodmanFlushed = true;
  }

  /**
   * Removes the agent's table and the route of the service range. The last agent of a machine also removes the shared
   * rule in Docker's chain.
   */
  async remove(range: string): Promise<void> {
    this.#hasTable = false;
    await removeTable(this.#table);
    await removeLocalRange(range, this.#table);
    if (!(await hasOtherTables(this.#table))) await removeDockerRule();
  }

  /** Restores the container engine's rules after a flush. If that fails, `view` keeps reporting the flush. */
  async restoreDockerChains(): Promise<void> {
    this.#isHalfRestored = true;
    this.#isPodmanFlushed = false;
    if (this.#dockerChain !== undefined || !this.#isPodman) await restoreDockerChains();
    if (this.#isPodman) await restorePodmanRules();
    this.#isHalfRestored = false;
  }

  readonly allowLocalCalls = addDockerRule;
  readonly localConnections = listLocalConnections;
  readonly resetConnections = resetConnections;

  /**
   * Sends a test packet from the network of process `pid` to a container, and returns whether its response passed the
   * firewall. Returns undefined instead of false if the table was rewritten meanwhile, which erases the evidence.
   */
  async probeLocalCall(pid: number, address: string): Promise<boolean | undefined> {
    const applying = this.#applying;
    await applying?.catch(() => undefined);
    const isAnswered = await isProbeAnswered(this.#table, await sendProbe(pid, address));
    if (isAnswered) return true;

    const wasRewritten = applying !== this.#applying;
    return wasRewritten ? undefined : false;
  }

  async probeSidecar(pid: number, dnsAddress: string): Promise<SidecarFailure | undefined> {
    const { calls, resolves } = await probeSidecar(pid, dnsAddress);
    return calls && resolves ? undefined : { resolves, chains: await listDroppingChains('input') };
  }

  notedCalls(): ReturnType<Firewall['notedCalls']> {
    return listNotedCalls(this.#table);
  }

  /**
   * Watches for another program removing or replacing the table; then restores a missing table and calls `onRemoval`.
   * The kernel reports the agent's own writes as removals too, so those are subtracted.
   */
  subscribe(onRemoval: () => void): { cancel(): void } {
    return watchTable(systemClock, this.#table, (count) => {
      const isForeign = count > this.#unreportedWrites;
      this.#unreportedWrites = Math.max(0, this.#unreportedWrites - count);
      if (isForeign) void this.#restore().then(onRemoval);
    });
  }

  /**
   * Writes the last rules again if the table is missing. The machine is open meanwhile, so this does not wait for a
   * pass, which may wait for Docker. Never rejects: the next pass repairs what is left.
   */
  async #restore(): Promise<void> {
    if (!this.#hasTable) return;

    // `create` fails if the table exists, so that no newer write is undone.
    const isRestored = await succeeds(applyRules(`create table inet ${this.#table}\n${this.#script}`));
    if (isRestored && this.#isPodman) this.#isPodmanFlushed = true;
  }

  ensureCgroups(names: readonly string[]): Promise<ReadonlyMap<string, Cgroup>> {
    return this.#cgroups.ensure(names);
  }

  async readHosts(): Promise<string> {
    return (await diskFiles.read(hostsFile)) ?? '';
  }

  writeHosts(text: string): Promise<void> {
    return overwrite(hostsFile, text);
  }

  readResolvConf(path: string): Promise<string | undefined> {
    return diskFiles.read(path).catch(() => undefined);
  }

  /** Writes a resolv.conf for apps. An existing file is overwritten in place, because it may be bind-mounted. */
  async writeResolvConf(path: string, text: string): Promise<void> {
    if ((await this.readResolvConf(path)) !== undefined) return overwrite(path, text);
    // A directory may be in its place.
    await rm(path, { recursive: true, force: true });
    // Apps run as any user.
    await diskFiles.write(path, text, 0o644);
  }

  async isFree(port: number, address = '0.0.0.0'): Promise<boolean> {
    return (await listenProblem(address, port))?.code !== 'EADDRINUSE';
  }

  /**
   * Reserves a port number by an abstract socket, which belongs to a network namespace, like the port, and ends with
   * its process.
   */
  lockPort(port: number): Promise<{ cancel(): void } | undefined> {
    const server = createServer((socket) => socket.destroy()).unref();
    return startListening(server, { path: `\0photoncloud-port-${port}` }, {}).then(
      () => ({ cancel: () => void server.close() }),
      () => undefined,
    );
  }
}

/**
 * Replaces the content of a file in place, without a rename, because the file may be a mount or have labels. A
 * temporary copy is written first, so that a full disk fails before the file is touched. The file is never empty, and
 * shorter text is padded with newlines until the truncation, so that readers never see a rest of the previous text.
 */
export async function overwrite(path: string, text: string): Promise<void> {
  const copy = `${path}.photoncloud`;
  try {
    await writeFile(copy, text);
    const file = await open(path, constants.O_RDWR | constants.O_CREAT, 0o644);
    try {
      const content = Buffer.from(text);
      const { size } = await file.stat();
      await file.writeFile(Buffer.concat([content, Buffer.alloc(Math.max(0, size - content.length), '\n')]));
      await file.truncate(content.length);
    } finally {
      await file.close();
    }
  } finally {
    await rm(copy, { force: true });
  }
}

/** Checks whether a CIDR range is routed to this machine itself, by testing its first and last host address. */
async function isLocalRange(range: string): Promise<boolean> {
  const parsed = parseServiceRange(range);
  if (!parsed) return false;
  const ends = [parsed.first + 1, parsed.first + parsed.size - 2].map(addressOfNumber);
  return (await Promise.all(ends.map(isOwnAddress))).every(Boolean);
}
