// The controller's API, for machines and for users: one application behind one listener. Every controller serves it,
// leader or not.
// Guarantees: times and connections are limited; no input ends the program.
import { hostname } from 'node:os';
import type { Random } from '#platform/ports.ts';
import type { Controller } from '#model/core/generated.ts';
import type { StoreUsers } from '#ops/access/logins.ts';
import type { OpContext, StoreInspector } from '#ops/core/context.ts';
import { explainReason, withDetails } from '#model/explain/reasons.ts';
import type { StoreRefusal } from '#plan/store/store-trust.ts';
import { LogRelay } from '#controller/logs/relay.ts';
import { Vault } from '#store/secrets/vault.ts';
import { AuthorityWatch } from '#controller/certificates/watch-authorities.ts';
import { watchExpiry } from '#controller/certificates/watch-expiry.ts';
import { Joining } from '#controller/nodes/join.ts';
import { type ClusterCache, openClusterCache } from '#controller/certificates/cluster-cache.ts';
import { advertised, type Listener, openListener } from '#controller/api/http/tls-listener.ts';
import { announce } from './controller-record.ts';
import { Refusals } from '#controller/certificates/handshake-refusals.ts';
import { Signing } from '#controller/certificates/sign.ts';
import { Credentials } from '#store/access/credentials.ts';
import { AgentRelay } from '#controller/api/users/relay.ts';
import { createUserApi, type UserApi } from './users/app.ts';
import { type MachineOptions, MachineRoutes } from './machine-routes.ts';
import { SecretsApi } from '#controller/secrets/secrets-api.ts';
import { KeyApi } from '#controller/secrets/key-api.ts';
import type { PlanGuardPorts } from '#loop/plan-guard.ts';
import type { LeasePorts } from '#store/lease.ts';
import { Keyring } from '#controller/secrets/keyring.ts';
import { EtcdTlsCheck } from '#controller/store/check-etcd-tls.ts';
import { watchMembers } from '#controller/store/watch-members.ts';
import { missingPrograms, Repositories } from '#controller/backups/repositories.ts';
import { watchLostBackups } from '#controller/backups/lost-backups.ts';
import { watchTargets } from '#controller/backups/target-space.ts';
import { startSweeping } from '#controller/access/expired-tokens.ts';

const retryMs = 1000;

export interface ApiOptions
  extends MachineOptions,
    Pick<LeasePorts, 'leaseThread'>,
    Partial<Pick<PlanGuardPorts, 'kills' | 'runWithin'>> {
  random: Random;
  inspector?: StoreInspector;
  storeUsers?: StoreUsers;
  eventLog?: OpContext['eventLog'];
  /** The store's endpoints for this controller; by default the same. */
  members?: () => readonly string[];
  leafLifetimeMs?: number;
  /** From the first byte of a request to its last; 10 s by default. */
  requestTimeoutMs?: number;
}

export interface Api extends Pick<UserApi, 'contextOf'> {
  /** The actual address: for port 0 the kernel chose the port. */
  address: { host: string; port: number };
  /** For the logins of registries. */
  vault: Vault;
  secrets: SecretsApi;
  repositories: Repositories;
  /** Those for users, each as `METHOD PATH`. */
  routes: readonly string[];
  /** Reports in this controller's record whether it trusts the store. */
  noteTrust(refusal: StoreRefusal | undefined): void;
  /** Reports the state of its backups there. */
  noteBackup(status: Controller['backup']): void;
  /** Reports the records that it has frozen there. */
  noteFrozen(records: Controller['frozen']): void;
  /** Stops listening, gives open requests 5 s, then closes the rest. */
  close(): Promise<void>;
}

/** Starts the API, even if the store is unreachable. Rejects with `port_taken` if it cannot listen. */
export async function createApi(options: ApiOptions): Promise<Api> {
  const { authorities, clock, clusterId, names = [] } = options;
  const clusterCache = followCluster(options);
  let storeRefusal: StoreRefusal | undefined;
  const refusals = new Refusals(options);
  const signing = new Signing({ ...options, known: clusterCache });
  const know: Listener['know'] = (socket, client) => listener.know(socket, client);
  const relay = new AgentRelay(options);
  const keyring = new Keyring({ ...options, known: clusterCache, isTrusted: () => !storeRefusal });
  await keyring.open();
  const credentials = new Credentials(options);
  const keys = new KeyApi({
    ...options,
    known: clusterCache,
    isTrusted: () => !storeRefusal,
    credentials,
    keyring,
    refusals,
  });
  const vault = new Vault({ ...options, keys: keyring });
  const secrets: SecretsApi = new SecretsApi({
    ...options,
    refusals,
    vault,
    testTarget: (...tried) => repositories.test(...tried),
  });
  const joining = new Joining({ ...options, known: clusterCache }, signing);
  const repositories = new Repositories({ clock, secrets, vault });
  const logs = new LogRelay({ ...options, vault });
  const machines = new MachineRoutes({
    ...options,
    known: clusterCache,
    refusals,
    signing,
    secrets,
    keys,
    joining,
    repositories,
    logs,
  });
  const parts = {
    know,
    relay,
    secrets,
    keys,
    refusals,
    vault,
    credentials,
    machineRoutes: machines.plugin,
  };
  const userApi = await createUserApi({ ...options, ...parts });
  const listener: Listener = await openListener({
    ...options,
    names,
    floating: clusterCache.floating,
    meshAddressesOf: clusterCache.meshAddressesOf,
    requestTimeoutMs: options.requestTimeoutMs ?? 10_000,
    onRequest: async (request, response) => userApi.handle(request, response),
    nodeOf: (socket) => machines.callers.nodeOf(socket),
    onDropped: (remote, reason) => machines.callers.dropped(remote, reason),
  }).catch(async (error: unknown) => {
    userApi.close();
    await relay.close().finally(() => clusterCache.close());
    throw error;
  });
  const endpoints = options.members ?? options.endpoints;
  const etcdTlsCheck = new EtcdTlsCheck({ endpoints, authorities, clusterId, clock, onChange: () => presence.tell() });
  const memberWatch = watchMembers(options, () => presence.tell());
  const expiryWatch = watchExpiry({ ...options, endpoints, vault }, () => presence.tell());
  const targetWatch = watchTargets({ ...options, vault }, () => presence.tell());
  const lossWatch = watchLostBackups({ ...options, repositories }, () => presence.tell());
  const presence = announce({
    ...options,
    ofOurStore: () => (isOlderFormat(storeRefusal) ? undefined : clusterCache.ofOurStore()),
    api: () => advertised(options.listen, names, listener.address.port, clusterCache.floating.current()),
    nodeAddresses: () => clusterCache.nodeAddresses(),
    caIds: () => authorities.caIds(),
    masterKeyIds: () => keyring.reported(),
    masterKeyProblem: () => keyring.problem(),
    unsealsByLogin: () => keyring.unsealsByLogin(),
    storeTrust: () => etcdTlsCheck.current(),
    downMembers: memberWatch.down,
    expiring: expiryWatch.expiring,
    distrust: () => storeRefusal && explainDistrust(storeRefusal),
    missingPrograms,
    lowTargets: targetWatch.low,
    lostBackups: lossWatch.lost,
  });
  keyring.start(() => presence.tell());
  clusterCache.onAddressesChange(() => presence.tell());
  const watches = [memberWatch, expiryWatch, targetWatch, lossWatch];
  const tasks = [authorities.onChange(() => presence.tell()), startSweeping(options), ...watches];
  return {
    address: listener.address,
    vault,
    secrets,
    repositories,
    routes: userApi.routes,
    contextOf: userApi.contextOf,
    noteTrust: (latest) => {
      storeRefusal = latest;
      presence.tell();
    },
    noteBackup: (status) => presence.noteBackup(status),
    noteFrozen: (records) => presence.noteFrozen(records),
    close: async () => {
      for (const task of tasks) task.cancel();
      for (const part of [keyring, etcdTlsCheck, presence, userApi, listener, repositories, relay]) await part.close();
      await machines.idle();
      await signing.close();
      await refusals.flush();
      clusterCache.close();
    },
  };
}

/** Follows the cluster's records in a cache, and passes its CAs to the CA directory. */
function followCluster(options: ApiOptions): ClusterCache {
  const { clock, log } = options;
  const authorityWatch = new AuthorityWatch(options);
  let isClosed = false;
  const learn = (reading: Promise<void>): void => {
    reading.catch((error: unknown) => {
      log.warn({ err: error }, 'the signing CA of the cluster is not known yet');
      if (!isClosed) clock.after(retryMs, () => learn(authorityWatch.refresh()));
    });
  };
  const known = openClusterCache({ ...options, onAuthorities: (kv) => learn(authorityWatch.take(kv)) });
  const close = (): void => {
    isClosed = true;
    known.close();
  };
  return { ...known, close };
}

/** Returns whether the cluster is too old for this controller, which then does not even write its own record. */
function isOlderFormat(refusal: StoreRefusal | undefined): boolean {
  return refusal?.code === 'unsupported_format' && refusal.details.format < refusal.details.supported;
}

/** Explains why the store is not trusted. Other programs show this reason, so it can't speak of "this program". */
function explainDistrust(refusal: StoreRefusal): Controller['distrust'] {
  return explainReason(
    refusal.code === 'unsupported_format'
      ? withDetails(refusal, { program: `the controller on ${hostname()}` })
      : refusal,
  );
}
