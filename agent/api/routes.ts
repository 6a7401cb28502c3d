// The routes of the agent's API.
// Guarantees: every request passes the gate first, also one that has no route, and no body is read. The protocols' own
// functions parse the paths: a controller decides with the same ones whether it passes a request on.
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import Fastify, { type FastifyInstance, type FastifyReply, type FastifyRequest } from 'fastify';
import type { LogSource } from '#agent/logs/source.ts';
import type { DebugSessions } from '#agent/apps/debug/sessions.ts';
import {
  externalNetworksPath,
  parseArchivePath,
  parseCallsPath,
  parseDataPath,
  parseEnforcementPath,
  parseGonePath,
  parseHistoryPath,
  parseLogsPath,
  parseNetworkPath,
  parseOutdatedPath,
  parseProjectPath,
  parseTraefikPath,
  parseVolumesPath,
  systemPath,
  usagePath,
  volumesPath,
} from '#api/agent-protocol.ts';
import { parseBuildsPath } from '#api/build-protocol.ts';
import { type ClientGate, refuse } from '#api/clients/gate.ts';
import { parseDebugPath } from '#api/debug-protocol.ts';
import { parseGitPath } from '#api/git-protocol.ts';
import { parseImagePath } from '#api/image-protocol.ts';
import { parseTunnelPath } from '#api/tunnel-protocol.ts';
import type { ClientCertificate } from '#model/core/generated.ts';
import { answerArchive, type ArchiveSink } from './archives.ts';
import { answerBuilds, type BuildSource } from './builds.ts';
import { answerEnforcement, type EnforcementSource } from './enforcement.ts';
import { answerGit } from './git.ts';
import { answerImages, answerOutdated, type ImageSource } from './images.ts';
import { answerGone, answerLogs } from './logs.ts';
import { answerPaths, answerSystem, type MachineSource } from './machine.ts';
import type { Tunnels } from './tunnels.ts';
import { answerCalls, answerHistory, answerUsage, type UsageSource } from './usage.ts';
import { answerDeletion, answerExternalNetworks, answerFound, answerVolumes, type VolumeSource } from './volumes.ts';

export interface RouteOptions
  extends ArchiveSink,
    BuildSource,
    EnforcementSource,
    ImageSource,
    MachineSource,
    UsageSource,
    VolumeSource {
  logs: LogSource;
  debug: DebugSessions;
}

type Answer<A> = (
  client: ClientCertificate,
  asked: A,
  request: IncomingMessage,
  response: ServerResponse,
) => Promise<void>;

/** Replaces fastify's schema compilers, so that it does not load them. */
const withoutSchemas = (): never => {
  throw new Error('the routes of the agent have no schemas');
};

/** Creates the routes of the agent's API. Each request passes `admit` first. */
export async function createRoutes(
  options: RouteOptions,
  tunnels: Tunnels,
  admit: ClientGate['admit'],
): Promise<FastifyInstance> {
  const routeNames: string[] = [];
  const notFound = async (response: ServerResponse) =>
    refuse(response, 404, 'not_found', `known: ${routeNames.join(', ')}`);
  const answerNotFound = ({ raw }: FastifyRequest, reply: FastifyReply): void =>
    void admit(raw, reply.hijack().raw, () => notFound(reply.raw));
  // The listener passes its requests on; this server never listens.
  const app = Fastify({
    serverFactory: () => createServer(),
    schemaController: { compilersFactory: { buildValidator: withoutSchemas, buildSerializer: withoutSchemas } },
    routerOptions: { maxParamLength: 3100 },
    exposeHeadRoutes: false,
    frameworkErrors: (_error, request, reply) => answerNotFound(request, reply),
  });
  app.removeAllContentTypeParsers();
  app.setNotFoundHandler(answerNotFound).setErrorHandler((_error, request, reply) => answerNotFound(request, reply));
  const route = <A>(
    method: 'DELETE' | 'GET',
    url: string,
    parse: (url: string) => A | undefined,
    answer: Answer<A>,
  ): void => {
    routeNames.push(`${method} ${url}`);
    const handler = ({ raw }: FastifyRequest, reply: FastifyReply): Promise<void> =>
      admit(raw, reply.hijack().raw, (client) => {
        const asked = parse(raw.url ?? '');
        return asked === undefined ? notFound(reply.raw) : answer(client, asked, raw, reply.raw);
      });
    app.route({ method, url, handler });
  };
  const exactly = (path: string) => (url: string) => (url === path ? path : undefined);
  const volumeIn = (url: string): string | undefined => parseVolumesPath(url)?.name;
  route('GET', '/v1/logs', parseGonePath, (_client, name, _, response) => answerGone(options, name, response));
  route('GET', '/v1/logs/:service/:instance', parseLogsPath, (_client, asked, _, response) =>
    answerLogs(options, asked, response),
  );
  route('GET', '/v1/tunnel/:service/:instance', parseTunnelPath, (client, asked, ...both) =>
    tunnels.answer(asked, client, ...both),
  );
  route('GET', '/v1/debug/:service/:instance', parseDebugPath, (...args) => options.debug.answer(...args));
  route('GET', '/v1/images/:id', parseImagePath, (...args) => answerImages(options, ...args));
  route('GET', '/v1/outdated/:service', parseOutdatedPath, (_client, service, _, response) =>
    answerOutdated(options, service, response),
  );
  route('GET', '/v1/git/:stack?', parseGitPath, (_client, { stack }, request) => answerGit(options, stack, request));
  route('GET', '/v1/builds/:stack', parseBuildsPath, (_client, stack, request) =>
    answerBuilds(options, stack, request),
  );
  route('GET', usagePath, exactly(usagePath), (_client, _path, _, response) => answerUsage(options, response));
  route('GET', `${usagePath}/history`, parseHistoryPath, (_client, query, _, response) =>
    answerHistory(options, response, query),
  );
  route('GET', `${usagePath}/:service/calls`, parseCallsPath, (_client, name, _, response) =>
    answerCalls(options, response, name),
  );
  route('GET', systemPath, exactly(systemPath), (_client, _path, _, response) => answerSystem(options, response));
  route('GET', '/v1/network', parseNetworkPath, (_client, peers, _, response) => answerPaths(options, peers, response));
  route('GET', '/v1/enforcement', parseEnforcementPath, (_client, keys, _, response) =>
    answerEnforcement(options, keys, response),
  );
  route('GET', volumesPath, exactly(volumesPath), (_client, _path, _, response) => answerVolumes(options, response));
  route('GET', `${volumesPath}/:name/:sha256`, parseArchivePath, (_client, ...args) => answerArchive(options, ...args));
  route('GET', '/v1/data', parseDataPath, (_client, query, _, response) =>
    query.containers
      ? answerFound(options, (foreign) => foreign?.containers(query) ?? [], response, 'takeover')
      : answerFound(options, (foreign) => foreign?.find(query) ?? [], response),
  );
  route('GET', '/v1/data/:stack', parseProjectPath, (_client, stack, _, response) =>
    answerFound(options, (foreign) => foreign?.hasProject(stack) ?? false, response),
  );
  route('GET', '/v1/data/:stack/traefik', parseTraefikPath, (_client, _stack, _, response) =>
    answerFound(options, (foreign) => foreign?.traefikNetworks() ?? [], response),
  );
  route('GET', externalNetworksPath, exactly(externalNetworksPath), (_client, _path, _, response) =>
    answerExternalNetworks(options, response),
  );
  route('DELETE', `${volumesPath}/:name`, volumeIn, (client, name, _, response) =>
    answerDeletion(options, client, name, response),
  );
  await app.ready();
  return app;
}
