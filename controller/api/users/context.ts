// The context in which the controller runs an operation for a user.
// Guarantees: each port has only the user's permissions, or those that a database server lends to the user's stack.
// No operation reads a file or an image of the controller's machine.
import type { WebSocket } from 'ws';
import { ClusterSecrets } from '#api/cluster-secrets.ts';
import { controllerApis } from '#api/user-identity.ts';
import type { Kills } from '#loop/kills.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ImagesContext } from '#ops/images/push.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import type { OpContext } from '#ops/core/context.ts';
import type { DnsContext } from '#ops/ingress/dns.ts';
import type { CredentialsContext, StoreUsers } from '#ops/access/logins.ts';
import { readRecord } from '#ops/store/read.ts';
import type { KeysContext } from '#ops/secrets/master-key.ts';
import type { StackContext } from '#ops/stacks/directories.ts';
import { accountOf } from '#plan/access/credentials.ts';
import { hasRole, type Principal } from '#plan/access/principal.ts';
import { allowedStacksOf } from '#plan/databases/records.ts';
import type { Credentials } from '#store/access/credentials.ts';
import { resolveHost } from '#platform/net/dns.ts';
import { Turns } from '#platform/time/time-slices.ts';
import { readKeyRequest, readSecretsRequest } from '#controller/api/http/request-body.ts';
import type { SecretsApi } from '#controller/secrets/secrets-api.ts';
import type { KeyApi } from '#controller/secrets/key-api.ts';
import type { Caller } from './callers.ts';
import type { Computations } from './computations.ts';
import { type AgentAccess, agentsOf } from './user-agents.ts';
import { storeAccessOf } from './user-store.ts';

/** The controller's own access, which is unlimited. */
export interface ContextParts extends AgentAccess, Pick<OpContext, 'eventLog' | 'random'> {
  secrets: SecretsApi;
  keys: KeyApi;
  credentials: Credentials;
  storeUsers?: StoreUsers;
  computations: Computations;
  kills?: Kills;
}

/** One for the process, as its event loop. */
export const { giveWay } = new Turns();

/** Fits every operation. */
export type UserContext = StackContext &
  ImagesContext &
  KeysContext &
  CredentialsContext &
  AgentsContext<WebSocket> &
  DnsContext;

/** Creates the context in which operations run for one caller, with that caller's access to the store. */
export function contextFor(parts: ContextParts, caller: Caller): UserContext {
  const { holder, origin, principal, signal } = caller;
  const { clock, clusterId, keys, random, secrets } = parts;
  const account = accountOf(holder);
  const refuse = (what: string): never => {
    throw new PhotonError('unsupported', `the controller can't read ${what} of your machine`);
  };
  return {
    ...storeAccessOf(parts, principal, account),
    principal,
    clusterId,
    clock,
    random,
    signal,
    giveWay,
    eventLog: parts.eventLog,
    compute: (work, maxMs) => parts.computations.run(account, signal, work, maxMs),
    holdCluster: (work) => parts.computations.hold(account, signal, work),
    parse: (name, input) => parts.computations.parse(account, signal, name, input),
    operator: principal.name,
    operatorSince: () => parts.credentials.namedSince(holder),
    ...inspectorFor(parts, principal),
    openAgents: () => Promise.resolve(agentsOf(parts, { principal, signal })),
    openSecrets: () =>
      Promise.resolve(
        ClusterSecrets.inController((request) => secrets.answer(principal, readSecretsRequest(request), true)),
      ),
    async asDeployerOfServer(name, stack) {
      const server = await readRecord(parts, 'service', [name]);
      if (!hasRole(principal, 'deployer', stack) || !allowedStacksOf(server).includes(stack)) return undefined;
      const role = { role: 'deployer', ...(server?.stack !== undefined && { stack: server.stack }) } as const;
      return contextFor(parts, { ...caller, principal: { ...principal, roles: [...principal.roles, role] } });
    },
    resolveHost,
    askAboutKey: (request) => keys.answer(principal, readKeyRequest(request)),
    logins: {
      credentials: parts.credentials.actingFor(holder),
      holder,
      urls: async () => [origin, ...(await controllerApis(parts))],
      storeUsers: parts.storeUsers,
    },
    findImage: (name) => refuse(`the image ${name}`),
    directories: {
      measure: refuse,
      read: refuse,
      isMissing: () => Promise.resolve(false),
      writers: () => Promise.resolve([]),
    },
  };
}

/**
 * Returns the user's inspector. Like the store, it names all users only to an admin. A user who is limited to stacks
 * gets none.
 */
function inspectorFor({ inspector }: ContextParts, principal: Principal): Pick<OpContext, 'inspector'> {
  if (!inspector || !hasRole(principal, 'viewer')) return {};
  return { inspector: { ...inspector, ...(!hasRole(principal, 'admin') && { operators: () => Promise.resolve([]) }) } };
}
