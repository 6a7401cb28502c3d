// Runs the tools of the machine's firewall and its routes. All agents share the family `inet`, each with its own table.
// Guarantees: reads and changes only the named table, and the route of virtual addresses.
import { PhotonError } from '#model/core/errors.ts';
import { isObject } from '#model/core/json.ts';
import { nextStep } from '#model/explain/advice.ts';
import { tablePrefix } from '#plan/network/firewall/table-names.ts';
import type { AddressPair } from '#plan/network/firewall/local-connections.ts';
import { answeredSet, notedSets } from '#plan/network/nftables/local-calls.ts';
import { trustedUsers, rangeChain } from '#plan/network/nftables/table.ts';
import { afterFailure, type Backoff, crashBackoff } from '#plan/core/backoff.ts';
import type { Clock } from '#platform/ports.ts';
import { systemRandom } from '#platform/random.ts';
import { keepRunning } from '#platform/time/periodic.ts';
import { followTool, runTool } from './exec.ts';
import { sha256Hex } from '#model/core/digest.ts';

const noTable = /No such file or directory/;
const noRoute = /No such process/;
/** Two programs that undo each other's changes must not keep this machine busy. */
const reportEveryMs = 1000;
const maxChains = 4;
/** The kernel adds elements to these. */
const changingSets: readonly unknown[] = [notedSets.passed, notedSets.refused, answeredSet];

/** The output of `nft -j`. */
interface Listed {
  nftables: {
    table?: { name: string };
    chain?: { family: string; table: string; name: string; hook?: string; policy?: string };
    set?: { name: string; elem?: unknown[] };
    rule?: { chain: string; expr: { match?: { right: { prefix?: { addr: string; len: number } } } }[] };
  }[];
}

/** A table as the kernel has it, whichever program wrote it. */
export interface ListedTable {
  /** The same rules always give the same digest. */
  digest: string;
  /** The bridges that have rules. */
  bridges: unknown[];
  /** The virtual addresses; undefined if names are off. */
  range: string | undefined;
}

async function run(
  name: 'nft' | 'ip' | 'unshare',
  args: readonly string[],
  input?: string,
): Promise<{ out: string; error?: string }> {
  const { status, out, error } = await runTool(name, args, input);
  return status === 0 ? { out } : { out, error };
}

function failure(tool: string, text: string): PhotonError {
  if (/not permitted/.test(text))
    return new PhotonError('filter_failed', 'this user may not use nftables', { next: 'Run the program as root' });
  // The first line has the cause, the others quote the rules.
  return new PhotonError('filter_failed', `${tool} failed: ${text.trim().split('\n')[0] ?? ''}`, {
    next: nextStep('isolation_off'),
  });
}

/** Asks the kernel for a table; undefined if it does not exist. */
export async function listTable(table: string): Promise<ListedTable | undefined> {
  const { out, error } = await run('nft', ['-j', 'list', 'table', 'inet', table]);
  if (error !== undefined && noTable.test(error)) return undefined;
  if (error !== undefined) throw failure('nft', error);
  return listedTableOf(out);
}

/**
 * Returns what `listTable` returns after this script, if no other program changes the table. The script runs in an
 * empty network namespace.
 * @throws PhotonError `filter_failed`, for example if this process may not create a namespace.
 */
export async function expectedTable(table: string, script: string): Promise<ListedTable> {
  // `nft --echo` would need no namespace, but nft 1.0.6 prints garbage for sets of concatenated intervals.
  const { out, error } = await run(
    'unshare',
    ['--net', 'sh', '-c', 'nft -f - && exec nft -j list table inet "$0"', table],
    script,
  );
  if (error !== undefined) throw failure('nft', error);
  return listedTableOf(out);
}

function listedTableOf(listing: string): ListedTable {
  const { nftables } = JSON.parse(listing) as Listed;
  const setOf = (name: string) => nftables.find(({ set }) => set?.name === name)?.set;
  const prefix = nftables.find(({ rule }) => rule?.chain === rangeChain)?.rule?.expr[0]?.match?.right.prefix;
  return {
    digest: sha256Hex(JSON.stringify(normalized(nftables))),
    bridges: setOf('bridges')?.elem ?? [],
    range: prefix && `${prefix.addr}/${prefix.len}`,
  };
}

/**
 * Removes what differs between two writes of the same rules: handles, the order of elements, and what the kernel has
 * noted. A reviver of `JSON.parse` would take several times as long.
 */
function normalized(value: unknown, key?: string): unknown {
  if (Array.isArray(value)) {
    const elements = value.map((element) => normalized(element));
    return key === 'elem' || key === 'set' ? elements.map((element) => JSON.stringify(element)).sort() : elements;
  }
  if (!isObject(value)) return value;
  if (key === 'set' && changingSets.includes(value['name'])) return value['name'];

  const fields: Record<string, unknown> = {};
  for (const name in value) if (name !== 'handle') fields[name] = normalized(value[name], name);
  return fields;
}

/** Lists the calls that the kernel has noted in the table. */
export async function listNotedCalls(table: string): Promise<Record<keyof typeof notedSets, AddressPair[]>> {
  const pairsIn = async (name: string): Promise<AddressPair[]> =>
    ((await listNoted(table, name)) as { concat: [string, string] }[]).map(({ concat: [caller, target] }) => ({
      caller,
      target,
    }));
  const [passed, refused] = await Promise.all([pairsIn(notedSets.passed), pairsIn(notedSets.refused)]);
  return { passed, refused };
}

/** Checks whether the kernel has noted the answer to the test packet with this source port. */
export async function isProbeAnswered(table: string, port: number): Promise<boolean> {
  return (await listNoted(table, answeredSet)).includes(port);
}

async function listNoted(table: string, name: string): Promise<unknown[]> {
  const { out, error } = await run('nft', ['-j', 'list', 'set', 'inet', table, name]);
  if (error !== undefined && noTable.test(error)) return [];
  if (error !== undefined) throw failure('nft', error);
  const elements = (JSON.parse(out) as Listed).nftables.flatMap(({ set }) => set?.elem ?? []);
  return (elements as { elem: { val: unknown } }[]).map(({ elem }) => elem.val);
}

/** Runs a script for `nft -f` in one transaction. */
export async function applyRules(script: string): Promise<void> {
  const { error } = await run('nft', ['-f', '-'], script);
  if (error !== undefined) throw failure('nft', error);
}

/** Runs a script that creates or replaces the table, and returns whether the table existed just before. */
export async function replaceTable(table: string, script: string): Promise<boolean> {
  // These commands change nothing, and fail the whole transaction if the table is missing.
  const { error } = await run(
    'nft',
    ['-f', '-'],
    `add chain inet ${table} probe_table\ndelete chain inet ${table} probe_table\n${script}`,
  );
  if (error !== undefined) await applyRules(script);
  return error === undefined;
}

/** Lets a user reach what sidecars reach. Without the table, or without a firewall, nothing refuses that user. */
export async function trustUser(table: string, uid: number): Promise<void> {
  await run('nft', ['add', 'element', 'inet', table, trustedUsers, `{ ${uid} }`]).catch(() => undefined);
}

/** Deletes a table of nftables. A missing table is no error. Rejects with `filter_failed`. */
export async function removeTable(table: string): Promise<void> {
  const { error } = await run('nft', ['delete', 'table', 'inet', table]);
  if (error !== undefined && !noTable.test(error)) throw failure('nft', error);
}

/** Makes all addresses of the network local, so that a process can listen at them. */
export async function addLocalRange(range: string): Promise<void> {
  const { error } = await run('ip', ['route', 'replace', 'local', range, 'dev', 'lo']);
  if (error !== undefined) throw failure('ip', error);
}

/** Checks whether another agent of this machine has a table. */
export async function hasOtherTables(table: string): Promise<boolean> {
  const { out, error } = await run('nft', ['-j', 'list', 'tables']);
  if (error !== undefined) throw failure('nft', error);
  const names = (JSON.parse(out) as Listed).nftables.map((entry) => entry.table?.name ?? '');
  return names.some((name) => name !== table && name.startsWith(tablePrefix));
}

/**
 * Returns the chains at a hook that drop IPv4 packets by default, each as `FAMILY TABLE CHAIN`; none if that is
 * unknown. Those of iptables are left out: ufw and Docker set that policy on a machine that works.
 */
export async function listDroppingChains(at: 'forward' | 'input'): Promise<string[]> {
  const { out, error } = await run('nft', ['-j', 'list', 'chains']).catch(() => ({ out: '', error: 'unknown' }));
  if (error !== undefined) return [];
  return (JSON.parse(out) as Listed).nftables
    .flatMap(({ chain }) => (chain?.hook === at && chain.policy === 'drop' ? chain : []))
    .filter(({ family, name }) => family === 'inet' || (family === 'ip' && name !== at.toUpperCase()))
    .map(({ family, name, table }) => `${family} ${table} ${name}`)
    .slice(0, maxChains);
}

/** Removes the route of `addLocalRange`, unless another agent of this machine still has a table. */
export async function removeLocalRange(range: string, table: string): Promise<void> {
  if (await hasOtherTables(table)) return;
  const removed = await run('ip', ['route', 'del', 'local', range, 'dev', 'lo']);
  if (removed.error !== undefined && !noRoute.test(removed.error)) throw failure('ip', removed.error);
}

/**
 * Calls `onRemoval` with the number of times that any program, also this one, has removed or replaced the table: at
 * once, then at most once a second.
 */
export function watchTable(clock: Clock, table: string, onRemoval: (count: number) => void): { cancel(): void } {
  const closing = new AbortController();
  const { signal } = closing;
  const report = async (lines: string[]): Promise<void> => {
    const removals = lines.filter((line) => !line.startsWith('add ') && line.endsWith(` ${table}`));
    if (removals.length === 0) return;
    onRemoval(removals.length);
    await clock.sleep(reportEveryMs, signal);
  };
  const follow = async (): Promise<void> => {
    for (let backoff: Backoff | undefined; ;) {
      // Ends at once if this user may not use nftables. Version 1.1 does not know the selector `destroy`.
      await followTool('nft', ['monitor', 'tables'], signal, report);
      backoff = afterFailure(crashBackoff, backoff, clock.monotonic(), systemRandom.next());
      await clock.sleep(backoff.retryAt - clock.monotonic(), signal);
    }
  };
  keepRunning(clock, signal, 'packet_filter', follow);
  return { cancel: () => closing.abort() };
}
