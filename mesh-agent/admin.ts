// The admin API over a unix socket, for the node agent and for users with curl.
// Guarantees: only the owner can use the socket (0600); replaces the socket of a dead process, never that of a live
// one.
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { containEach } from '#platform/exceptions.ts';
import type { Launch } from '#platform/ports.ts';
import type {
  CallView,
  ConnectionView,
  EndpointsView,
  PoliciesView,
  RecordText,
  PlainCall,
  UnreachedTarget,
} from '#model/network/sidecar-view.ts';
import type { Refusal } from '#plan/network/policies/refusal-counts.ts';
import { type CallCount, sumOfCalls } from '#plan/explain/usage/error-rates.ts';
import type { CountedRequests } from '#plan/explain/usage/requests.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { closeServer } from '#platform/net/health-server.ts';
import { listenAtPath } from './io/listen.ts';

/** A service that the mesh agent serves. */
export interface ServedService {
  service: string;
  config_digest: string;
  /** Instances that can be called. */
  instances: string[];
  fingerprint_sha256: string;
  /** Fingerprints of the trusted roots. */
  trusts: string[];
  problems: string[];
  /** Listen addresses that another process uses. */
  taken: string[];
  /** TCP and UDP routes that do not listen, such as `5432/tcp`: why not. Absent if there are none. */
  closed_streams?: Record<string, string> | undefined;
  /** The instances that are in a subset. Absent if there are none. */
  subsets?: [instance: string, subset: string][] | undefined;
  /** Where its calls get no connection. Absent if there is no such place. */
  unreached?: UnreachedTarget[] | undefined;
  /** The instances on other nodes that it has called in plaintext. Absent if there are none. */
  plain_calls?: PlainCall[] | undefined;
}

/** The connections and the recent calls of a service or an instance. */
export interface InboundCount extends CallCount {
  /** Open connections. */
  inbound: number;
  /** Whether new connections are accepted. */
  accepting: boolean;
}

/** Returns the sum over several processes that serve the same instances. */
export function countedTogether(all: readonly (InboundCount | undefined)[]): InboundCount | undefined {
  const found = all.filter((count) => count !== undefined);
  if (found.length === 0) return undefined;
  const inbound = found.reduce((sum, count) => sum + count.inbound, 0);
  return { inbound, accepting: found.some(({ accepting }) => accepting), ...sumOfCalls(found) };
}

type Later<T> = T | Promise<T>;

export interface AdminAnswers {
  services(): Later<ServedService[]>;
  /** Counts the inbound connections; undefined if the service or instance does not exist. */
  connections(service: string, instance: string | undefined): Later<InboundCount | undefined>;
  live(service: string): Later<ConnectionView[]>;
  endpoints(service: string): Later<EndpointsView>;
  policies(service: string): Later<PoliciesView>;
  /** Handshakes refused since the last call, grouped and counted. */
  takeRefusals(): Later<Refusal[]>;
  /** Requests to services and routes since the last call. */
  takeRequests(): Later<CountedRequests[]>;
  /** Returns the services that called those of this node within a day. */
  seenCalls(): Later<CallView[]>;
  /** Returns policies, revocations, addresses or the cluster's record, as each process enforces them. */
  recordTexts(keys: readonly string[]): Later<RecordText[]>;
  reload(): Promise<ServedService[]>;
}

interface Replaceable extends AdminAnswers {
  /** Starts the process that replaces this one; resolves when that serves. */
  handOver(next: Launch): Promise<{ pid: number }>;
}

/** Serves on a path. Throws PhotonError `port_taken` if another process serves there. */
export async function serveAdmin(path: string, answers: Replaceable): Promise<{ close(): Promise<void> }> {
  const onRequest = (req: IncomingMessage, res: ServerResponse): Promise<void> =>
    answer(req, answers).then(
      ({ status, body }) => send(res, status, body),
      (thrown: unknown) => send(res, 500, { code: 'internal', message: asPhotonError(thrown).message }),
    );
  const limits = { headersTimeout: 5000, requestTimeout: 30_000, keepAliveTimeout: 5000 };
  const server = createServer(limits, containEach('admin_request', onRequest));
  await listenAtPath(server, path, { mode: 0o600, where: path, expected: 'a path in an existing, writable directory' });
  return { close: () => closeServer(server) };
}

type Route = (
  answers: Replaceable,
  service: string,
  instance: string | undefined,
  req: IncomingMessage,
) => Later<object | undefined>;

const urlOf = (req: IncomingMessage): URL => new URL(req.url ?? '/', 'http://admin');

const routes = new Map<string, Route>([
  ['GET /services', (answers) => answers.services()],
  ['GET /connections', (answers, service, instance) => answers.connections(service, instance)],
  ['GET /live', (answers, service) => answers.live(service)],
  ['GET /endpoints', (answers, service) => answers.endpoints(service)],
  ['GET /policies', (answers, service) => answers.policies(service)],
  ['GET /calls', (answers) => answers.seenCalls()],
  ['GET /records', (answers, _service, _instance, req) => answers.recordTexts(urlOf(req).searchParams.getAll('key'))],
  ['POST /refusals', (answers) => answers.takeRefusals()],
  ['POST /requests', (answers) => answers.takeRequests()],
  ['POST /reload', (answers) => answers.reload()],
  [
    'POST /successor',
    async (answers, _service, _instance, req) =>
      answers.handOver(JSON.parse((await req.setEncoding('utf8').toArray()).join('')) as Launch),
  ],
]);

async function answer(req: IncomingMessage, answers: Replaceable): Promise<{ status: number; body: object }> {
  const { pathname, searchParams } = urlOf(req);
  const route = routes.get(`${req.method} ${pathname}`);
  if (!route)
    return { status: 404, body: { code: 'not_found', message: `known routes: ${[...routes.keys()].join(', ')}` } };
  const body = await route(answers, searchParams.get('service') ?? '', searchParams.get('instance') ?? undefined, req);
  return body
    ? { status: 200, body }
    : { status: 404, body: { code: 'not_found', message: 'unknown service or instance' } };
}

function send(res: ServerResponse, status: number, body: object): void {
  const text = `${JSON.stringify(body)}\n`;
  res.writeHead(status, { 'content-type': 'application/json', 'content-length': Buffer.byteLength(text) }).end(text);
}
