// A client that logs in, for tests.
import assert from 'node:assert/strict';
import { createHmac } from 'node:crypto';
import { text } from 'node:stream/consumers';
import { loginPaths, sessionKeyHeader } from '#api/user-protocol.ts';
import { waitFor } from '#testing/scratch.ts';
import type { AuditRecord } from '#model/core/generated.ts';
import { prefixOf } from '#model/core/keys.ts';
import type { CredentialSummary } from '#ops/access/logins.ts';
import type { RoleBinding } from '#plan/access/principal.ts';
import { proxyKeyHeader } from '#plan/ingress/node/dashboard.ts';
import type { TestApi, TestRequest } from './api.ts';

type SessionHeaders = Record<'cookie' | typeof sessionKeyHeader, string>;

/** Returns the headers with which the dashboard uses the session of a login. */
export function halvesOf({ body, headers }: Awaited<ReturnType<typeof post>>): SessionHeaders {
  return { cookie: headers['set-cookie']?.[0]?.split(';')[0] ?? '', [sessionKeyHeader]: body['key'] ?? '' };
}

export async function post(api: TestApi, path: string, body: unknown, more: TestRequest = {}) {
  const response = await api.send(path, { method: 'POST', body, ...more });
  return {
    status: response.statusCode,
    headers: response.headers,
    body: JSON.parse((await text(response)) || '{}') as Record<string, string>,
  };
}

/** Returns the headers with which the Caddy of this machine proves itself, so that its `x-forwarded-for` counts. */
export async function caddyHeaders({ apis: [first] }: TestApi): Promise<Record<string, string>> {
  return { [proxyKeyHeader]: String(await first?.secrets.proxyKey()) };
}

/** Returns the secret of a new link. */
export async function linkOf(api: TestApi, caller: TestRequest): Promise<string> {
  const { body, status } = await api.call('createLoginLink', {}, caller);
  assert.equal(status, 200, JSON.stringify(body));
  return new URL((body as { url: string }).url).hash.slice(1);
}

/** Returns a browser that has opened a link of the caller. */
export async function browserOf(api: TestApi, caller: TestRequest): Promise<{ headers: SessionHeaders }> {
  return {
    headers: halvesOf(await post(api, loginPaths.link, { token: await linkOf(api, caller) }, { agent: caller.agent })),
  };
}

/** Invites a user, and returns the link and the headers with which its page changes the account. */
export async function invite(
  api: TestApi,
  admin: TestRequest,
  input: { name: string; roles?: RoleBinding[]; reset?: true },
) {
  const { body, status } = await api.call('inviteUser', input, admin);
  assert.equal(status, 200, JSON.stringify(body));
  const { url } = body as { url: string };
  return { url, headers: { authorization: `Bearer ${new URL(url).hash.slice(1)}` } };
}

/** Computes a code as RFC 6238 says, without the controller's library. `seed`: 32 characters of base32. */
export function codeOf(seed: string, atMs: number): string {
  const bits = seed.replaceAll(/./g, (letter) =>
    'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567'.indexOf(letter).toString(2).padStart(5, '0'),
  );
  const key = Buffer.from((bits.match(/.{8}/g) ?? []).map((byte) => parseInt(byte, 2)));
  const counter = Buffer.alloc(8);
  counter.writeUInt32BE(Math.floor(atMs / 30_000), 4);
  const mac = createHmac('sha1', key).update(counter).digest();
  return String((mac.readUInt32BE(mac.readUInt8(19) & 15) & 0x7fffffff) % 1_000_000).padStart(6, '0');
}

/** Returns the newest session that the caller depends on; the status if it is refused. */
export async function sessionOf(api: TestApi, caller: TestRequest): Promise<CredentialSummary | number | undefined> {
  const { body, status } = await api.call('listSessions', {}, caller);
  return status === 200 ? (body as CredentialSummary[]).find((credential) => credential.is_current) : status;
}

/** Waits for an audit record with these fields. */
export async function audited({ clusterId, store }: TestApi, fields: Partial<AuditRecord>): Promise<void> {
  await waitFor(`the audit log to have ${JSON.stringify(fields)}`, async () =>
    (await store.list(prefixOf(clusterId, 'audit-record'))).kvs.some(({ value }) =>
      Object.entries(fields).every(([name, field]) => (JSON.parse(value) as Record<string, unknown>)[name] === field),
    ),
  );
}
