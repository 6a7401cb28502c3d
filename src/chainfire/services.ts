// etcd's services and their methods. Other methods answer UNIMPLEMENTED with their name.
import { shareAlarm } from '#plan/store/share-limits.ts';
import { checkDelete, checkPut, checkRange, checkTransaction } from './data/checks.ts';
import { permitDelete, permitLease, permitPut, permitRange, permitTransaction } from './auth/permissions.ts';
import type { Actor } from './auth/users.ts';
import { codes, refused, StatusError } from '#chainfire/data/errors.ts';
import { LongAnswer } from './answers.ts';
import type { PartialAnswer } from './data/keyspace.ts';
import { type Answers, type Caller, type Method, streaming, unary } from './grpc.ts';
import type { Store } from './store.ts';
import { runNow, type Steps } from '#chainfire/data/sliced-work.ts';
import type { Draft, Message } from './wire/protobuf.ts';
import * as wire from './wire/etcd.ts';

/** The version that clients see: the etcd version whose behavior Chainfire follows. */
export const etcdVersion = '3.5.0';
const term = 1;

export interface ServiceOptions {
  store: Store;
  name: string;
  clientUrls: readonly string[];
}

/** Returns all gRPC methods of the store, by path. */
export function createMethods(options: ServiceOptions): Map<string, Method> {
  const { store } = options;
  const services = {
    'etcdserverpb.KV': kv(store),
    'etcdserverpb.Watch': {
      Watch: streaming(wire.WatchRequest, wire.WatchResponse, (answers, caller) =>
        store.watches.open(headed(store, answers), caller),
      ),
    },
    'etcdserverpb.Lease': lease(store),
    'etcdserverpb.Auth': auth(store),
    'etcdserverpb.Maintenance': maintenance(options),
    'etcdserverpb.Cluster': cluster(options),
    'grpc.health.v1.Health': health,
  };
  const named = Object.entries(services).flatMap(([service, methods]) =>
    Object.entries(methods).map(([name, method]) => [`/${service}/${name}`, method] as const),
  );
  return new Map(named);
}

// ---------------------------------------------------------------- responses

interface Headed {
  header?: Draft<wire.ResponseHeader> | undefined;
}

/** Adds the header with the ids of the server. The revision is the newest one, unless the response has its own. */
function withHeader<T extends object>({ ids, revision }: Store, answer: T): T {
  const header = {
    cluster_id: ids.cluster,
    member_id: ids.member,
    raft_term: term,
    revision,
    ...(answer as Headed).header,
  };
  return { ...answer, header };
}

async function written<T extends object>(store: Store, { client }: Caller, run: () => T): Promise<T> {
  return withHeader(store, await store.writes.run(run, client));
}

async function writtenInSteps<T extends object>(store: Store, { client }: Caller, run: () => Steps<T>): Promise<T> {
  return withHeader(store, await store.writes.doSteps(run, client));
}

/** Returns the response, or a long response if some ranges took more than one step: these are read while it is sent. */
function finished<T extends object>(
  store: Store,
  { answer, rest, revision }: PartialAnswer<Draft<T>>,
): Draft<T> | LongAnswer<T> {
  if (rest.length === 0) return withHeader(store, answer as object) as Draft<T>;
  const steps = function* (): Steps<Draft<T>> {
    for (const steps of rest) yield* steps;
    return withHeader(store, answer as object) as Draft<T>;
  };
  return new LongAnswer(steps(), store.readers.hold(revision));
}

const requireRoot = (actor: Actor): void => {
  if (!actor.isRoot) throw refused('permission_denied');
};

/** Adds the header to each response of a stream. */
function headed<T extends wire.Done>(store: Store, answers: Answers<T>): Answers<T> {
  return {
    get waitingBytes() {
      return answers.waitingBytes;
    },
    send: (answer) => answers.send(withHeader(store, answer as object) as Draft<T>),
    end: () => answers.end(),
    fail: (thrown) => answers.fail(thrown),
  };
}

// ---------------------------------------------------------------- keys and values

/** Returns the methods of etcd's service KV. */
function kv(store: Store): Record<string, Method> {
  const { keyspace, leases } = store;
  return {
    Range: unary(wire.RangeRequest, wire.RangeResponse, (request, caller) => {
      checkRange(request);
      permitRange(store.actor(caller), request);
      return finished<wire.RangeResponse>(store, keyspace.range(request));
    }),
    Put: unary(wire.PutRequest, wire.PutResponse, (request, caller, bytes) => {
      checkPut(request);
      checkSize(bytes);
      return written(store, caller, () => {
        const actor = store.actor(caller);
        permitPut(actor, request, leases);
        store.checkSpace(actor, [request]);
        return keyspace.put(request);
      });
    }),
    DeleteRange: unary(wire.DeleteRangeRequest, wire.DeleteRangeResponse, async (request, caller) => {
      checkDelete(request);
      const partialAnswer = await store.writes.doSteps(function* () {
        permitDelete(store.actor(caller), request);
        return yield* keyspace.deleteRange(request);
      }, caller.client);
      return finished<wire.DeleteRangeResponse>(store, partialAnswer);
    }),
    Txn: unary(wire.TxnRequest, wire.TxnResponse, async (request, caller, bytes) => {
      checkTransaction(request);
      checkSize(bytes);
      const ops = opsOf(request);
      const puts = ops.flatMap(({ request_put: put }) => put ?? []);
      const hasPuts = puts.length > 0;
      const run = function* (): Steps<PartialAnswer<Draft<wire.TxnResponse>>> {
        const actor = store.actor(caller);
        permitTransaction(actor, request, leases);
        if (hasPuts) store.checkSpace(actor, puts);
        return yield* keyspace.transact(request);
      };
      const partialAnswer =
        hasPuts || ops.some((op) => op.request_delete_range)
          ? await store.writes.doSteps(run, caller.client)
          : runNow(run());
      return finished<wire.TxnResponse>(store, partialAnswer);
    }),
    Compact: unary(wire.CompactionRequest, wire.Done, async ({ revision, physical }, caller) => {
      requireRoot(store.actor(caller));
      await store.compact(revision);
      if (physical) await store.cleaned();
      return withHeader(store, {});
    }),
  };
}

/** Returns the operations of both branches, nested ones included. */
function opsOf({ success, failure }: wire.TxnRequest): wire.RequestOp[] {
  return [...success, ...failure].flatMap((op) => (op.request_txn ? opsOf(op.request_txn) : [op]));
}

// ---------------------------------------------------------------- leases

/** Returns the methods of etcd's service Lease. */
function lease(store: Store): Record<string, Method> {
  const { leases } = store;
  return {
    LeaseGrant: unary(wire.LeaseGrantRequest, wire.LeaseGrantResponse, ({ ID, TTL }, caller) =>
      written(store, caller, () => {
        const { id, ttlS } = store.grantLease(store.actor(caller), ID, TTL);
        return { ID: id, TTL: ttlS };
      }),
    ),
    LeaseRevoke: unary(wire.LeaseRevokeRequest, wire.Done, ({ ID }, caller) =>
      writtenInSteps(store, caller, function* () {
        permitLease(store.actor(caller), ID, leases);
        yield* store.revokeLease(ID);
        return {};
      }),
    ),
    LeaseKeepAlive: streaming(wire.LeaseKeepAliveRequest, wire.LeaseKeepAliveResponse, (answers, caller) => {
      const actor = store.actorOnStream(caller);
      return {
        onMessage: ({ ID }) => {
          permitLease(actor(), ID, leases);
          answers.send(withHeader(store, { ID, TTL: leases.keepAlive(ID) }));
        },
        onEnd: () => answers.end(),
      };
    }),
    LeaseTimeToLive: unary(wire.LeaseTimeToLiveRequest, wire.LeaseTimeToLiveResponse, ({ ID, keys }, caller) => {
      const actor = store.actor(caller);
      if (keys) permitLease(actor, ID, leases, 'read');
      const time = leases.timeOf(ID);
      if (!time) return withHeader(store, { ID, TTL: -1 });
      return withHeader(store, {
        ID,
        TTL: time.leftS,
        grantedTTL: time.grantedS,
        keys: keys ? [...leases.keysOf(ID)] : [],
      });
    }),
    LeaseLeases: unary(wire.Nothing, wire.LeaseLeasesResponse, (_, caller) => {
      // With the id of a new lease, a client could attach a key to it, and its owner could no longer use it.
      if (!store.actor(caller).isManager) throw refused('permission_denied');
      return withHeader(store, { leases: leases.ids().map((ID) => ({ ID })) });
    }),
  };
}

// ---------------------------------------------------------------- users and roles

/** Returns the methods of etcd's service Auth. */
function auth(store: Store): Record<string, Method> {
  const { users } = store;
  const rootOnlyWrite = <T>(type: Message<T>, run: (request: T) => void): Method =>
    unary(type, wire.Done, (request, caller) =>
      written(store, caller, () => {
        requireRoot(store.actor(caller));
        run(request);
        return {};
      }),
    );
  return {
    AuthEnable: rootOnlyWrite(wire.Nothing, () => users.enable()),
    AuthDisable: rootOnlyWrite(wire.Nothing, () => users.disable()),
    AuthStatus: unary(wire.Nothing, wire.AuthStatusResponse, () =>
      withHeader(store, { enabled: users.enabled, authRevision: users.revision }),
    ),
    Authenticate: unary(wire.AuthenticateRequest, wire.AuthenticateResponse, async ({ name, password }) =>
      withHeader(store, { token: await users.authenticate(name, password) }),
    ),
    UserAdd: rootOnlyWrite(wire.AuthUserAddRequest, ({ name, password, options }) =>
      users.addUser(name, options?.no_password ? undefined : password),
    ),
    UserDelete: rootOnlyWrite(wire.AuthUserDeleteRequest, ({ name }) => store.deleteUser(name)),
    UserChangePassword: rootOnlyWrite(wire.AuthUserChangePasswordRequest, ({ name, password }) =>
      users.changePassword(name, password),
    ),
    UserGrantRole: rootOnlyWrite(wire.AuthUserGrantRoleRequest, ({ user, role }) => users.grantRole(user, role)),
    UserRevokeRole: rootOnlyWrite(wire.AuthUserRevokeRoleRequest, ({ name, role }) => users.revokeRole(name, role)),
    UserGet: unary(wire.AuthUserGetRequest, wire.AuthUserGetResponse, ({ name }, caller) => {
      const actor = store.actor(caller);
      if (actor.name !== name) requireRoot(actor);
      return withHeader(store, { roles: users.rolesOf(name) });
    }),
    UserList: unary(wire.Nothing, wire.AuthUserListResponse, (_, caller) => {
      requireRoot(store.actor(caller));
      return withHeader(store, { users: users.users() });
    }),
    RoleAdd: rootOnlyWrite(wire.AuthRoleAddRequest, ({ name }) => users.addRole(name)),
    RoleDelete: rootOnlyWrite(wire.AuthRoleDeleteRequest, ({ role }) => users.deleteRole(role)),
    RoleGrantPermission: rootOnlyWrite(wire.AuthRoleGrantPermissionRequest, ({ name, perm }) =>
      users.grantPermission(name, perm),
    ),
    RoleRevokePermission: rootOnlyWrite(wire.AuthRoleRevokePermissionRequest, ({ role, ...range }) =>
      users.revokePermission(role, range),
    ),
    RoleList: unary(wire.Nothing, wire.AuthRoleListResponse, (_, caller) => {
      requireRoot(store.actor(caller));
      return withHeader(store, { roles: users.roles() });
    }),
    RoleGet: unary(wire.AuthRoleGetRequest, wire.AuthRoleGetResponse, ({ role }, caller) => {
      const actor = store.actor(caller);
      if (!actor.isRoot && !users.rolesOf(actor.name).includes(role)) throw refused('permission_denied');
      return withHeader(store, { perm: users.permissionsOf(role) });
    }),
  };
}

// ---------------------------------------------------------------- the single member and its maintenance

/** Returns the methods of etcd's service Maintenance, such as the status, alarms and hashes. */
function maintenance({ store }: ServiceOptions): Record<string, Method> {
  const alarms = (): wire.AlarmMember[] =>
    store.isFull ? [{ memberID: store.ids.member, alarm: wire.alarmTypes.nospace }] : [];
  const spaceAlarms = (): string[] =>
    store.isFull ? ['alarm:NOSPACE'] : store.isReserveReached ? ['alarm:RESERVE'] : [];
  return {
    Status: unary(wire.Nothing, wire.StatusResponse, (_, caller) =>
      withHeader(store, {
        version: etcdVersion,
        dbSize: store.fileBytes,
        dbSizeInUse: store.usedBytes,
        leader: store.ids.member,
        raftIndex: store.revision,
        raftTerm: term,
        raftAppliedIndex: store.revision,
        errors: [...spaceAlarms(), ...store.crowdedShares(caller).map(shareAlarm)].map(
          (text) => `memberID:${store.ids.member} ${text} `,
        ),
      }),
    ),
    Alarm: unary(wire.AlarmRequest, wire.AlarmResponse, ({ action, alarm }, caller) => {
      const alarmsBefore = alarms();
      if (action === wire.alarmActions.get) return withHeader(store, { alarms: alarmsBefore });
      requireRoot(store.actor(caller));
      if (action === wire.alarmActions.activate && alarm === wire.alarmTypes.nospace) store.raiseAlarm();
      if (action === wire.alarmActions.deactivate) store.clearAlarm();
      return withHeader(store, { alarms: action === wire.alarmActions.deactivate ? alarmsBefore : alarms() });
    }),
    Defragment: unary(wire.Nothing, wire.Done, async (_, caller) => {
      requireRoot(store.actor(caller));
      await store.defragment();
      return withHeader(store, {});
    }),
    HashKV: unary(wire.HashKVRequest, wire.HashKVResponse, ({ revision }, caller) => {
      requireRoot(store.actor(caller));
      return hashed(store, revision);
    }),
    Hash: unary(wire.Nothing, wire.HashKVResponse, (_, caller) => {
      requireRoot(store.actor(caller));
      return hashed(store, 0);
    }),
  };
}

/** Returns the response with the hash of the history up to a revision. Compaction waits until it is sent. */
function hashed(store: Store, revision: number): LongAnswer<wire.HashKVResponse> {
  const { compacted } = store.keyspace;
  const steps = store.hash(revision);
  const answer = function* (): Steps<Draft<wire.HashKVResponse>> {
    return withHeader(store, { hash: yield* steps, compact_revision: compacted });
  };
  return new LongAnswer(answer(), store.readers.hold(compacted));
}

function cluster({ store, name, clientUrls }: ServiceOptions): Record<string, Method> {
  return {
    MemberList: unary(wire.Nothing, wire.MemberListResponse, () =>
      withHeader(store, { members: [{ ID: store.ids.member, name, clientURLs: clientUrls }] }),
    ),
  };
}

/** etcd's own limit. */
const maxRequestBytes = 1_572_864;
function checkSize(bytes: number): void {
  if (bytes > maxRequestBytes) throw refused('too_large');
}

/** The empty name means the whole server. */
const health: Record<string, Method> = {
  Check: unary(wire.HealthCheckRequest, wire.HealthCheckResponse, ({ service }) => {
    if (service !== '') throw new StatusError(codes.notFound, 'unknown service');
    return { status: wire.servingStatuses.serving };
  }),
  Watch: streaming(wire.HealthCheckRequest, wire.HealthCheckResponse, (answers) => ({
    onMessage: ({ service }) =>
      answers.send({ status: wire.servingStatuses[service === '' ? 'serving' : 'service_unknown'] }),
  })),
};
