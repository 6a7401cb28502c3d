// Converts errors of the Docker engine to PhotonErrors that include the engine's message. That of a pull is only
// classed.
import { STATUS_CODES } from 'node:http';
import { commandLine } from '#model/core/advice.ts';
import { type ErrorFacts, PhotonError, type ErrorCode } from '#model/core/errors.ts';
import { nextStep } from '#model/explain/advice.ts';

/** What iptables says about a rule that is in a missing chain, or jumps to one. */
export const chainMissing =
  /No chain\/target\/match by that name|Chain '[\w-]+' does not exist|Couldn't load target `DOCKER/;

export interface EngineRequest {
  method: string;
  /** With the version and the query. */
  path: string;
}

/** Returns the family of a request: `CONTAINERS` for `/v1.41/containers/json`. */
export function familyOf({ path }: Pick<EngineRequest, 'path'>): string {
  const [, family = '', exec] = /^(?:\/v[\d.]+)?\/_?(\w+)(?:\/[^/]+\/(exec)\b)?/.exec(path) ?? [];
  return (exec ?? family).toUpperCase();
}

interface EngineFailure {
  statusCode?: number;
  code?: string;
  message?: string;
  json?: unknown;
  request?: EngineRequest;
}

export function statusOf(thrown: unknown): number | undefined {
  return (thrown as EngineFailure | undefined)?.statusCode;
}

/** Returns the engine's message, without the client's prefix. */
export function messageOf(thrown: unknown): string {
  const failure = thrown as EngineFailure;
  const json = failure.json as { message?: unknown } | undefined;
  if (json && typeof json === 'object' && typeof json.message === 'string') return json.message.trim();
  return (failure.message ?? String(thrown)).replace(/^\(HTTP code \d+\) [^-]* - /, '').trim();
}

/** Hides the password in an engine's message about a failed mount. It is the last option, and the cause follows it. */
export function withoutPassword(message: string): string {
  const passwordAt = message.indexOf('password=');
  if (passwordAt < 0) return message;
  const causeAt = message.lastIndexOf(': ');
  return `${message.slice(0, passwordAt)}password=***${causeAt > passwordAt ? message.slice(causeAt) : ''}`;
}

/** Checks whether the engine has refused the API version of a request. */
export function isVersionRefused(thrown: unknown): boolean {
  return statusOf(thrown) === 400 && /client version \S+ is too (old|new)/.test(messageOf(thrown));
}

/**
 * Another container of the network has the fixed address. The message about a port in use begins with a lower-case
 * letter.
 */
const addressTaken = /(^|: )Address already in use$/;

export function isAddressTaken(thrown: unknown): boolean {
  return addressTaken.test(messageOf(thrown));
}

/** Checks whether the engine does not see a file of this machine, as when it runs in a container or a snap. */
export function isSourceMissing(thrown: unknown, path: string): boolean {
  return messageOf(thrown).endsWith(`bind source path does not exist: ${path}`);
}

/**
 * Returns the id of the container if Podman has failed because the files that describe its layer are empty or missing.
 */
export function containerWithoutLayer(thrown: unknown): string | undefined {
  return /getting graph driver info "([0-9a-f]{64})": .{0,1000}(?:invalid argument|no such file or directory)$/.exec(
    messageOf(thrown),
  )?.[1];
}

/**
 * Pattern of the engine's message → error code; the first match counts. The third value replaces the code's default
 * advice.
 */
const meanings: readonly [RegExp, ErrorCode, string?][] = [
  [addressTaken, 'unit_broken'],
  [/port is already allocated|address already in use/i, 'port_taken'],
  [/network \S+ not found|no such (network|volume)|marked for removal/i, 'unit_broken'],
  [/no space left on device|disk quota exceeded/i, 'disk_full'],
  [
    /no such image|manifest (for .{0,1000})?(unknown|not found)|pull access denied|repository .{0,1000} not found/i,
    'image_missing',
  ],
  [/unable to find (user|group)/i, 'process_failed', 'Set user to a name that the image has, or to a number'],
  [
    /OCI runtime|executable file not found|exec format error|permission denied: unknown/i,
    'process_failed',
    'Check command, user and image',
  ],
  [
    /no available IPv4 addresses/i,
    'engine_failed',
    "The service's subnet on this node is full. Set a lower placement.max_per_node, or a lower docker.network_prefix in the agent's configuration, which applies to new networks",
  ],
  [chainMissing, 'engine_failed', "Restart dockerd: another program removed Docker's rules from the firewall"],
  [/error gathering device information/i, 'process_failed', 'Check the devices of the service: this node lacks one'],
  [
    /could not select device driver/i,
    'process_failed',
    'Install the NVIDIA Container Toolkit on this node, or choose another node with placement',
  ],
  [/bind source path does not exist|invalid mount|invalid volume/i, 'process_failed', 'Check the volumes'],
];

const unreachable = new Set([
  'ECONNREFUSED',
  'ENOENT',
  'EACCES',
  'ECONNRESET',
  'EPIPE',
  'ETIMEDOUT',
  'EHOSTUNREACH',
  'ENOTFOUND',
  'EAI_AGAIN',
]);

/**
 * Finds the address that the engine could not bind in its message: `Bind for ADDRESS:PORT failed`,
 * `listen tcp4 ADDRESS:PORT: bind`.
 */
function boundAt(words: string): ErrorFacts {
  const [, address, port] =
    /(?:bind for|listen (?:tcp|udp)[46]?|bind host port(?: for)?) (\S+?):(\d{1,5})(?=[\s:/])/i.exec(words) ?? [];
  return address === undefined ? {} : { address: `${address}:${port}`, port: Number(port) };
}

const reachRegistry = 'Check that the node reaches the registry; the agent retries the pull';
const askRegistry = "Run docker pull on the node, and read the registry's log; the agent retries the pull";

/**
 * Pattern of the engine's message → what users read, and their next step; the first match counts. `HOST` is the
 * registry.
 */
const pullProblems: readonly [pattern: RegExp, problem: string, next: string][] = [
  [/no space left|disk quota/i, 'no space left on device', nextStep('disk_full').text],
  [
    /no such host|server misbehaving|lookup \S+( on \S+)?: /i,
    'the name of the registry was not found',
    'Check the name of the image, and that the node reaches the registry; the agent retries the pull',
  ],
  [
    /connection refused/i,
    'connection refused: the registry is down, or it leads to another local address',
    reachRegistry,
  ],
  [/no route to host|network is unreachable/i, 'the network of the registry is unreachable', reachRegistry],
  [/timeout|deadline exceeded/i, 'the connection to the registry timed out', reachRegistry],
  [
    /HTTP response to HTTPS client/i,
    'the registry responds without TLS',
    'Give the registry a certificate, or add it to insecure-registries in /etc/docker/daemon.json and reload Docker',
  ],
  [
    /x509: .{0,200}unknown authority/i,
    'the TLS certificate of the registry is signed by an unknown authority',
    'Save the certificate of its CA as /etc/docker/certs.d/HOST/ca.crt on the machines of nodes and controllers; the agent retries the pull',
  ],
  [
    /x509: /i,
    'the TLS certificate of the registry has expired, or is invalid for its name',
    'Give the registry a valid certificate for HOST, and check the clock of the node; the agent retries the pull',
  ],
  [/tls: /i, 'the TLS handshake with the registry failed', askRegistry],
  [
    /toomanyrequests|too many requests/i,
    'the registry limits the rate of pulls',
    `Wait, the agent retries the pull; or raise the limit with a login: ${commandLine('loginRegistry', { registry: 'HOST', username: 'USER' })}`,
  ],
  [
    /pull access denied/i,
    'access denied: the repository does not exist, or requires a login',
    nextStep('image_missing').text,
  ],
  [
    /unauthori[sz]ed|no basic auth credentials|authentication required|denied|forbidden/i,
    'the registry denied access',
    `Check the name of the image, or add a login: ${commandLine('loginRegistry', { registry: 'HOST', username: 'USER' })}`,
  ],
  [
    /no matching manifest|no match for platform|cannot be used on this platform/i,
    'the image is not built for this platform',
    'Build it for the architecture of the node, or choose other nodes: platform in a compose file, placement in a record',
  ],
  [/manifest unknown|not found|no such image/i, 'the registry has no such image', nextStep('image_missing').text],
  [/invalid reference format/i, 'the name of the image is invalid', 'Correct the name of the image'],
  [/verification failed|unexpected commit digest/i, 'the content does not match its digest', askRegistry],
  [/failed to (register|extract) layer/i, 'Docker could not unpack a layer', nextStep('engine_failed').text],
  [/\bEOF\b|connection reset|ended early/i, 'the pull ended early', reachRegistry],
  // Docker 26 omits the status of an answer that is not JSON.
  [/(^|: )unknown: /, 'the registry refused', askRegistry],
];

/**
 * Returns why a pull failed, without any text of the engine's message: that can quote any server to which a registry
 * leads.
 */
export function pullProblem(words: string): string {
  const [, status] = /\b(?:HTTP|status(?: code| from \w+ request to \S+)?:?) ([45]\d\d)\b/i.exec(words) ?? [];
  const known = pullProblems.find(([pattern]) => pattern.test(words))?.[1];
  if (status !== undefined) return `${known ?? 'the registry refused'} (status ${status})`;
  return known ?? 'Docker failed; docker pull on the node shows why';
}

/** Returns the operator's next step after a failed pull, from the engine's message. */
export function pullAdvice(words: string, registry: string): string {
  return (pullProblems.find(([pattern]) => pattern.test(words))?.[2] ?? askRegistry).replace('HOST', () => registry);
}

/** Returns the program that the image lacks, from the message of the container runtime. */
function missingCommand(words: string): ErrorFacts {
  const [, command] = /exec: "([^"]+)": (?:executable file not found|stat [^:]+: no such file)/.exec(words) ?? [];
  return command === undefined ? {} : { command };
}

const refusals = new Set([403, 405]);
const interruptions = new Set([502, 503, 504]);

/** Checks whether a proxy of the Docker socket wrote the answer: the engine always sends a message. */
function isOfProxy({ statusCode = 0 }: EngineFailure, engineMessage: string): boolean {
  return (
    engineMessage === '' ||
    engineMessage.startsWith('<') ||
    engineMessage.toLowerCase() === STATUS_CODES[statusCode]?.toLowerCase()
  );
}

/** Returns the error if a proxy of the Docker socket has refused the request. */
export function socketProxyError(thrown: unknown, doing: string): PhotonError | undefined {
  const failure = thrown as EngineFailure;
  const { request, statusCode = 0 } = failure;
  if (!request || !refusals.has(statusCode) || !isOfProxy(failure, messageOf(thrown))) return undefined;
  const { method, path } = request;
  const [place] = path.replace(/^\/v[\d.]+/, '').split('?');
  return new PhotonError(
    'engine_unreachable',
    `could not ${doing}: the proxy of the Docker socket refuses ${method} ${place}`,
    {
      cause: thrown,
      next: `Allow ${familyOf(request)} with ${method} in the configuration of this proxy`,
    },
  );
}

/**
 * Converts an error of the Docker client to a PhotonError; `doing` completes "could not …". `known`: facts that its
 * message lacks.
 */
export function engineError(thrown: unknown, doing: string, known: ErrorFacts = {}): PhotonError {
  if (thrown instanceof PhotonError) return thrown;
  const engineMessage = messageOf(thrown);
  const failure = thrown as EngineFailure;
  if (failure.statusCode === undefined) {
    const isUnreachable = failure.code !== undefined && unreachable.has(failure.code);
    return new PhotonError(
      isUnreachable ? 'engine_unreachable' : 'engine_failed',
      `could not ${doing}: ${engineMessage}`,
      {
        cause: thrown,
        ...(isUnreachable ? { next: nextStep('engine_unreachable') } : {}),
      },
    );
  }
  const refusal = socketProxyError(thrown, doing);
  if (refusal) return refusal;
  if (interruptions.has(failure.statusCode) && isOfProxy(failure, engineMessage))
    return new PhotonError(
      'engine_unreachable',
      `could not ${doing}: the proxy of the Docker socket does not reach the engine`,
      {
        cause: thrown,
        next: nextStep('engine_unreachable'),
      },
    );
  // Without its cause, which has the password too.
  if (/(failed to|error while) mount(ing)? (local )?volume|mounting volume /.test(engineMessage))
    return new PhotonError('process_failed', `could not ${doing}: ${withoutPassword(engineMessage)}`, {
      next: 'Check the options of the volume, and that its server or disk is available to this node; the agent retries',
    });
  for (const [pattern, code, advice] of meanings) {
    if (!pattern.test(engineMessage)) continue;
    const facts = {
      ...known,
      ...(code === 'port_taken' && boundAt(engineMessage)),
      ...(code === 'process_failed' && missingCommand(engineMessage)),
    };
    // Each layer of the runtime adds a prefix.
    const problem = engineMessage.replace(/^.*unable to start container process: (.*?)(: unknown)?$/s, '$1');
    return new PhotonError(code, `could not ${doing}: ${problem}`, {
      cause: thrown,
      next: advice ?? nextStep(code, {}, facts),
      facts,
    });
  }
  return new PhotonError('engine_failed', `could not ${doing}: ${engineMessage}`, { cause: thrown });
}

/** Returns a handler for `catch` that throws the `engineError`. */
export function failedTo(doing: string): (thrown: unknown) => never {
  return (thrown) => {
    throw engineError(thrown, doing);
  };
}
