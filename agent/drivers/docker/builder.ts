// Runs `docker build` with a rootless daemon of the machine's own Docker, which lives in a container for one build (ADR
// 38).
// Guarantees: the daemon, its client and all steps share the limits, the bridge and the filter of system calls of that
// container. Once they start, none of its processes is a user of the machine. It sees the machine's programs, the cache
// of one stack and the files of one build. It ends when the agent does. Logins and secrets reach it on its standard
// input, and stay in its memory.
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { PassThrough } from 'node:stream';
import type Docker from 'dockerode';
import { embed } from '#model/core/embed.ts';
import { withVariables } from '#model/core/shell-word.ts';
import { PhotonError } from '#model/core/errors.ts';
import { type EngineInfo, missingLimits } from '#plan/apps/instances/engine-limits.ts';
import { buildNameOf } from '#plan/images/build-container.ts';
import { describeLimits, isRegistryOutage, registryHostsIn } from '#plan/images/stack-builds.ts';
import { LineSplitter } from '#plan/logs/lines.ts';
import type { UnitSpec } from '#platform/ports.ts';
import { builderUid, type BuilderTask, type ImageBuilder } from '#agent/core/driver.ts';
import { engineError, failedTo } from '#agent/drivers/docker/api/errors.ts';
import { builderCalls } from '#agent/drivers/docker/api/system-calls.ts';
import { commandLine } from '#agent/processes/command-line.ts';
import { containerBody } from './container-spec.ts';
import { ownRepositories } from './images.ts';
import type { DockerOneShots } from './one-shots.ts';

interface BuilderInfo extends EngineInfo {
  NCPU: number;
  HttpProxy?: string;
  HttpsProxy?: string;
  NoProxy?: string;
  RegistryConfig?: {
    Mirrors?: string[];
    InsecureRegistryCIDRs?: string[];
    IndexConfigs?: Record<string, { Secure: boolean }>;
  };
}

/** It has no files. */
const emptyImage = { repo: `${ownRepositories}builder`, tag: 'empty' };
const settings = ['alternatives', 'docker/certs.d', 'group', 'ld.so.cache', 'passwd', 'pki', 'ssl/certs'].map(
  (name) => `/etc/${name}`,
);
const systemPaths = ['/usr', '/bin', '/sbin', '/lib', '/lib64', ...settings];
const inMemory = ['/run', '/tmp', '/var', '/opt', '/etc/docker'];
const exits = { failed: 3, noProgram: 4, killed: 137 };
/**
 * Environment variables that would change the client of Docker, which has the logins, or that a shell keeps for itself.
 */
const reservedNames = [
  /^(BUILDKIT|BUILDX|DOCKER|EXPERIMENTAL|GRPC|JAEGER|OTEL|SSL|XDG)_|PROXY$|^GO(DEBUG|GC|MAXPROCS|MEMLIMIT|TRACEBACK)$/i,
  /^(GCONV|GLIBC|LD|MALLOC|RES)_|^(HOME|HOSTALIASES|LOCALDOMAIN|LOCPATH|NLSPATH|PATH|TMPDIR)$/,
  /^BASH|^(_|E?UID|GROUPS|LINENO|OPTIND|PPID|RANDOM|SECONDS|SHELLOPTS|SHLVL)$/,
];

const enterScript = embed(import.meta, './builder-scripts/enter.sh');
const buildScript = embed(import.meta, './builder-scripts/build.sh');

/** Returns the settings of the daemon. It finds registries as the machine's own does. */
function daemonOf({ RegistryConfig: registries }: BuilderInfo): object {
  const named = Object.entries(registries?.IndexConfigs ?? {});
  // Old versions of BuildKit ignore a name without a scheme.
  const insecure = named.flatMap(([name, { Secure: isSecure }]) => (isSecure ? [] : `http://${name}`));
  return {
    'data-root': '/cache',
    // The steps use the network of the container, which the daemon can't change.
    bridge: 'none',
    iptables: false,
    ip6tables: false,
    'ip-forward': false,
    'ip-masq': false,
    'userland-proxy': false,
    // The other store has no fallback for a file system without overlays, and saves compressed layers.
    features: { 'containerd-snapshotter': false },
    'log-level': 'error',
    'registry-mirrors': registries?.Mirrors ?? [],
    'insecure-registries': [...insecure, ...(registries?.InsecureRegistryCIDRs ?? [])],
  };
}

/**
 * Checks whether an argument of the build reaches Docker's client as an environment variable. It may be a secret, and
 * all users of the machine see a command line.
 */
function isExported(name: string): boolean {
  return /^[A-Za-z_]\w*$/.test(name) && !reservedNames.some((reserved) => reserved.test(name));
}

/** Returns the arguments of `docker build`. */
function buildArguments({ build, secrets, stack }: BuilderTask): string[] {
  return [
    // For the daemon, the host is its container.
    '--network=host',
    ...build.flags,
    ...build.args.map(([name, value]) => `--build-arg=${name}${isExported(name) ? '' : `=${value}`}`),
    ...build.contexts.map(([name], at) => `--build-context=${name}=/work/${at + 1}`),
    ...secrets.map(({ id }, at) => `--secret=id=${id},src=/run/build/${at}`),
    // Equal images of two stacks would have one id, and only one of them could own it.
    `--label=photoncloud.built-for=${stack}`,
    '--progress=plain',
    '--iidfile=/run/build/id',
    '--file=/run/build/file/Dockerfile',
    '/work/0',
  ];
}

/** Returns the files that the daemon and its client read, by path. */
function filesOf(task: BuilderTask, info: BuilderInfo): Record<string, string | Buffer> {
  const { dockerfile, dockerignore, logins, secrets } = task;
  const auths = logins.map(({ serveraddress, ...login }) => [
    serveraddress,
    'username' in login ? { auth: Buffer.from(`${login.username}:${login.password}`).toString('base64') } : login,
  ]);
  return {
    '/etc/docker/daemon.json': JSON.stringify(daemonOf(info)),
    '/run/home/.docker/config.json': JSON.stringify({ auths: Object.fromEntries(auths) as object }),
    '/run/build/file/Dockerfile': dockerfile,
    ...(dockerignore && { '/run/build/file/Dockerfile.dockerignore': dockerignore }),
    ...Object.fromEntries(secrets.map(({ value }, at) => [`/run/build/${at}`, value])),
  };
}

/** Returns `build.sh` with its input. */
function scriptOf(task: BuilderTask, info: BuilderInfo): string {
  const { build, isFirst, limits } = task;
  const files = Object.entries(filesOf(task, info));
  const exported = build.args.filter(([name]) => isExported(name));
  const proxies = [
    `HTTP_PROXY=${info.HttpProxy ?? ''}`,
    `HTTPS_PROXY=${info.HttpsProxy ?? ''}`,
    `NO_PROXY=${info.NoProxy ?? ''}`,
  ];
  return withVariables(buildScript, {
    files: files.map(([path, content]) => `${path} ${Buffer.from(content).toString('base64')}`).join('\n'),
    last_context: build.contexts.length,
    daemon_variables: commandLine(proxies),
    build_variables: commandLine(exported.map(([name, value]) => `${name}=${value}`)),
    build_arguments: commandLine(buildArguments(task)),
    removes_images: isFirst,
    kept_bytes: Math.floor(limits.diskBytes / 2),
    failed_code: exits.failed,
    no_program_code: exits.noProgram,
  });
}

export interface BuilderOptions {
  clusterId: string;
  nodeId: string;
  docker: Docker;
  oneShots: Pick<DockerOneShots, 'runAs'>;
}

export class DockerBuilder implements ImageBuilder {
  readonly #options: BuilderOptions;

  constructor(options: BuilderOptions) {
    this.#options = options;
  }

  /** Runs a build in a container with a rootless Docker, and prints its output. Throws if it fails. */
  async build(task: BuilderTask, print: (line: string) => void, signal: AbortSignal): Promise<void> {
    const { docker, nodeId, oneShots } = this.#options;
    const info = (await docker.info().catch(failedTo('read the settings of Docker'))) as BuilderInfo;
    await this.#ensureImage();
    print(describeLimits(task.limits, missingLimits(info)));
    const input = new PassThrough();
    input.write(`${Buffer.from(scriptOf(task, info)).toString('base64')}\n`);
    const splitter = new LineSplitter(0, false);
    let lastLine = '';
    const output = async (bytes: Buffer): Promise<void> => {
      for (const { text } of splitter.push(bytes)) {
        print(text);
        lastLine = text.trim() || lastLine;
      }
    };
    const spec = this.#specOf(task, registryHostsIn(await readFile('/etc/hosts', 'utf8').catch(() => '')));
    const { code, errors } = await oneShots.runAs(spec, bodyOf(spec, info), { input, output }, signal);
    if (code === 0) return;
    if (code === exits.failed && isRegistryOutage(lastLine))
      throw new PhotonError('image_missing', lastLine, {
        next: `Check that a container on ${nodeId} reaches the registry. Its name must be in DNS, or in /etc/hosts with an IPv4 address that is not loopback`,
      });
    if (code === exits.failed) throw new PhotonError('process_failed', lastLine);
    if (code === exits.killed)
      throw new PhotonError('process_failed', 'it was killed, as at its limit of memory (builds.memory_mb)');
    if (code === exits.noProgram)
      throw new PhotonError('unsupported', `${nodeId} lacks perl, dockerd, the command docker, or its plugin buildx`, {
        next: 'Install them there; on Debian and Ubuntu the plugin is the package docker-buildx',
      });
    throw new PhotonError(
      'engine_failed',
      `could not start a rootless Docker on ${nodeId}: ${errors.trim() || lastLine}`,
      {
        next: 'A builder needs user namespaces. Allow them there, or move the role builder to another node',
      },
    );
  }

  /** Returns the spec of the container that runs a build. */
  #specOf({ cache, limits, network, stack, work }: BuilderTask, hosts: Record<string, string>): UnitSpec {
    const { clusterId, nodeId } = this.#options;
    const name = buildNameOf(nodeId);
    const shown = systemPaths.filter(existsSync).map((path) => ({ source: path, target: path, readOnly: true }));
    const options = ['exec', 'mode=755', `uid=${builderUid}`, `gid=${builderUid}`];
    return {
      order: name,
      labels: { cluster: clusterId, node: nodeId, service: stack, instance: name, revision: '' },
      image: `${emptyImage.repo}:${emptyImage.tag}`,
      command: ['/bin/sh', '-ec', enterScript, 'sh', String(builderUid)],
      args: [],
      env: { PATH: '/usr/sbin:/usr/bin:/sbin:/bin:/usr/local/sbin:/usr/local/bin' },
      volumes: [
        ...shown,
        { source: cache, target: '/cache', readOnly: false },
        { source: work, target: '/work', readOnly: false },
      ],
      network,
      cpuMillicores: limits.cpuMillicores,
      memoryBytes: limits.memoryBytes,
      sandbox: {
        // Only `enter.sh` has them.
        capAdd: ['SYS_ADMIN', 'SETUID', 'SETGID'],
        // Steps would inherit it, and could not use sudo. In the user namespace, no setuid program of the machine has
        // an effect.
        noNewPrivileges: false,
        pidsLimit: limits.processes,
        readOnlyRoot: true,
        // Their profiles for containers forbid all mounts.
        unconfined: ['apparmor', 'selinux'],
      },
      container: {
        attached: true,
        // The lowest weight: apps get the processor first.
        cpu_shares: 2,
        // Only for the daemon: BuildKit gives each step a file of its own.
        extra_hosts: hosts,
        tmpfs: inMemory.map((path) => ({ path, options })),
      },
    };
  }

  /** Creates the empty image on which the builder's container runs, unless it exists. */
  async #ensureImage(): Promise<void> {
    const { docker } = this.#options;
    try {
      if ((await docker.listImages({ filters: { reference: [emptyImage.repo] } })).length > 0) return;
      // These zeros are an empty tar archive.
      const progress = await docker.importImage(new PassThrough().end(Buffer.alloc(1024)), emptyImage);
      for await (const _ of progress);
    } catch (thrown) {
      throw engineError(thrown, 'create the image of the builder');
    }
  }
}

/** Returns Docker's request to create the builder's container, with the settings that only a builder gets. */
function bodyOf(spec: UnitSpec, info: BuilderInfo): Docker.ContainerCreateOptions {
  const body = containerBody(
    spec,
    {},
    { cpus: info.NCPU, logs: undefined, readsFiles: false, missingLimits: missingLimits(info) },
  );
  const host: Docker.HostConfig = {
    ...body.HostConfig,
    SecurityOpt: [...((body.HostConfig?.SecurityOpt ?? []) as string[]), builderCalls],
    // The kernel lets a user namespace mount a new /proc only if nothing covers a part of the old one. Each step gets
    // the usual covers.
    MaskedPaths: [],
    ReadonlyPaths: [],
    UsernsMode: 'host',
    // If the machine runs out of memory, the kernel kills the build, and no app.
    OomScoreAdj: 1000,
  };
  return { ...body, HostConfig: host };
}
