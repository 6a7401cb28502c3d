// The agent's API for people's tools; src/api/agent-protocol.ts defines it.
// Guarantees: answers only clients whose certificate the store lists, and ends their open requests within seconds if that changes. Each
// client has its own budget, and one that reads slowly or not at all delays no other. No request ends the agent.
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { DebugSessions } from '#agent/debug/sessions.ts';
import type { Clock, Log, Store } from '#platform/ports.ts';
import { systemRandom } from '#platform/random.ts';
import { type HttpsListener, openHttpsListener } from '#platform/net/https-listener.ts';
import { repeat } from '#platform/time/periodic.ts';
import type { ClientCertificate } from '#model/generated.ts';
import { ownPrograms, parseArchivePath, parseGonePath, parseLogsPath, parseVolumesPath, usagePath } from '#api/agent-protocol.ts';
import { parseDebugPath } from '#api/debug-protocol.ts';
import { parseImagePath } from '#api/image-protocol.ts';
import type { Credentials } from '#api/signer-client.ts';
import { parseTunnelPath } from '#api/tunnel-protocol.ts';
import { ClientGate, refuse } from '#api/clients/gate.ts';
import { functionRefusal } from '#plan/access/api-access.ts';
import { answerImages, type ImageSource } from './images.ts';
import { answerArchive, type ArchiveSink } from './archives.ts';
import { type LogSource, sendLogs } from './logs.ts';
import { Tunnels } from './tunnels.ts';
import { answerUsage, type UsageSource } from './usage.ts';
import { answerVolumes, type VolumeSource } from './volumes.ts';
import type { PassResult } from '#agent/part.ts';

export interface AgentApiOptions extends ArchiveSink, ImageSource, UsageSource, VolumeSource {
  store: Store;
  clock: Clock;
  log: Log;
  clusterId: string;
  listen: string;
  /** The node's certificate. Throws if it has none. */
  credentials: () => Promise<Credentials>;
  logs: LogSource;
  debug: DebugSessions;
}

export interface AgentApi {
  port: number;
  /** A part of the agent. It has no `close`, as tunnels end with the API. */
  tunnels: { follow(pass: Pick<PassResult, 'work'>): void };
  close(): Promise<void>;
}

const timeoutMs = 10_000;
const most = 256;
const renewEveryMs = 60_000;
const known = [
  'logs/SERVICE/INSTANCE_ID',
  'logs?name=NAME',
  'tunnel/SERVICE/INSTANCE_ID',
  'debug/SERVICE/INSTANCE_ID',
  'usage',
  'volumes',
  'images/ID',
];

/** If the port is in use, the kernel chooses another one: clients find it in the node's record. */
export async function openAgentApi(options: AgentApiOptions): Promise<AgentApi> {
  const { clock, listen, log } = options;
  const gate = new ClientGate(options);
  const tunnels = new Tunnels({ ...options, random: systemRandom });
  let certPem = '';
  const contextOf = async () => {
    const own = await options.credentials();
    certPem = own.certPem;
    return { cert: own.certPem, key: own.keyPem };
  };
  const settings = {
    context: await contextOf().catch(() => ({})),
    timeoutMs,
    most,
    onRequest: (request: IncomingMessage, response: ServerResponse) =>
      gate.admit(request, response, (client) => {
        listener.know(request.socket, client.fingerprint_sha256);
        const { method, url = '' } = request;
        if (method === 'GET' && url === usagePath) return answerUsage(options, client, response);
        const archive = parseArchivePath(url);
        if (archive) return answerArchive(options, client, archive, request, response);
        const volumes = parseVolumesPath(url);
        if (volumes) return answerVolumes(options, client, volumes.name, request, response);
        const image = method === 'GET' ? parseImagePath(url) : undefined;
        if (image) return answerImages(options, client, image, request, response);
        const tunnel = parseTunnelPath(url);
        if (tunnel) return tunnels.answer(tunnel, client, request, response);
        const beside = parseDebugPath(url);
        return beside ? options.debug.answer(client, beside, request, response) : answerLogs(options, client, request, response);
      }),
    onDropped: (remote: string, reason: string) => gate.dropped(remote, reason),
    next: 'Free the port, or set another address in [agent_api] listen',
  };
  const listener: HttpsListener = await openHttpsListener({ ...settings, listen }).catch((error: unknown) => {
    log.warn({ err: error }, 'the port of the API is in use; the agent uses a free one');
    return openHttpsListener({ ...settings, listen: listen.replace(/\d+$/, '0') }).catch((thrown: unknown) => {
      gate.close();
      throw thrown;
    });
  });
  const renewal = repeat(clock, renewEveryMs, 'api_certificate', async () => {
    const before = certPem;
    const context = await contextOf().catch(() => undefined);
    if (context && certPem !== before) listener.renew(context);
  });
  const { host: address, port } = listener.address;
  log.info({ address, port }, 'serving the API');
  return {
    port,
    tunnels: { follow: ({ work }) => tunnels.follow(work) },
    close: async () => {
      renewal.cancel();
      gate.close();
      tunnels.close();
      // Readers repeat a request whose response ends early.
      await listener.close(0);
    },
  };
}

async function answerLogs(
  { logs, policy }: AgentApiOptions,
  client: ClientCertificate,
  { method, url = '' }: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const [asked, name] = method === 'GET' ? [parseLogsPath(url), parseGonePath(url)] : [];
  if (!asked && name === undefined)
    return refuse(response, 404, 'not_found', `known: ${known.map((path) => `GET /v1/${path}`).join(', ')}`);
  if (asked?.problem !== undefined) return refuse(response, 400, 'invalid_argument', `${asked.problem} is invalid`);
  const refusal = functionRefusal([asked?.service, name].includes(ownPrograms) ? 'program_logs' : 'logs', client, policy());
  if (refusal !== undefined) return refuse(response, 403, 'policy_refused', refusal);
  if (name !== undefined) {
    const text = (await logs.gone(name)).map((one) => `${JSON.stringify(one)}\n`).join('');
    response.writeHead(200, { 'content-type': 'application/x-ndjson', connection: 'close' }).end(text);
  } else if (asked && !(await sendLogs(response, logs, asked)))
    refuse(response, 404, 'not_found', 'this node has no output of the instance');
}
