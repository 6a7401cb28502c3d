// Secures the store of a running cluster, with the steps of docs/guides/store.md.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { Cluster } from '#testing/cluster.ts';
import { first } from '#e2e/scenarios/killing.ts';
import { eventually } from '#e2e/scenarios/support.ts';
import type { Store } from '#platform/ports.ts';
import { openEtcd } from '#store/etcd/client.ts';
import { securedEndpoints } from './stolen.ts';

interface SecureResult {
  secured: boolean;
  members: { lacks: string[]; flags: string[] }[];
  wrong: string[];
}

/** Runs `store secure` once. */
export function runSecure(cluster: Cluster): Promise<SecureResult> {
  const out = join(cluster.dir, 'etcd-tls');
  const files = ['--ca-dir', `${cluster.dir}/ca`, '--out', out, '--member-dir', `${out}/127.0.0.1`];
  return cluster.ctlJson(['--endpoints', securedEndpoints(cluster).join(), 'store', 'secure', ...files]);
}

/** Opens the secured store with the certificate that `store secure` gave the operator. */
export function storeAsOperator(cluster: Cluster): Store {
  const file = (ending: string): string => join(cluster.dir, cluster.clusterId + ending);
  const files = { caFile: file('-ca.crt'), certFile: file('.crt'), keyFile: file('.key') };
  return openEtcd({ endpoints: securedEndpoints(cluster), ...files });
}

/**
 * Gives the store TLS and permissions, restarts the controllers with https, and waits until the agents have followed.
 */
export async function secureStore(cluster: Cluster): Promise<void> {
  const { members } = await runSecure(cluster);
  await Promise.all(cluster.controllers.map(({ program }) => program.stop('SIGTERM')));
  await cluster.etcd.restart(first(members).flags);
  const { secured, wrong } = await runSecure(cluster);
  assert.deepEqual([secured, wrong], [true, []]);
  for (const controller of cluster.controllers) controller.start(['--endpoints', securedEndpoints(cluster).join()]);
  for (const { program } of cluster.agents)
    await eventually(cluster, `${program.name} to find the store`, () => program.log().includes('the store has moved'));
}
