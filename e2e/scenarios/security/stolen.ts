// What an attacker with the files of a node can use: its certificates and their keys, which open the store and the
// mesh.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import type { Store } from '#platform/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import { openEtcd } from '#store/etcd/client.ts';
import type { AgentHandle, Cluster } from '#testing/cluster.ts';
import { first } from '#e2e/scenarios/killing.ts';
import type { Instance } from '#e2e/scenarios/support.ts';
import { patienceMs } from '#testing/scratch.ts';

export interface Credentials {
  fingerprint: string;
  cert: string;
  key: string;
}

/** The latest certificate of a service, with its key, from a node's disk; without a service, the node's own. */
export function held({ dataDir }: Pick<AgentHandle, 'dataDir'>, service?: string): Credentials {
  const directory = service === undefined ? join(dataDir, 'identity') : join(dataDir, 'mesh/certs', service);
  const all = readdirSync(directory).filter((name) => /^[0-9a-f]{64}$/.test(name));
  // The agent may delete a previous certificate meanwhile.
  const issued = all.map((fingerprint) => ({
    fingerprint,
    atMs: statSync(join(directory, fingerprint, 'key.pem'), { throwIfNoEntry: false })?.mtimeMs ?? 0,
  }));
  const { fingerprint } = first(issued.sort((a, b) => b.atMs - a.atMs));
  const read = (name: string): string => readFileSync(join(directory, fingerprint, name), 'utf8');
  return { fingerprint, cert: read('cert.pem'), key: read('key.pem') };
}

/** The roots that a node trusts. */
export const rootsOf = ({ dataDir }: Pick<AgentHandle, 'dataDir'>): string =>
  readFileSync(join(dataDir, 'identity/bundle.pem'), 'utf8');

/** Opens the secured store with a certificate from a node's disk: that of a service, or the node's own. */
export function storeAs(cluster: Pick<Cluster, 'endpoints'>, agent: AgentHandle, service?: string): Store {
  const { cert, key } = held(agent, service);
  return openEtcd({ endpoints: securedEndpoints(cluster), identity: () => ({ ca: rootsOf(agent), cert, key }) });
}

export const securedEndpoints = ({ endpoints }: Pick<Cluster, 'endpoints'>): string[] =>
  endpoints.map((endpoint) => endpoint.replace('http:', 'https:'));

/** Fails unless the store refuses the call for a lack of permissions. */
export const denied = (call: Promise<unknown>): Promise<void> =>
  assert.rejects(call, (error) => error instanceof PhotonError && error.code === 'store_denied');

/** Calls an instance at the port of its sidecar. Returns the status, or 0 if the sidecar refuses the caller. */
export function callWith(
  { cert, key }: Partial<Credentials>,
  { ip, mesh_port: port = 0, service }: Instance,
): Promise<number> {
  return new Promise((resolve) => {
    const socket = connectTls({ host: ip, port, cert, key, rejectUnauthorized: false, timeout: patienceMs });
    let said = '';
    socket.once('secureConnect', () => socket.write(`GET / HTTP/1.1\r\nHost: ${service}\r\nConnection: close\r\n\r\n`));
    socket.setEncoding('utf8').on('data', (text: string) => (said += text));
    socket.on('timeout', () => socket.destroy());
    socket.on('error', () => undefined);
    socket.on('close', () => resolve(Number(/^HTTP\/1\.1 (\d+)/.exec(said)?.[1] ?? 0)));
  });
}
