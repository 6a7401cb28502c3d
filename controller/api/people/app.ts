// The controller's API for people; src/api/people-protocol.ts defines it. Every controller serves it, leader or not.
// Guarantees: every error has the form of RFC 9457. No cache keeps an answer, and no browser shows one as a page.
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import cookies from '@fastify/cookie';
import Fastify, { type FastifyReply, type FastifyRequest } from 'fastify';
import { addDashboardRoute } from '#controller/dashboard/route.ts';
import { mediaTypes } from '#api/people-protocol.ts';
import { PhotonError } from '#model/errors.ts';
import { addDocumentRoutes } from '#controller/api/openapi/serve.ts';
import { Callers, type CallersOptions } from './callers.ts';
import { addChangesRoute } from './changes.ts';
import type { ContextParts } from './context.ts';
import { apiErrorOf } from './errors.ts';
import { addLoginRoutes, type LoginOptions } from './logins.ts';
import { addOidcRoutes } from './oidc.ts';
import { addOperationRoutes } from './operations.ts';
import { OwnerCache } from './owner-cache.ts';
import { addRelayRoutes } from './person-agents.ts';
import { addPasskeyRoutes } from './passkeys.ts';

export interface PeopleApi {
  /** Each as `METHOD PATH`. */
  routes: readonly string[];
  handle(request: IncomingMessage, response: ServerResponse): void;
  /** Ends the streams. */
  close(): void;
}

export async function createPeopleApi(
  given: Omit<ContextParts, 'owners'> & CallersOptions & Pick<LoginOptions, 'vault'>,
): Promise<PeopleApi> {
  const { log, random } = given;
  const options = { ...given, callers: new Callers(given), owners: new OwnerCache(given) };
  const refuse = (thrown: unknown, request: FastifyRequest, reply: FastifyReply): void => {
    const error = apiErrorOf(thrown, request, log);
    if (error.status === 401) reply.header('www-authenticate', 'Bearer');
    void reply.code(error.status).type(mediaTypes.error).send(JSON.stringify(error));
  };
  // The listener passes its requests on; this server never listens.
  const app = Fastify({
    serverFactory: () => createServer(),
    genReqId: () => random.hex(8),
    exposeHeadRoutes: false,
    frameworkErrors: refuse,
  });
  const routes: string[] = [];
  app.addHook('onRoute', ({ method, url }) => void routes.push(`${String(method)} ${url}`));
  app.addHook('onRequest', (_request, reply, done) => {
    reply.headers({ 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' });
    done();
  });
  app.addHook('onSend', ({ raw }, reply, _payload, done) => {
    // fastify sets it after an invalid body, and HTTP/2 forbids it.
    if (raw.httpVersionMajor === 2) reply.removeHeader('connection');
    done();
  });
  await app.register(cookies);
  // A form of a foreign page can send text/plain.
  app.removeContentTypeParser('text/plain');
  app.setErrorHandler(refuse);
  app.setNotFoundHandler(({ method }) => {
    throw new PhotonError('not_found', `the API has no such path for ${method}`, { next: 'See its documentation: /v1/docs' });
  });
  addOperationRoutes(app, options);
  addChangesRoute(app, options);
  addRelayRoutes(app, options);
  addDocumentRoutes(app);
  addLoginRoutes(app, options);
  addOidcRoutes(app, options);
  addPasskeyRoutes(app, options);
  addDashboardRoute(app);
  await app.ready();
  const close = (): void => {
    options.callers.close();
    options.owners.close();
  };
  return { routes, handle: (request, response) => app.routing(request, response), close };
}
