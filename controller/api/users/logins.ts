// The routes with which a browser logs in by a link, and out.
// Guarantees: a link gives at most one session, even if two controllers get it at the same time.
import { isIP } from 'node:net';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { type BrowserSession, type LoginMethods, loginPaths } from '#api/user-protocol.ts';
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { isObject } from '#model/core/json.ts';
import { credentialRules, type Holder, holderOfCredential } from '#plan/access/credentials.ts';
import type { Write } from '#store/commit.ts';
import { type Credentials, deletionOf } from '#store/access/credentials.ts';
import type { Vault } from '#store/secrets/vault.ts';
import type { Clock, ClusterStore, Log } from '#platform/ports.ts';
import { originOf, SessionHalves } from './browser.ts';
import type { Callers } from './callers.ts';

export interface LoginOptions extends ClusterStore {
  callers: Callers;
  credentials: Credentials;
  vault: Vault;
  clock: Clock;
  log: Log;
}

/** Adds the routes that list the login methods, log in with a link, and log out. */
export function addLoginRoutes(app: FastifyInstance, options: LoginOptions): void {
  const { callers, clusterId, credentials } = options;
  const open = { onRequest: callers.admitStranger };
  app.get(loginPaths.methods, open, async (request, reply) => {
    const methods: LoginMethods = {
      oidc: (await credentials.oidc()) !== undefined,
      passkey: hostNameOf(originOf(request)) !== undefined,
    };
    await reply.send(methods);
  });
  app.post(loginPaths.link, open, async (request, reply) => {
    const link = await credentials.verify(textIn(request, 'token'), ['link']);
    if (!link)
      throw callers.refusal(
        request,
        'link',
        'this link was used already, or has expired',
        advise`Print a new one: ${commandFor('createLoginLink')}`,
      );
    await reply.send(
      await startSession(options, reply, { ...holderOfCredential(link.record), name: 'link' }, deletionOf(link)),
    );
  });
  app.post(loginPaths.logout, open, async (request, reply) => {
    const session = await credentials.verify(callers.secretOf(request) ?? '', ['session']);
    if (session) await credentials.delete(session.record, session.record.user);
    new SessionHalves(clusterId).clear(reply);
    await reply.code(204).send();
  });
}

/**
 * Sets the cookie of a new session, and returns its key. `name`: how the user has logged in. Throws as
 * `Credentials.create`.
 */
export async function startSession(
  { clusterId, credentials }: LoginOptions,
  reply: FastifyReply,
  holder: Holder & { name: string },
  spent?: Write,
): Promise<BrowserSession> {
  const { secret } = await credentials.create({ type: 'session', ...holder }, spent);
  return new SessionHalves(clusterId).give(reply, secret, credentialRules.session.lifetimeMs);
}

/** Returns a field of the body. Throws `invalid_argument`. */
export function textIn({ body }: FastifyRequest, field: string): string {
  const text = isObject(body) ? body[field] : undefined;
  if (typeof text === 'string') return text;
  throw new PhotonError('invalid_argument', 'is missing', { where: `$.${field}`, expected: 'a string' });
}

/** Returns the host name of an origin; undefined for an IP address. */
export function hostNameOf(origin: string): string | undefined {
  const { hostname } = new URL(origin);
  return hostname.startsWith('[') || isIP(hostname) !== 0 ? undefined : hostname;
}
