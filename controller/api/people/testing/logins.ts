// A client that logs in, for tests.
import assert from 'node:assert/strict';
import { text } from 'node:stream/consumers';
import { loginPaths, sessionKeyHeader } from '#api/people-protocol.ts';
import { waitFor } from '#e2e/harness/scratch.ts';
import type { AuditRecord } from '#model/core/generated.ts';
import { prefixOf } from '#model/core/keys.ts';
import type { CredentialSummary } from '#ops/access/credentials.ts';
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

/** Returns the secret of a new link. */
export async function linkOf(api: TestApi, caller: TestRequest): Promise<string> {
  const { body, status } = await api.call('createLoginLink', {}, caller);
  assert.equal(status, 200, JSON.stringify(body));
  return new URL((body as { url: string }).url).hash.slice(1);
}

/** Returns a browser that has opened a link of the caller. */
export async function browserOf(api: TestApi, caller: TestRequest): Promise<{ headers: SessionHeaders }> {
  return { headers: halvesOf(await post(api, loginPaths.link, { token: await linkOf(api, caller) }, { agent: caller.agent })) };
}

/** Returns the newest session that the caller depends on; the status if it is refused. */
export async function sessionOf(api: TestApi, caller: TestRequest): Promise<CredentialSummary | number | undefined> {
  const { body, status } = await api.call('listSessions', {}, caller);
  return status === 200 ? (body as CredentialSummary[]).find((one) => one.is_current) : status;
}

/** Waits for an audit record with these fields. */
export async function audited({ clusterId, store }: TestApi, fields: Partial<AuditRecord>): Promise<void> {
  await waitFor(`the audit to have ${JSON.stringify(fields)}`, async () =>
    (await store.list(prefixOf(clusterId, 'audit-record'))).kvs.some(({ value }) =>
      Object.entries(fields).every(([name, one]) => (JSON.parse(value) as Record<string, unknown>)[name] === one),
    ),
  );
}
