// Describes data to which a container outside of the cluster writes, and checks what agents report of such data. Pure.
import { isMachineFile } from '#model/volumes/mounts.ts';
import type { OldContainer } from '#model/stacks/takeover.ts';
import { isObject } from '#model/core/json.ts';
import { normalizePath } from '#model/core/path.ts';
import { imageReference } from '#model/apps/startable.ts';
import { isImageId } from '#plan/images/reference.ts';

/** Asks for volumes and paths, and for all that the containers of a project of Docker Compose mount. */
export interface DataQuery {
  sources: string[];
  projects: string[];
  /** Also selects the projects that were started in this directory. */
  directory: string;
  /** Asks for the containers of these projects instead. */
  containers?: true;
}

/** A container of a service of Docker Compose, running or not. */
export interface ComposeContainer extends Pick<OldContainer, 'id' | 'is_running' | 'name' | 'restart'> {
  project: string;
  /** As the compose files name it. */
  service: string;
  /** Its project was started in the directory of the query. */
  is_here: boolean;
  /** As the compose files named it. */
  image: string;
  image_id: string;
  /** Of its image, as `NAME@sha256:…`. */
  digests: string[];
  /** Its writable volumes and bind mounts, without system paths. `device`: of a share of NFS or CIFS. */
  written: { source: string; target: string; device?: string }[];
  /** The compose files and env files with which it was created, unless they are known to be missing. */
  files: string[];
  /** The fixed ports of the machine that it publishes. */
  ports: number[];
  /** A network of it that was removed, so that it cannot start. */
  lacks_network?: string;
}

/** A path that exists, or a volume that the cluster did not create. */
export interface ForeignData {
  source: string;
  is_empty: boolean;
  /** The path could not be opened, as on a disk that is not mounted. So it may not even exist. */
  is_unreadable?: boolean;
  /** The running containers of other programs that may write to it. */
  writers: string[];
  /** The containers of the selected projects that mount it, running or not. */
  uses: { container: string; project: string; service: string; target: string }[];
}

/** With this label, a container of another program may write beside the cluster's apps. */
export const sharingLabel = 'photoncloud.shares-data';

const systemPaths = [
  /^\/(boot|etc|home|media|mnt|opt|root|srv|usr|var|var\/(lib|log|lib\/docker\/volumes|lib\/docker))$/,
  /^\/(s?bin|lib|lib64|usr\/(s?bin|lib|share)|etc\/(ssl|pki)|var\/log\/journal|var\/lib\/(dbus|docker\/containers))(\/|$)/,
  /^\/etc\/(group|hostname|hosts|localtime|machine-id|os-release|passwd|resolv\.conf|timezone)$/,
];

/** Checks whether each machine has this path for itself, so that it is the data of no app. */
export function isSystemPath(source: string): boolean {
  const path = normalizePath(source);
  return source.startsWith('/') && (isMachineFile(path) || systemPaths.some((pattern) => pattern.test(path)));
}

/**
 * Returns the advice for data to which these containers write. `docker compose down` would detach their anonymous
 * volumes.
 */
export function howToStop(writers: readonly string[]): string {
  const names = writers.join(' ');
  const stop = `docker update --restart=no ${names} && docker stop ${names}`;
  return `Stop the container on its machine, but do not remove it yet: ${stop}. If both may write there, give it the label ${sharingLabel}=true`;
}

/** Checks whether a value is a name of Docker that needs no quotes in a shell. */
export const isName = (value: unknown): boolean => typeof value === 'string' && /^\w[\w.-]{0,254}$/.test(value);
const isPath = (value: unknown): boolean => typeof value === 'string' && /^\/\P{Cc}{0,4095}$/u.test(value);
const isSource = (value: unknown): boolean => isName(value) || isPath(value);
const isListOf = (isValid: (value: unknown) => boolean, list: unknown): boolean =>
  Array.isArray(list) && list.every(isValid);

export function isDataQuery(value: unknown): value is DataQuery {
  return (
    isObject(value) &&
    isListOf(isSource, value['sources']) &&
    isListOf(isName, value['projects']) &&
    isPath(value['directory'])
  );
}

/** Checks an answer, whose names become part of commands that an operator copies. */
export function isForeignData(value: unknown): value is ForeignData {
  const isUse = (use: unknown): boolean =>
    isObject(use) && [use['container'], use['project'], use['service']].every(isName) && isPath(use['target']);
  const { is_empty: isEmpty, source, uses, writers } = isObject(value) ? value : {};
  return isSource(source) && typeof isEmpty === 'boolean' && isListOf(isName, writers) && isListOf(isUse, uses);
}

/** Checks an answer. Its other fields are checked as part of a record. */
export function isComposeContainer(value: unknown): value is ComposeContainer {
  const isImage = (value: unknown): boolean => typeof value === 'string' && imageReference.test(value);
  const isMount = (value: unknown): boolean => isObject(value) && isSource(value['source']) && isPath(value['target']);
  const {
    digests,
    files,
    image,
    image_id: id,
    lacks_network: network = 'none',
    name,
    ports,
    project,
    service,
    written,
  } = isObject(value) ? value : {};
  const hasImage = isImage(image) && typeof id === 'string' && isImageId(id) && isListOf(isImage, digests);
  const hasSources = isListOf(isPath, files) && isListOf(Number.isInteger, ports);
  return [name, network, project, service].every(isName) && hasImage && hasSources && isListOf(isMount, written);
}
