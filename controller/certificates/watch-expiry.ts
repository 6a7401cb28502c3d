// Looks for certificates and tokens that expire soon and are not among the records from which `problems` is made.
import { parseRecords } from '#model/validation/parse-entry.ts';
import { sameJson } from '#model/core/json.ts';
import { prefixOf } from '#model/core/keys.ts';
import { internalCa } from '#model/secrets/secrets.ts';
import { previousRootEndOf } from '#pki/ca/route-ca.ts';
import { type Expiring, type ExpiryFacts, findExpiring } from '#plan/certificates/expiring.ts';
import type { ClusterPorts, Timer } from '#platform/ports.ts';
import { repeatSpread } from '#platform/time/periodic.ts';
import { testHandshake } from '#store/etcd/tls-handshake.ts';
import { getRecords } from '#store/read.ts';
import type { Vault } from '#store/secrets/vault.ts';
import { storeIdentity, type StoreIdentityOptions } from '#controller/store/client-certificate.ts';
import type { StoreIdentity } from '#store/options.ts';

const everyMs = 60_000;

export interface ExpiryWatchOptions extends ClusterPorts, Pick<StoreIdentityOptions, 'authorities'> {
  /** Current endpoints of the store. */
  endpoints: () => readonly string[];
  vault: Vault;
}

export interface ExpiryWatch extends Timer {
  /** Returns what the last check has found. */
  expiring: () => Expiring[];
}

/** Checks every minute until it is cancelled, and calls `onChange` when `expiring` has changed. */
export function watchExpiry(options: ExpiryWatchOptions, onChange: () => void): ExpiryWatch {
  const { clock, log } = options;
  const identity = storeIdentity(options);
  let expiring: Expiring[] = [];

  const check = async (): Promise<void> => {
    const found = findExpiring(await readFacts(options, identity()), clock.now());
    if (sameJson(found, expiring)) return;
    expiring = found;
    onChange();
  };
  const timer = repeatSpread(options, everyMs, check, (err) =>
    log.debug({ err }, 'could not check which certificates and tokens expire; retrying'),
  );

  return { expiring: () => expiring, cancel: () => timer.cancel() };
}

async function readFacts(options: ExpiryWatchOptions, identity: StoreIdentity): Promise<ExpiryFacts> {
  const { clusterId, endpoints, store, vault } = options;
  const clients = await store.list(prefixOf(clusterId, 'client-certificate'));
  const lasting = clients.kvs.filter(({ lease }) => lease === '0');
  return {
    members: await readMemberEnds(endpoints(), identity),
    operators: parseRecords(clusterId, 'client-certificate', lasting),
    tokens: await getRecords(options, 'credential', 'token'),
    // A sealed cluster cannot read it, which must not hide the others.
    previousRouteRootEndMs: await readPreviousRouteRootEnd(vault).catch(() => undefined),
  };
}

/** Returns the end of the certificate of each member that presents one, in ms since 1970. */
async function readMemberEnds(endpoints: readonly string[], identity: StoreIdentity): Promise<Map<string, number>> {
  const ends = new Map<string, number>();
  for (const endpoint of endpoints.filter((url) => url.startsWith('https:'))) {
    const handshake = await testHandshake(endpoint, identity);
    if ('server' in handshake && handshake.server) ends.set(endpoint, handshake.server.validToDate.getTime());
  }
  return ends;
}

async function readPreviousRouteRootEnd(vault: Vault): Promise<number | undefined> {
  const version = await vault.current(internalCa);
  return version === undefined ? undefined : previousRootEndOf(await vault.value({ ...internalCa, version }));
}
