// The controller's application: the API for users, which src/api/user-protocol.ts defines, and the routes for
// machines.
// Guarantees: every error for users has the form of RFC 9457. No cache keeps an answer, and no browser shows one as a
// page.
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import cookies from '@fastify/cookie';
import { addDashboardRoute } from '#controller/dashboard/route.ts';
import Fastify, { type FastifyPluginAsync, type FastifyReply, type FastifyRequest } from 'fastify';
import { mediaTypes, operationsPrefix } from '#api/user-protocol.ts';
import { paths } from '#api/protocol.ts';
import { unknownOperation } from '#api/unknown-operation.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Principal } from '#plan/access/principal.ts';
import { addDocumentRoutes } from '#controller/api/openapi/serve.ts';
import { addAccountRoute } from './account.ts';
import { recognizeCaddy } from './browser.ts';
import { Callers, type CallersOptions } from './callers.ts';
import { addChangesRoute } from './changes.ts';
import { type ComputationPorts, Computations } from './computations.ts';
import { contextFor, type ContextParts, type UserContext } from './context.ts';
import { addControllersRoute, type ControllersOptions } from './controllers.ts';
import { deleteEndedLogins } from './ended-logins.ts';
import { apiErrorOf } from '#controller/api/http/errors.ts';
import { addLoginRoutes, type LoginOptions } from './logins.ts';
import { addOidcRoutes } from './oidc.ts';
import { addOperationRoutes } from './operations.ts';
import { OwnerCache } from './owner-cache.ts';
import { addRelayRoutes } from './user-agents.ts';
import { limitOfActs } from './user-store.ts';
import { addPasskeyRoutes } from './passkeys.ts';
import { addPasswordRoutes } from './passwords.ts';
import { addSecretRoutes } from './secret-routes.ts';
import { webhookRoute } from './webhooks.ts';

interface AppOptions
  extends Omit<ContextParts, 'acts' | 'computations' | 'owners'>,
    CallersOptions,
    ComputationPorts,
    ControllersOptions,
    Pick<LoginOptions, 'vault'> {
  /** They have their own callers and errors. */
  machineRoutes: FastifyPluginAsync;
}

export interface UserApi {
  /** Those that are not in src/api/protocol.ts, each as `METHOD PATH`. */
  routes: readonly string[];
  handle(request: IncomingMessage, response: ServerResponse): void;
  /**
   * Returns the context for the controller's own work in the name of a user. The caller must abort `signal` at the end.
   */
  contextOf: (principal: Principal, signal: AbortSignal) => UserContext;
  /** Ends the streams. */
  close(): void;
}

/**
 * Returns the error for an unknown path. A client of another release prints it as it is, so it explains an unknown
 * operation.
 */
function unknownPath({ method, url }: FastifyRequest): PhotonError {
  const isOperation = method === 'POST' && url.startsWith(operationsPrefix);
  if (isOperation) return unknownOperation(url.slice(0, maxEchoedLength));
  return new PhotonError('not_found', `the API has no such path for ${method}`, {
    next: 'See its documentation: /v1/docs',
  });
}

const maxEchoedLength = 100;

/** Creates the API for users, with all its routes. It does not listen: the controller's listener passes it requests. */
export async function createUserApi(appOptions: AppOptions): Promise<UserApi> {
  const { clock, log, random } = appOptions;
  const limits = { computations: new Computations(appOptions), acts: limitOfActs(clock) };
  const options = { ...appOptions, ...limits, callers: new Callers(appOptions), owners: new OwnerCache(appOptions) };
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
    // Of routes that set none, and of unknown paths: strangers reach both.
    bodyLimit: 16_384,
    frameworkErrors: refuse,
  });
  const routes: string[] = [];
  app.addHook('onRoute', ({ method, url }) => {
    if (!Object.values<string>(paths).includes(url)) routes.push(`${String(method)} ${url}`);
  });
  app.addHook('onRequest', (_request, reply, done) => {
    reply.headers({ 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' });
    done();
  });
  app.addHook(
    'onRequest',
    recognizeCaddy(() => appOptions.secrets.proxyKey()),
  );
  app.addHook('onSend', ({ raw }, reply, _payload, done) => {
    // fastify sets it after an invalid body, and HTTP/2 forbids it.
    if (raw.httpVersionMajor === 2) reply.removeHeader('connection');
    done();
  });
  await app.register(cookies);
  // A form of a foreign page can send text/plain.
  app.removeContentTypeParser('text/plain');
  app.setErrorHandler(refuse);
  app.setNotFoundHandler((request) => {
    throw unknownPath(request);
  });
  addOperationRoutes(app, options);
  addControllersRoute(app, options);
  addChangesRoute(app, options);
  addRelayRoutes(app, options);
  addDocumentRoutes(app);
  addLoginRoutes(app, options);
  addOidcRoutes(app, options);
  addAccountRoute(app, options);
  addPasskeyRoutes(app, options);
  addPasswordRoutes(app, options);
  addDashboardRoute(app);
  addSecretRoutes(app, options);
  await app.register(webhookRoute(options));
  await app.register(appOptions.machineRoutes);
  await app.ready();
  const endedLogins = deleteEndedLogins(options);
  const close = (): void => {
    endedLogins.close();
    options.callers.close();
    options.owners.close();
    options.computations.close();
  };
  const contextOf: UserApi['contextOf'] = (principal, signal) =>
    contextFor(options, {
      principal,
      signal,
      holder: { user: principal.name, roles: [...principal.roles], sources: [] },
      credential: '',
      origin: '',
    });
  return { routes, handle: (request, response) => app.routing(request, response), contextOf, close };
}
