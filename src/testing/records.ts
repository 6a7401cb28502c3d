// Reads records and revokes leases without the programs' own store client, so that an error in that client can't hide a
// problem.
// Tests that wait read ten times a second: a new process for each read would slow down the programs under test.
import { Client } from '#chainfire/testing/client.ts';
import { Done, KeyValue, LeaseRevokeRequest, PutRequest, RangeRequest, RangeResponse } from '#chainfire/wire/etcd.ts';
import { patienceMs, waitFor } from './scratch.ts';

/** PEM files, read. */
export interface Identity {
  ca: Buffer;
  cert: Buffer;
  key: Buffer;
}

/** A cluster whose store the tests can read. */
export interface Stored {
  clusterId: string;
  endpoints: readonly string[];
  /** For a store that requires a certificate. */
  identity?: Identity | undefined;
}

export const key = (cluster: { clusterId: string }, path: string): string =>
  `photoncloud/clusters/${cluster.clusterId}/${path}`;

/** All records below a path, as text, by their path relative to the cluster. */
export async function readStore(
  cluster: Stored,
  path: string,
): Promise<{ revision: number; records: Map<string, string> }> {
  const from = key(cluster, path);
  // End of the key range: the prefix with its last character increased by one. All paths are ASCII.
  const end = from.slice(0, -1) + String.fromCharCode(from.charCodeAt(from.length - 1) + 1);
  const range = { key: Buffer.from(from), range_end: Buffer.from(end) };
  const answer = await ask(cluster, (client) => client.call('KV/Range', RangeRequest, RangeResponse, range));
  const records = new Map(
    answer.kvs
      .map((bytes) => KeyValue.decode(bytes))
      .map((kv) => [kv.key.toString().slice(key(cluster, '').length), kv.value.toString()]),
  );
  return { revision: answer.header?.revision ?? 0, records };
}

/**
 * Revokes the lease of a record, such as `liveness/NODE` or `controller/leader`, as its expiry would. The record may be
 * missing.
 */
export async function revokeLease(cluster: Stored, path: string): Promise<void> {
  const revoke = async (client: Client): Promise<true> => {
    const { kvs } = await client.call('KV/Range', RangeRequest, RangeResponse, {
      key: Buffer.from(key(cluster, path)),
    });
    for (const kv of kvs)
      await client.call('Lease/LeaseRevoke', LeaseRevokeRequest, Done, { ID: KeyValue.decode(kv).lease });
    return true;
  };
  // The members of the store may be electing their leader.
  await waitFor(`the store to revoke the lease of ${path}`, () => ask(cluster, revoke));
}

/** Writes a record without any check, as `etcdctl` does. */
export async function putRecord(cluster: Stored, path: string, record: object): Promise<void> {
  const request = { key: Buffer.from(key(cluster, path)), value: Buffer.from(JSON.stringify(record)) };
  await ask(cluster, (client) => client.call('KV/Put', PutRequest, Done, request));
}

/** Stay open: to accept a connection costs the store more than to answer a read. */
const connections = new Map<string, Client>();

/** The response of the first member that answers. */
async function ask<T>(cluster: Stored, request: (client: Client) => Promise<T>): Promise<T> {
  const [first = '', ...others] = cluster.endpoints;
  // A store that was secured later keeps its address.
  const endpoint = cluster.identity ? first.replace('http:', 'https:') : first;
  const known = connections.get(endpoint);
  // The store may have restarted since the last read.
  const answer = known && (await askOn(known, endpoint, request).catch(() => undefined));
  if (answer) return answer;
  const client = new Client(endpoint, cluster.identity);
  client.unref();
  connections.set(endpoint, client);
  return askOn(client, endpoint, request).catch((error: unknown) => {
    if (others.length === 0) throw error;
    return ask({ clusterId: cluster.clusterId, endpoints: others, identity: cluster.identity }, request);
  });
}

async function askOn<T>(client: Client, endpoint: string, request: (client: Client) => Promise<T>): Promise<T> {
  const timer = setTimeout(() => client.close(), patienceMs);
  try {
    return await request(client);
  } catch (error) {
    client.close();
    if (connections.get(endpoint) === client) connections.delete(endpoint);
    throw error;
  } finally {
    clearTimeout(timer);
  }
}

/** One parsed record; undefined if it is missing. */
export async function readRecord<T = Record<string, unknown>>(cluster: Stored, path: string): Promise<T | undefined> {
  const text = (await readStore(cluster, path)).records.get(path);
  return text === undefined ? undefined : (JSON.parse(text) as T);
}
