// Removes what agents leave in the machine's firewall: it protects their apps while no agent runs.
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { defaultServiceRange } from '#model/network/service-range.ts';
import { tableOf } from '#plan/network/firewall/table-names.ts';
import { findProgram } from '#platform/system/exec.ts';
import { removeDockerRule } from '#platform/system/local-calls.ts';
import { hasOtherTables, removeLocalRange, removeTable } from '#platform/system/nftables.ts';
import { isRefused } from './real-parts.ts';

/** Removes the tables of all agents with a data directory in `dir`. */
export async function removeTables(dir: string): Promise<void> {
  const nft = (await findProgram('nft')) ?? (await findProgram('nft', ['/usr/sbin', '/sbin']));
  if (process.getuid?.() !== 0 || nft === undefined || isRefused(nft)) return;
  for (const name of readdirSync(dir)) {
    const file = join(dir, name, 'state/identity.json');
    if (!existsSync(file)) continue;
    const { cluster_id: clusterId, node_id: nodeId } = JSON.parse(readFileSync(file, 'utf8')) as {
      cluster_id: string;
      node_id: string;
    };
    const table = tableOf(clusterId, nodeId);
    await removeTable(table);
    for (const range of rangesOf(join(dir, name, 'state/store.json'))) await removeLocalRange(range, table);
    if (!(await hasOtherTables(table))) await removeDockerRule();
  }
}

/** The virtual addresses that an agent may have used, from the file with its last record of the cluster. */
function rangesOf(file: string): Set<string> {
  const text = existsSync(file) ? readFileSync(file, 'utf8') : '';
  return new Set([defaultServiceRange, /"service_range":"([^"]+)"/.exec(text)?.[1] ?? defaultServiceRange]);
}
