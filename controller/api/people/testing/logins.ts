// A client that logs in, for tests.
import assert from 'node:assert/strict';
import type { IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { loginPaths } from '#api/people-protocol.ts';
import { waitFor } from '#e2e/harness/scratch.ts';
import type { AuditRecord } from '#model/generated.ts';
import { prefixOf } from '#model/keys.ts';
import type { CredentialSummary } from '#ops/credentials.ts';
import type { TestApi, TestRequest } from './api.ts';

/** The header with which a browser returns the cookies that a response has set. */
export function cookieOf({ headers }: Pick<IncomingMessage, 'headers'>): { cookie: string } {
  return { cookie: (headers['set-cookie'] ?? []).map((one) => one.split(';')[0]).join('; ') };
}

export async function post(api: TestApi, path: string, body: unknown, more: TestRequest = {}) {
  const response = await api.send(path, { method: 'POST', body, ...more });
  return {
    status: response.statusCode,
    headers: response.headers,
    body: JSON.parse((await text(response)) || '{}') as Record<string, string>,
  };
}

/** The secret of a new link. */
export async function linkOf(api: TestApi, caller: TestRequest): Promise<string> {
  const { body, status } = await api.call('createLoginLink', {}, caller);
  assert.equal(status, 200, JSON.stringify(body));
  return new URL((body as { url: string }).url).hash.slice(1);
}

/** A browser that has opened a link of the caller. */
export async function browserOf(api: TestApi, caller: TestRequest): Promise<{ headers: { cookie: string } }> {
  return { headers: cookieOf(await post(api, loginPaths.link, { token: await linkOf(api, caller) }, { agent: caller.agent })) };
}

/** The newest session that the caller depends on; the status if it is refused. */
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
