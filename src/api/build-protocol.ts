// How operations build the images of a stack on a builder, and copy them to other nodes. Both sides import this.
//   GET /v1/builds/{stack} → a websocket as in git-protocol.ts. The client sends one BuildQuestion.
import type { ImageBuild } from '#compose/build.ts';
import { type ErrorCode, PhotonError } from '#model/core/errors.ts';
import { isObject, ownField, parseJsonObject } from '#model/core/json.ts';
import { type GitRemote, isCommitId } from '#model/stacks/git.ts';
import { isImageId } from '#plan/images/reference.ts';
import { isGitRemote } from './git-protocol.ts';

export interface BuildRequest {
  remote: GitRemote;
  commit: string;
  /** In this order. */
  builds: readonly ImageBuild[];
  /** Those of the cluster that the builds use. */
  variables: Record<string, string>;
}

/** By name. `volumes`: the paths that the image declares. */
export type BuiltImages = Record<string, { id: string; volumes: string[] }>;

/** Each comment names the answer. */
export type BuildQuestion =
  /** `BuiltImages` as JSON, when the builds have ended. */
  | ({ type: 'build' } & BuildRequest)
  /** Lines of text. `commit`: its first digits. `running`: only a build that has not ended. */
  | { type: 'log'; commit?: string | undefined; follow?: boolean | undefined; running?: boolean | undefined }
  /**
   * The sizes of the image's parts as the first message, and then its content. Also nodes that are no builder answer
   * it.
   */
  | { type: 'image'; id: string }
  /** Nothing, when the stack's cache and logs are deleted. */
  | { type: 'forget' };

/** A builder may choose them, besides the codes of git. */
export const buildCodes: readonly ErrorCode[] = [
  'process_failed',
  'image_missing',
  'conflict',
  'engine_failed',
  'engine_unreachable',
];

export const maxBuilds = 32;

export function buildsPath(stack: string): string {
  return `/v1/builds/${stack}`;
}

/** Returns the stack; undefined for any other URL. */
export function parseBuildsPath(url: string): string | undefined {
  return /^\/v1\/builds\/([a-z0-9-]{1,40})$/.exec(url)?.[1];
}

const isText = (value: unknown): value is string => typeof value === 'string';

function isBuild(value: unknown): boolean {
  const { args, dockerfile = '', image } = isObject(value) ? value : {};
  return isText(image) && isText(dockerfile) && Array.isArray(args) && args.length <= 500 && args.every(isText);
}

/** Parses the client's message. Throws `invalid_argument`. */
export function parseBuildQuestion(text: string): BuildQuestion {
  const fields = parseJsonObject(text) ?? {};
  const { builds, commit = '', id, remote, type, variables } = fields;
  const areBuilds = Array.isArray(builds) && builds.length <= maxBuilds && builds.every(isBuild);
  const isValid: Record<BuildQuestion['type'], boolean> = {
    build:
      areBuilds &&
      isGitRemote(remote) &&
      isCommitId(commit) &&
      isObject(variables) &&
      Object.values(variables).every(isText),
    log: isText(commit) && /^[0-9a-f]{0,64}$/.test(commit),
    image: isText(id) && isImageId(id),
    forget: true,
  };
  if (isText(type) && ownField(isValid, type)) return fields as unknown as BuildQuestion;
  throw new PhotonError(
    'invalid_argument',
    `the request for the builder is invalid, or has more than ${maxBuilds} builds`,
  );
}
