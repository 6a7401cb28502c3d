// The API of a controller on a store in memory, for tests.
import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http';
import { type Agent, request } from 'node:https';
import { json } from 'node:stream/consumers';
import { type ClientIdentity, registerClient } from '#api/clients/register.ts';
import { operationPath } from '#api/user-protocol.ts';
import { ownDirectory } from '#testing/owned.ts';
import { waitFor } from '#testing/scratch.ts';
import type { Kills } from '#loop/kills.ts';
import { keyOf, parseKey, prefixOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { carryOutDeployments, type Verdict } from '#ops/testing/deployments.ts';
import { createAuthorities, saveAuthorities } from '#pki/ca/authority.ts';
import { CaDirectory } from '#pki/ca/ca-directory.ts';
import type { DirectRole } from '#plan/access/access-roles.ts';
import type { Principal, RoleBinding } from '#plan/access/principal.ts';
import { systemRandom } from '#platform/random.ts';
import { silentLog } from '#platform/silent-log.ts';
import { systemClock } from '#platform/time/clock.ts';
import { auditKey, openAuditChain } from '#store/audit/chain.ts';
import { Credentials } from '#store/access/credentials.ts';
import { type Mirror, openMirror } from '#store/mirror.ts';
import { addMasterKey } from '#store/testing/master-key.ts';
import { MemoryStore } from '#store/testing/memory-store.ts';
import { type Api, createApi } from '#controller/api/server.ts';
import { EventLog } from '#controller/events/event-log.ts';

/** A request; by default an anonymous GET to the first controller. */
export interface TestRequest {
  method?: string;
  /** JSON, unless it is a string. */
  body?: unknown;
  headers?: OutgoingHttpHeaders;
  certificate?: Pick<ClientIdentity, 'certPem' | 'keyPem'>;
  controller?: number;
  /** Keeps connections, for many requests. */
  agent?: Agent | undefined;
}

export type TestApi = Awaited<ReturnType<typeof startTestApi>>;

/** Starts a cluster `demo` with the APIs of some controllers, and no leader. The caller must call `close`. */
export async function startTestApi(controllers = 1, log = silentLog, kills?: Kills) {
  const clusterId = 'demo';
  const store = new MemoryStore(systemClock).client('controller');
  const ports = { store, clock: systemClock, random: systemRandom, log, clusterId };
  const authorities = createAuthorities({ clusterId, now: Date.now() });
  const dir = await ownDirectory('run', 'api');
  await saveAuthorities(dir, authorities);
  await addMasterKey(store, clusterId, dir);
  const caDirectory = await CaDirectory.open({ ...ports, caDir: dir });
  const put = (key: string, record: unknown) =>
    store.transact([], [{ type: 'put', key, value: JSON.stringify(record) }]);
  await put(keyOf(clusterId, 'cluster'), {
    cluster_id: clusterId,
    environment: 'test',
    created_at: timestamp(Date.now()),
  });
  const eventLog = new EventLog({ ...ports, path: `${dir}/events.db` });
  const apis: Api[] = [];
  while (apis.length < controllers) {
    const audit = openAuditChain({ ...ports, name: 'test', key: await auditKey(undefined) });
    apis.push(
      await createApi({
        ...ports,
        eventLog,
        ...(kills && { kills }),
        authorities: caDirectory,
        audit,
        listen: '127.0.0.1:0',
        endpoints: () => ['http://127.0.0.1:1'],
      }),
    );
    for (const kind of ['ca', 'controller'] as const)
      await waitFor(kind, async () => (await store.list(prefixOf(clusterId, kind))).kvs.length > 0);
  }
  const identities: ClientIdentity[] = [];
  const url = (controller = 0): string => `https://127.0.0.1:${apis[controller]?.address.port}`;
  /** Resolves with the headers of the response. */
  const send = (
    path: string,
    { agent, body, certificate, controller, headers, method }: TestRequest = {},
  ): Promise<IncomingMessage> =>
    new Promise((resolve, reject) => {
      const tls = {
        ca: authorities.root.certPem,
        cert: certificate?.certPem,
        key: certificate?.keyPem,
        agent: agent ?? false,
      };
      // Node.js would check the certificate against a Host header.
      const name = { servername: '' };
      const type = body === undefined ? {} : { 'content-type': 'application/json' };
      request(url(controller) + path, { ...tls, ...name, method, headers: { ...type, ...headers } }, resolve)
        .on('error', reject)
        .end(typeof body === 'string' ? body : JSON.stringify(body));
    });
  const end = new AbortController();
  let standIn: { mirror: Mirror; work: Promise<void> } | undefined;
  return {
    ...ports,
    /**
     * From now on, carries out each deployment with the rights of its author, as if all its services became ready.
     * `call` then resolves after that, and so does the returned function.
     */
    async carryOutDeployments(verdict?: Verdict): Promise<() => Promise<void>> {
      const contextOf = (principal: Principal) => apis[0]?.contextOf(principal, end.signal) ?? assert.fail();
      const controller = { ...contextOf({ name: 'controller', roles: [{ role: 'admin' }] }), store };
      const mirror = openMirror(store, [prefixOf(clusterId, 'deployment')], ports);
      const own = { mirror, work: mirror.ready };
      standIn = own;
      mirror.onChange(({ changes }) => {
        for (const stack of new Set(changes.flatMap(({ key }) => parseKey(clusterId, key)?.ids['stack'] ?? [])))
          own.work = own.work.then(() => carryOutDeployments(controller, stack, { contextOf, verdict }));
      });
      await mirror.ready;
      return () => own.work;
    },
    authorities,
    apis,
    eventLog,
    url,
    put,
    send,
    /** Returns a certificate that the store lists until its `close`. */
    async certificate(role: DirectRole, user: string = role): Promise<ClientIdentity> {
      const identity = await registerClient({ ...ports, user, role });
      identities.push(identity);
      return identity;
    },
    /** Returns the headers of a new API token. */
    async token(roles: RoleBinding[], user = 'pipeline'): Promise<{ authorization: string }> {
      const credentials = new Credentials({
        ...ports,
        audit: openAuditChain({ ...ports, name: 'test', key: await auditKey(undefined) }),
      });
      return {
        authorization: `Bearer ${(await credentials.create({ type: 'token', user, roles, sources: [] })).secret}`,
      };
    },
    /** Calls an operation. `query` starts with a question mark. */
    async call(name: string, input: unknown, { query = '', ...more }: TestRequest & { query?: string } = {}) {
      const response = await send(operationPath(name) + query, { method: 'POST', body: input, ...more });
      const body = await json(response);
      await standIn?.work;
      return { status: response.statusCode, headers: response.headers, body };
    },
    async close(): Promise<void> {
      standIn?.mirror.close();
      await standIn?.work;
      end.abort();
      for (const client of [...identities, ...apis]) await client.close();
      await eventLog.close();
      caDirectory.close();
      // Their timers would keep the process alive.
      for (const { lease } of (await store.list('')).kvs)
        if (lease !== '0') await store.leaseRevoke(lease).catch(() => undefined);
      await store.close();
      await rm(dir, { recursive: true, force: true });
    },
  };
}
