// How operations read git repositories through the agent of a builder. Both sides import this.
//   GET /v1/git/{stack}, or GET /v1/git for a catalog → a websocket. The client sends one GitRequest as JSON, which has
//     credentials.
//     The agent sends its answer in binary messages, and then a GitEnd as text. An archive is a tar file, and every
//     other answer is JSON.
import { on } from 'node:events';
import type { WebSocket } from 'ws';
import { type ErrorCode, PhotonError } from '#model/core/errors.ts';
import { isObject, parseJsonObject } from '#model/core/json.ts';
import { maxLogos } from '#model/stacks/catalogs.ts';
import { type CommitStatus, type GitRemote, isCommitId, isHostKey, isRef } from '#model/stacks/git.ts';
import { plainText } from './agent-protocol.ts';

/** Paths are absolute, and begin with `repositoryRoot`. Each comment names the answer. */
export type GitQuestion =
  /** `{host_key}` */
  | { type: 'host_key' }
  /** `{ref, commit}` */
  | { type: 'resolve'; ref?: string | undefined }
  /** `{author, subject}` */
  | { type: 'describe'; commit: string }
  /** A `RepositoryFile` for each path that exists. */
  | { type: 'files'; commit: string; paths: readonly string[] }
  /** The text of each file that matches, by its relative path. */
  | { type: 'texts'; commit: string; patterns: readonly string[] }
  /** A data URL for each of these relative paths that is a logo; see `logoUrlOf`. */
  | { type: 'logos'; commit: string; paths: readonly string[] }
  /** As `LocalDirectories.read`. */
  | { type: 'archive'; commit: string; path: string }
  /** `{}`, when the git server has accepted this status of the commit. */
  | { type: 'status'; commit: string; status: CommitStatus }
  /** `{pull_requests}`: each open one, except those of forks. */
  | { type: 'pull_requests' }
  /** The paths that each readable image declares as volumes. */
  | { type: 'volumes'; images: readonly string[] };

export type GitRequest = GitQuestion & { remote: GitRemote };

export type GitEnd =
  { state: 'done' } | { state: 'failed'; code: ErrorCode; message: string; next?: string | undefined };

/** Of the contents in one answer of JSON together, in bytes. */
export const maxContent = 8 * 2 ** 20;
const maxRequestBytes = 500_000;

export function gitPath(stack: string | undefined): string {
  return stack === undefined ? '/v1/git' : `/v1/git/${stack}`;
}

/** Parses a request about a repository; undefined for any other URL. */
export function parseGitPath(url: string): { stack: string | undefined } | undefined {
  const [found, stack] = /^\/v1\/git(?:\/([a-z0-9-]{1,40}))?$/.exec(url) ?? [];
  return found === undefined ? undefined : { stack };
}

const isText = (value: unknown): value is string => typeof value === 'string';
const isTexts = (value: unknown, maxLength: number): boolean =>
  Array.isArray(value) && value.length <= maxLength && value.every(isText);

export function isGitRemote(value: unknown): value is GitRemote {
  const { base_ref: baseRef, host_key: hostKey, private_key: key = '', token = '', url } = isObject(value) ? value : {};
  const isSecret = (value: unknown): boolean => isText(value) && value.length <= 16_384 && !value.includes('\0');
  if (baseRef !== undefined && !isRef(baseRef)) return false;
  return isText(url) && isSecret(key) && isSecret(token) && (hostKey === undefined || isHostKey(hostKey));
}

function isCommitStatus(value: unknown): boolean {
  const { context, description, state, target_url: link = '' } = isObject(value) ? value : {};
  return [context, description, state, link].every((field) => isText(field) && field.length <= 2000);
}

/** Parses the client's message. Throws `invalid_argument`. */
export function parseGitRequest(text: string): GitRequest {
  const fields = parseJsonObject(text) ?? {};
  const { commit, images, path, paths, patterns, ref, remote, status, type } = fields;
  const isValid: Record<GitQuestion['type'], boolean> = {
    host_key: true,
    resolve: ref === undefined || isRef(ref),
    describe: isCommitId(commit),
    files: isCommitId(commit) && isTexts(paths, 2000),
    texts: isCommitId(commit) && isTexts(patterns, 20) && String(patterns).length <= 2000,
    logos: isCommitId(commit) && isTexts(paths, maxLogos),
    archive: isCommitId(commit) && isText(path),
    status: isCommitId(commit) && isCommitStatus(status),
    pull_requests: true,
    volumes: isTexts(images, 100),
  };
  if (isGitRemote(remote) && Object.entries(isValid).some(([name, is]) => is && name === type))
    return fields as unknown as GitRequest;
  throw new PhotonError('invalid_argument', 'the request for the builder is invalid, or names too many files');
}

/** Callers act on the code, so a node may choose only these. */
const codes: readonly ErrorCode[] = [
  'git_unreachable',
  'git_denied',
  'host_key_changed',
  'not_found',
  'too_large',
  'invalid_argument',
  'policy_refused',
  'unsupported',
  'disk_full',
];

/**
 * Sends a request, yields the answer, and closes the channel. Throws the agent's error, and `api_unreachable` if the
 * answer ends early.
 */
export async function* askGit(
  channel: WebSocket,
  request: object,
  moreCodes: readonly ErrorCode[] = [],
): AsyncGenerator<Buffer> {
  const sanitize = (text: unknown): string | undefined => (isText(text) ? plainText(text.slice(0, 500)) : undefined);
  let endMessage: Record<string, unknown> | undefined;
  try {
    const text = JSON.stringify(request);
    if (Buffer.byteLength(text) > maxRequestBytes)
      throw new PhotonError('too_large', 'the compose files name too many or too long paths');
    channel.send(text);
    for await (const [data, isBinary] of on(channel, 'message', { close: ['close'], highWaterMark: 16 })) {
      if (isBinary) yield data as Buffer;
      else {
        endMessage = parseJsonObject(String(data));
        break;
      }
    }
  } finally {
    channel.terminate();
  }
  if (endMessage?.['state'] === 'done') return;
  const code = [...codes, ...moreCodes].find((code) => code === endMessage?.['code']) ?? 'api_unreachable';
  throw new PhotonError(code, sanitize(endMessage?.['message']) ?? 'the connection to the builder closed', {
    next: sanitize(endMessage?.['next']),
  });
}
