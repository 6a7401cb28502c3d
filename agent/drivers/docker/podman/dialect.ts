// Makes Podman answer as Docker does, so that the driver runs the same records on both (ADR 24).
// Guarantees: requests without a row here reach Podman's Docker API unchanged. Podman must run as root on this machine.
import { callbackify } from 'node:util';
import type Docker from 'dockerode';
import { diskFiles } from '#platform/system/files.ts';
import { createNetwork, listNetworks, removeNetwork } from './bridges.ts';
import {
  attachLater,
  commitContainer,
  createContainer,
  inspectContainer,
  listContainers,
  readContainer,
  removeContainer,
  startContainer,
} from './containers.ts';
import { type LogsQuery, openLogFile } from './logs.ts';
import { type Apis, apisOf, type Dialer, type Request } from './requests.ts';
import { asDockersVolume, createVolume, inspectImage, pullImage, removeImage, withDockersNames } from './storage.ts';

/** `id`: the part of the path in brackets. */
type Answer = (apis: Apis, request: Request, id: string) => unknown;

const answers: readonly [RegExp, Answer][] = [
  [/^POST \/containers\/create$/, createContainer],
  [/^GET \/containers\/json$/, listContainers],
  [/^GET \/containers\/([^/]+)\/json$/, (apis, _request, id) => inspectContainer(apis, id)],
  [/^POST \/containers\/([^/]+)\/attach$/, attachLater],
  [/^POST \/containers\/([^/]+)\/start$/, startContainer],
  [/^DELETE \/containers\/([^/]+)$/, removeContainer],
  [/^GET \/containers\/([^/]+)\/logs$/, readLogs],
  [/^POST \/commit$/, commitContainer],
  [/^GET \/networks$/, listNetworks],
  [/^POST \/networks\/create$/, createNetwork],
  [/^DELETE \/networks\/([^/]+)$/, removeNetwork],
  [
    /^GET \/images\/json$/,
    async ({ docker }, request) => (await docker<Docker.ImageInfo[]>(request)).map(withDockersNames),
  ],
  [/^GET \/images\/(.+)\/json$/, (apis, _request, name) => inspectImage(apis, name)],
  [/^POST \/images\/create$/, pullImage],
  [/^DELETE \/images\/(.+)$/, removeImage],
  [/^POST \/volumes\/create$/, (apis, { options = {} }) => createVolume(apis, options)],
  [/^GET \/volumes$/, listVolumes],
  [/^GET \/volumes\/[^/]+$/, async ({ docker }, request) => asDockersVolume(await docker(request))],
  [/^GET \/info$/, readInfo],
];

/**
 * Changes a Docker client's `modem` so that the requests in `answers` are translated for Podman. `libpod`: the modem of
 * a client for Podman's own API.
 */
export function speakPodman(modem: Dialer, libpod: Dialer): void {
  const apis = apisOf(modem.dial.bind(modem), libpod.dial.bind(libpod));
  const answer = async (request: Request): Promise<unknown> => {
    const line = `${request.method} ${request.path.replace(/\?$/, '')}`;
    for (const [pattern, handler] of answers) {
      const found = pattern.exec(line);
      if (found) return await handler(apis, request, found[1] ?? '');
    }
    return apis.docker(request);
  };
  modem.dial = callbackify(answer);
}

async function readLogs(apis: Apis, { abortSignal, options }: Request, id: string): Promise<unknown> {
  const { Config: config, LogPath: path } = await readContainer(apis, id);
  return openLogFile(path, config.Tty, options as object as LogsQuery, abortSignal);
}

async function listVolumes({ docker }: Apis, request: Request): Promise<object> {
  const { Volumes: volumes } = await docker<{ Volumes: Docker.VolumeInspectInfo[] }>(request);
  return { Volumes: volumes.map(asDockersVolume) };
}

/** Returns Podman's information about itself, corrected where it would mislead a client of Docker. */
async function readInfo({ docker }: Apis, request: Request): Promise<object> {
  const info = await docker<object>(request);
  // Podman looks for these only in cgroups of version 1.
  const controllers = (await diskFiles.read('/sys/fs/cgroup/cgroup.controllers'))?.split(/\s+/);
  const has = (name: string): boolean | undefined => controllers?.includes(name);
  const limits = controllers && {
    MemoryLimit: has('memory'),
    CpuCfsQuota: has('cpu'),
    PidsLimit: has('pids'),
    CPUSet: has('cpuset'),
  };
  // It has no daemon that could stop its containers.
  return { ...info, ...limits, LiveRestoreEnabled: true, LoggingDriver: 'json-file' };
}
