// The protocol of an agent's API, for users' tools. Both sides import this; docs/guides/logs.md and
// docs/guides/usage.md describe it.
//   GET /v1/logs/{service}/{instance_id}?after&since&until&tail&grep&follow&stack&archived → 200, a LogItem as JSON on
//     each line
//   GET /v1/logs?name=A,B → 200, a GoneInstance as JSON on each line: those with one of these names (`goneNamesOf`)
// tunnel-protocol.ts defines GET /v1/tunnel, image-protocol.ts GET /v1/images, git-protocol.ts GET /v1/git, and
// build-protocol.ts GET /v1/builds.
//   GET /v1/usage → 200, a NodeLoad as JSON (src/plan/explain/usage/usage.ts)
//   GET /v1/usage/history?since&until&step&stack&service&route → 200, the lines of a NodeHistory
//     (src/plan/explain/usage/history.ts)
//   GET /v1/usage/{service}/calls → 200, one InstanceCalls as JSON per line (src/plan/explain/usage/error-rates.ts)
//   GET /v1/outdated/{service} → 200, {found}: the ids of its instances whose tag names another image by now
//   GET /v1/volumes → 200, a NodeVolume as JSON on each line (src/plan/volumes/report.ts)
//   DELETE /v1/volumes/{name} → 200, when the volume and its data are deleted
//   GET /v1/volumes/{name}/{sha256}?bytes=N → a websocket for the files of a new volume: the agent sends
//     ArchiveAnswers, the client a tar file
//   GET /v1/data?query=JSON → 200, {found: ForeignData[]} for a DataQuery (src/plan/volumes/outside-writers.ts)
//     With `containers` in the query, {found: ComposeContainer[]}
//   GET /v1/data/{stack} → 200, {found}: whether Docker Compose has data of a project with this name
//   GET /v1/external-networks → 200, {found: ExternalNetwork[]} (src/plan/stacks/external-networks.ts)
//   GET /v1/debug/{service}/{instance_id} → a websocket for a terminal; debug-protocol.ts defines it
//   GET /v1/system → 200, OsFacts as JSON (src/plan/explain/doctor/os.ts)
//   GET /v1/network?peers=A,B → 200, PathFacts as JSON on each line (src/plan/explain/doctor/pairs.ts); peers as in
//     AddressesRequest
//   GET /v1/enforcement?keys=A,B → 200, {found: Enforcer[]}: the parts of the node that lag behind these records
//     (src/plan/access/enforcement.ts)
// A controller answers the same requests with /v1/nodes/{node_id} instead of /v1, and passes them on, websockets too.
// An error is {code, message}: 401 for an unknown certificate, 403 if its role or the node's policy does not allow the
// request, 404 if the node has no output of the instance, or no such volume, 409 if a container uses the volume, 429
// over a limit, 503 if the store does not respond.
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { maxPeers } from '#plan/explain/doctor/pairs.ts';
import { type HistoryQuery, maxPoints, resolutions } from '#plan/explain/usage/history.ts';
import { type DataQuery, isDataQuery } from '#plan/volumes/outside-writers.ts';

/** One line of an app's output. */
export interface LogLine {
  /** RFC 3339. */
  time: string;
  text: string;
  /** Position after the line, for `after`. */
  at: string;
  /** The rest of the line is left out. */
  cut?: true;
}

/** `dropped`: lines are missing here. `live`: everything up to now was sent, and new lines follow. */
export type LogItem = LogLine | { dropped: true } | { live: true };

/** An instance that is gone, and whose output the node still has; or one of the node's own programs. */
export interface GoneInstance {
  service: string;
  instance_id: string;
  /** At its end. Another stack may have a service of the same name now. */
  stack?: string;
  /** No line is older. */
  started_at: string;
  ended_at: string;
}

/** Selects lines of an instance's output; a line must meet all conditions. */
export interface LogQuery {
  /** The `at` of the last known line. */
  after?: string;
  /** The reader knows that no line lies between `after` and this time, in ms since 1970. Only within an agent. */
  completeUntilMs?: number | undefined;
  /** Ms since 1970. */
  sinceMs?: number;
  /** The same; not with `follow`. */
  untilMs?: number;
  /** Only so many of the last lines. */
  tail?: number;
  /** Only lines with this text. */
  grep?: string;
  /** Of the archived output, only that of this stack. */
  stack?: string;
  /** Only archived output. */
  archived?: true;
  /** Also new lines, until the instance is removed. */
  follow: boolean;
}

/** Removes the characters that change a terminal from a text of the other side. */
export function plainText(text: string): string {
  return text.replaceAll(/\p{Cc}+/gu, ' ');
}

export const maxTail = 100_000;
export const maxGrepLength = 256;
/** In one request for removed instances. */
export const maxGoneNames = 100;
/** In its response. A job that runs each minute leaves 4,320 in three days. */
export const maxGone = 20_000;

export const usagePath = '/v1/usage';

export function historyPath({ sinceMs, stepMs, untilMs, ...series }: HistoryQuery): string {
  const search = new URLSearchParams({
    since: String(sinceMs),
    until: String(untilMs),
    step: String(stepMs),
    ...series,
  });
  return `${usagePath}/history?${search.toString()}`;
}

/** Parses a request for history; undefined for any other URL, and for an unknown step or too many of them. */
export function parseHistoryPath(text: string): HistoryQuery | undefined {
  const search = new URLSearchParams(/^\/v1\/usage\/history\?(.*)$/.exec(text)?.[1]);
  const numberOf = (name: string): number => Number(/^\d{1,14}$/.exec(search.get(name) ?? '')?.[0]);
  const query: HistoryQuery = { sinceMs: numberOf('since'), untilMs: numberOf('until'), stepMs: numberOf('step') };
  for (const name of ['stack', 'service', 'route'] as const) if (search.has(name)) query[name] = search.get(name) ?? '';
  const { sinceMs, stepMs, untilMs } = query;
  return resolutions.some((resolution) => resolution.stepMs === stepMs) && untilMs - sinceMs <= maxPoints * stepMs
    ? query
    : undefined;
}

export function callsPath(service: string): string {
  return `${usagePath}/${service}/calls`;
}

/** Returns the service in a request for its calls; undefined for any other URL. */
export function parseCallsPath(text: string): string | undefined {
  return /^\/v1\/usage\/([a-z0-9-]{1,63})\/calls$/.exec(text)?.[1];
}

export function outdatedPath(service: string): string {
  return `/v1/outdated/${service}`;
}

/** Returns the service in a request for its outdated instances; undefined for any other URL. */
export function parseOutdatedPath(text: string): string | undefined {
  return /^\/v1\/outdated\/([a-z0-9-]{1,63})$/.exec(text)?.[1];
}

export const externalNetworksPath = '/v1/external-networks';
export const systemPath = '/v1/system';

export function networkPath(peers: readonly string[]): string {
  return `/v1/network?peers=${peers.join()}`;
}

export function arePeers(peers: unknown): peers is string[] {
  const isPeer = (value: unknown): boolean =>
    typeof value === 'string' && /^[a-z0-9][a-z0-9.-]{0,62}(\/[a-z0-9-]{1,63}\/[a-z0-9-]{1,100})?$/.test(value);
  return Array.isArray(peers) && peers.length <= maxPeers && peers.every(isPeer);
}

/** Returns the peers in a request to try network paths; undefined for any other URL. */
export function parseNetworkPath(url: string): string[] | undefined {
  const peers = /^\/v1\/network\?peers=(.+)$/.exec(url)?.[1]?.split(',');
  return arePeers(peers) ? peers : undefined;
}

/** In one request. */
export const maxEnforcedKeys = 40;

export function enforcementPath(keys: readonly string[]): string {
  return `/v1/enforcement?keys=${keys.map(encodeURIComponent).join()}`;
}

/** Returns the keys; undefined for any other URL. */
export function parseEnforcementPath(url: string): string[] | undefined {
  const keys = /^\/v1\/enforcement\?keys=(.+)$/.exec(url)?.[1]?.split(',');
  return keys && keys.length <= maxEnforcedKeys ? unlessThrown(() => keys.map(decodeURIComponent)) : undefined;
}

export function dataPath(query: DataQuery): string {
  return `/v1/data?query=${encodeURIComponent(JSON.stringify(query))}`;
}

/** Returns the query; undefined for any other URL. */
export function parseDataPath(url: string): DataQuery | undefined {
  const query = unlessThrown((): unknown =>
    JSON.parse(decodeURIComponent(/^\/v1\/data\?query=(.+)$/.exec(url)?.[1] ?? 'null')),
  );
  return isDataQuery(query) ? query : undefined;
}

export function projectPath(stack: string): string {
  return `/v1/data/${stack}`;
}

/** Returns the stack; undefined for any other URL. */
export function parseProjectPath(url: string): string | undefined {
  return /^\/v1\/data\/([a-z0-9-]{1,40})$/.exec(url)?.[1];
}

export function traefikPath(stack: string): string {
  return `${projectPath(stack)}/traefik`;
}

/** Returns the stack that asks; undefined for any other URL. */
export function parseTraefikPath(url: string): string | undefined {
  return parseProjectPath(/^(.*)\/traefik$/.exec(url)?.[1] ?? '');
}

export const volumesPath = '/v1/volumes';

/** How long a client or a controller waits for a deletion: an engine needs long to delete millions of files. */
export const deletionMs = 3_600_000;

/** Returns the path for DELETE. `name`: of a volume, or the path of a directory. */
export function volumePath(name: string): string {
  return `${volumesPath}/${encodeURIComponent(name)}`;
}

/** Parses a request for one volume, or without `name` for all; undefined for any other URL. */
export function parseVolumesPath(url: string): { name?: string } | undefined {
  const [found, name] = /^\/v1\/volumes(?:\/([a-zA-Z0-9][a-zA-Z0-9_.-]{0,254}|%2F[^/?]{1,3072}))?$/.exec(url) ?? [];
  return unlessThrown(() =>
    found === undefined ? undefined : { ...(name !== undefined && { name: decodeURIComponent(name) }) },
  );
}

/** A tar file with the files of a volume, all below `archiveRoot`. */
export interface VolumeArchive {
  volume: string;
  sha256: string;
  bytes: number;
  /** Absent: only for a new volume. */
  version?: (typeof archiveVersions)[number];
}

/**
 * For a volume that may exist. `previous`: the files that it has got. `changed`: those that it gets next. `missed`: the
 * same, but they fill no new volume. `applied`: no files are sent, and the agent reports the outcome of that update.
 */
const archiveVersions = ['previous', 'changed', 'missed', 'applied'] as const;

export const archiveRoot = 'data';

/** The name of the file in a volume with `file: true`. */
export const singleFile = 'file';
export const maxArchiveBytes = 2 ** 30;

/**
 * `send`: the agent waits for the archive. `done`: it has the archive, or does not need it. `conflicts`: the first
 * paths that the archive changes, and that the app has changed too.
 */
export type ArchiveAnswer =
  { state: 'send' } | { state: 'done'; conflicts?: string[] } | { state: 'failed'; message: string };

/** In one answer. */
export const maxConflicts = 10;

export function archivePath({ bytes, sha256, version, volume }: VolumeArchive): string {
  return `${volumePath(volume)}/${sha256}?bytes=${bytes}${version ? `&version=${version}` : ''}`;
}

/** Parses a request to send an archive; undefined for any other URL, or if the archive is too large. */
export function parseArchivePath(url: string): VolumeArchive | undefined {
  const [, path = '', sha256 = '', bytes, versionText] =
    /^(.*)\/([0-9a-f]{64})\?bytes=(\d{1,10})(?:&version=(previous|changed|missed|applied))?$/.exec(url) ?? [];
  const version = archiveVersions.find((known) => known === versionText);
  const volume = parseVolumesPath(path)?.name;
  return volume !== undefined && Number(bytes) <= maxArchiveBytes
    ? { volume, sha256, bytes: Number(bytes), ...(version && { version }) }
    : undefined;
}

/** Returns the path and query for the output of one instance. Only the query is escaped. */
export function logsPath(service: string, instanceId: string, asked: LogQuery): string {
  const { after, archived, follow, grep, sinceMs, stack, tail, untilMs } = asked;
  const query = new URLSearchParams({
    ...(after !== undefined && { after }),
    ...(sinceMs !== undefined && { since: String(sinceMs) }),
    ...(untilMs !== undefined && { until: String(untilMs) }),
    ...(tail !== undefined && { tail: String(tail) }),
    ...(grep !== undefined && { grep }),
    ...(stack !== undefined && { stack }),
    ...(archived && { archived: 'true' }),
    ...(follow && { follow: 'true' }),
  });
  return `/v1/logs/${service}/${instanceId}?${query.toString()}`;
}

/** In place of a service: the node's own programs `agent`, `caddy`, and sidecars. No service has this name. */
export const ownPrograms = '-';

/** Returns the names by which a request finds a removed instance. */
export function goneNamesOf({
  instance_id: id,
  service,
  stack,
}: Pick<GoneInstance, 'instance_id' | 'service' | 'stack'>): string[] {
  return [id, service, ...(stack === undefined ? [] : [`stack/${stack}`])];
}

/**
 * Returns the path that lists removed instances. `name`: one of `goneNamesOf`, or several with commas; it is not
 * escaped.
 */
export function gonePath(name: string): string {
  return `/v1/logs?name=${name}`;
}

/** Returns the name in a request for instances that are gone; undefined if it is none. */
export function parseGonePath(text: string): string | undefined {
  return /^\/v1\/logs\?name=((?:stack\/)?[a-z0-9-]{1,63}(?:,(?:stack\/)?[a-z0-9-]{1,63})*)$/.exec(text)?.[1];
}

/** Returns the path of the same request at a controller, which passes it on to the agent. */
export function relayPath(nodeId: string, path: string): string {
  return path.replace('/v1/', `/v1/nodes/${nodeId}/`);
}

/** Returns the node, and the path to request from its agent; undefined if controllers do not relay this path. */
export function parseRelayPath(url: string): { nodeId: string; path: string } | undefined {
  const [, nodeId, rest] =
    /^\/v1\/nodes\/([a-z0-9.-]{1,63})\/((?:logs|debug|tunnel|usage|volumes|data|images|git|builds|system|network|enforcement|external-networks)(?:[/?][\x21-\x7e]*)?)$/.exec(
      url,
    ) ?? [];
  return nodeId === undefined ? undefined : { nodeId, path: `/v1/${rest}` };
}

const pathPattern = /^\/v1\/logs\/([a-z0-9-]{1,63})\/([a-z0-9-]{1,100})$/;

/** Parses a request for logs; undefined for any other URL. `problem`: the name of an invalid parameter. */
export function parseLogsPath(
  text: string,
): { service: string; instanceId: string; query: LogQuery; problem: string | undefined } | undefined {
  const [path = '', search] = text.split('?', 2);
  const [, service, instanceId] = pathPattern.exec(path) ?? [];
  if (service === undefined || instanceId === undefined) return undefined;
  const params = new URLSearchParams(search);
  const [after, since, until, tail, grep, stack] = ['after', 'since', 'until', 'tail', 'grep', 'stack'].map(
    (name) => params.get(name) ?? undefined,
  );
  const query: LogQuery = {
    follow: params.get('follow') === 'true',
    ...(after !== undefined && { after }),
    ...(since !== undefined && { sinceMs: Number(since) }),
    ...(until !== undefined && { untilMs: Number(until) }),
    ...(tail !== undefined && { tail: Number(tail) }),
    ...(grep !== undefined && { grep }),
    ...(stack !== undefined && { stack }),
    ...(params.get('archived') === 'true' && { archived: true }),
  };
  return { service, instanceId, query, problem: invalidParameterOf(query) };
}

/** Returns the name of the first invalid parameter of a query; undefined if there is none. */
export function invalidParameterOf({
  after,
  follow,
  grep = '',
  sinceMs = 0,
  stack,
  tail = 0,
  untilMs,
}: LogQuery): string | undefined {
  if (stack !== undefined && !/^[a-z0-9-]{1,63}$/.test(stack)) return 'stack';
  if (after !== undefined && !/^[0-9.-]{1,64}$/.test(after)) return 'after';
  if (!Number.isSafeInteger(sinceMs) || sinceMs < 0) return 'since';
  if (untilMs !== undefined && (!Number.isSafeInteger(untilMs) || untilMs < sinceMs || follow)) return 'until';
  if (grep.length > maxGrepLength) return 'grep';
  return Number.isSafeInteger(tail) && tail >= 0 && tail <= maxTail ? undefined : 'tail';
}
