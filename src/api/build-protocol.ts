// How operations build the images of a stack on a builder, and copy them to other nodes. Both sides import this.
//   GET /v1/builds/{stack} → a websocket as in git-protocol.ts. The client sends one BuildQuestion.
import type { ImageBuild } from '#compose/build.ts';
import { imageReference } from '#model/apps/startable.ts';
import { type ErrorCode, PhotonError } from '#model/core/errors.ts';
import { isObject, ownField, parseJsonObject } from '#model/core/json.ts';
import { type GitRemote, isCommitId } from '#model/stacks/git.ts';
import { isImageId } from '#plan/images/reference.ts';
import { isGitRemote } from './git-protocol.ts';

export interface BuildRequest {
  /** Absent for a directory that the caller has sent as the archive of `uploadVolume`. */
  remote?: GitRemote | undefined;
  /** For a directory, the SHA-256 of its archive. */
  commit: string;
  /** In this order. */
  builds: readonly ImageBuild[];
  /** Those of the cluster that the builds use. */
  variables: Record<string, string>;
  /** The stack is a clone that may not reach the internet, so its builds get only what package registries need. */
  is_confined?: boolean | undefined;
}

/** The paths that an image declares as volumes, and the TCP ports that it exposes. */
export interface ImageFacts {
  volumes: string[];
  ports: number[];
}

/** By name. */
export type BuiltImages = Record<string, ImageFacts & { id: string }>;

/** Selects the log of a build. */
export interface BuildLogQuery {
  /** The first digits of its id. Default: the latest build. */
  commit?: string | undefined;
  /** The log continues until the build ends. */
  follow?: boolean | undefined;
  /** A build that has ended does not count. */
  running?: boolean | undefined;
  /** Selects the last failed build of the commit, if it has one, even after a later build. */
  failed?: boolean | undefined;
}

/** Each comment names the answer. */
export type BuildQuestion =
  /** `BuiltImages` as JSON, when the builds have ended. */
  | ({ type: 'build' } & BuildRequest)
  /** Lines of text. */
  | ({ type: 'log' } & BuildLogQuery)
  /**
   * The sizes of the image's parts as the first message, and then its content. Also nodes that are no builder answer
   * it.
   */
  | { type: 'image'; id: string }
  /** `ImageFacts` as JSON, from the registry of the image. */
  | { type: 'inspect'; image: string }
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

/** Returns the name under which a builder keeps a stack's directory until it is built. No such volume is created. */
export function uploadVolume(stack: string): string {
  return `${stack}_photoncloud.build-context`;
}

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
  const { builds, commit = '', id, image, remote, type, variables } = fields;
  const areBuilds = Array.isArray(builds) && builds.length <= maxBuilds && builds.every(isBuild);
  const isValid: Record<BuildQuestion['type'], boolean> = {
    build:
      areBuilds &&
      (remote === undefined || isGitRemote(remote)) &&
      isCommitId(commit) &&
      isObject(variables) &&
      Object.values(variables).every(isText),
    log: isText(commit) && /^[0-9a-f]{0,64}$/.test(commit),
    image: isText(id) && isImageId(id),
    inspect: isText(image) && imageReference.test(image),
    forget: true,
  };
  if (isText(type) && ownField(isValid, type)) return fields as unknown as BuildQuestion;
  throw new PhotonError(
    'invalid_argument',
    `the request for the builder is invalid, or has more than ${maxBuilds} builds`,
  );
}
