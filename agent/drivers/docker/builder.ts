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
const ofMachine = ['/usr', '/bin', '/sbin', '/lib', '/lib64', ...settings];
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

/**
 * Becomes root of a new user namespace, and runs the script in the first line of its input until that input closes.
 * Ubuntu lets only a process with SYS_ADMIN create such a namespace, and may confine what `unshare` starts, so that is
 * only a placeholder.
 */
const enter = `unshare --user --mount sleep 60 &
while [ "$(readlink /proc/$!/ns/user)" = "$(readlink /proc/self/ns/user)" ]; do sleep 0.02; done
for map in uid_map gid_map; do echo 0 ${builderUid} 65536 >/proc/$!/$map; done
exec 3</proc/$!/ns/user 4</proc/$!/ns/mnt
kill $!
exec nsenter --user=/proc/self/fd/3 --mount=/proc/self/fd/4 sh -ec '
  exec 2>&1 3<&0 4<&-
  head -n 1 | base64 -d >/run/script
  trap "exit 1" TERM
  (cat <&3; kill 1) &
  sh -e /run/script 3<&- &
  wait $!'`;

/**
 * A rootless daemon expects RootlessKit, for the ports of containers. It publishes none, so this replaces it: Docker 28
 * asks its API for a port driver, and older versions look for its proxy.
 */
const withoutRootlessKit = String.raw`ln -s /bin/false $HOME/rootlesskit-docker-proxy
perl -MIO::Socket::UNIX -e '$SIG{PIPE} = "IGNORE"; $api = IO::Socket::UNIX->new(Local => "$ENV{HOME}/api.sock", Listen => 8) or die $!;
  $info = qq(HTTP/1.0 200 OK\r\n\r\n{"networkDriver": {"driver": "host"}, "portDriver": {"driver": "none"}});
  fork and exit; while ($caller = $api->accept) { sysread $caller, $_, 8192; print $caller $info; close $caller }'`;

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

/** Returns the lines that write a file. `printf` is part of the shell, so no process has the content as an argument. */
function write(path: string, content: string | Buffer): string {
  return `printf %s '${Buffer.from(content).toString('base64')}' | base64 -d >${path}`;
}

/** Returns the command that builds the image. */
function buildCommand({ build, secrets, stack }: BuilderTask): string {
  // An argument may be a secret, and all users of the machine see a command line.
  const isExported = (name: string): boolean =>
    /^[A-Za-z_]\w*$/.test(name) && !reservedNames.some((candidate) => candidate.test(name));
  const exported = build.args.flatMap(([name, value]) =>
    isExported(name) ? `export ${commandLine([`${name}=${value}`])};` : [],
  );
  const args = [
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
  // Without a PATH, the client finds no `git` to run in the context.
  return `(set -- "$(command -v docker)"; PATH=/nonexistent; ${exported.join(' ')} exec "$1" build ${commandLine(args)})`;
}

function scriptOf(task: BuilderTask, info: BuilderInfo): string {
  const { build, dockerfile, dockerignore, isFirst, limits, logins, secrets } = task;
  const auths = logins.map(({ serveraddress, ...login }) => [
    serveraddress,
    'username' in login ? { auth: Buffer.from(`${login.username}:${login.password}`).toString('base64') } : login,
  ]);
  const proxies = [
    `HTTP_PROXY=${info.HttpProxy ?? ''}`,
    `HTTPS_PROXY=${info.HttpsProxy ?? ''}`,
    `NO_PROXY=${info.NoProxy ?? ''}`,
  ];
  return `export HOME=/run/home XDG_RUNTIME_DIR=/run/home DOCKER_HOST=unix:///run/docker.sock DOCKER_BUILDKIT=1
{ command -v dockerd && command -v perl; } >/dev/null && docker build --help 2>/dev/null | grep -q -e --secret || exit ${exits.noProgram}
ln -s /run /var/run
mkdir -p $HOME/.docker /run/build/file
# Old versions of BuildKit drop a name server on loopback, but not in this spelling.
{ cat /etc/resolv.conf; echo nameserver ::ffff:127.0.0.11; } >/run/resolv.conf
mount -n --bind /run/resolv.conf /etc/resolv.conf
${write('/etc/docker/daemon.json', JSON.stringify(daemonOf(info)))}
${withoutRootlessKit}
(export ROOTLESSKIT_STATE_DIR=$HOME PATH=$PATH:$HOME XDG_CONFIG_HOME=/etc ${commandLine(proxies)}
  exec dockerd --rootless --config-file=/etc/docker/daemon.json --host=$DOCKER_HOST) >/run/daemon.log 2>&1 &
daemon=$!
# BuildKit takes a file with the same size and time for an unchanged one.
for at in $(seq 0 ${build.contexts.length}); do
  mkdir /work/$at
  tar --extract --touch --no-same-owner --file=/work/$at.tar --directory=/work/$at || exit ${exits.failed}
  rm /work/$at.tar
done
${write('$HOME/.docker/config.json', JSON.stringify({ auths: Object.fromEntries(auths) as object }))}
${write('/run/build/file/Dockerfile', dockerfile)}
${dockerignore ? write('/run/build/file/Dockerfile.dockerignore', dockerignore) : ''}
${secrets.map(({ value }, at) => write(`/run/build/${at}`, value)).join('\n')}
tries=0
until docker version >/dev/null 2>&1; do
  kill -0 $daemon 2>/dev/null && [ $((tries += 1)) -lt 600 ] || { tail -n 5 /run/daemon.log; exit 1; }
  sleep 0.2
done
${isFirst ? 'docker image prune --all --force >/dev/null' : ''}
code=0
mkdir /work/image
${buildCommand(task)} && docker save "$(cat /run/build/id)" | tar --extract --directory=/work/image || code=${exits.failed}
{
  docker builder prune --all --force --keep-storage=${Math.floor(limits.diskBytes / 2)} || true
  kill $daemon && wait $daemon || true
} >/dev/null 2>&1
exit $code
`;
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

  async build(task: BuilderTask, print: (line: string) => void, signal: AbortSignal): Promise<void> {
    const { docker, nodeId, oneShots } = this.#options;
    const info = (await docker.info().catch(failedTo('read the settings of Docker'))) as BuilderInfo;
    await this.#ensureImage();
    print(describeLimits(task.limits, missingLimits(info)));
    const input = new PassThrough();
    input.write(`${Buffer.from(scriptOf(task, info)).toString('base64')}\n`);
    const splitter = new LineSplitter(0, false);
    let last = '';
    const output = async (bytes: Buffer): Promise<void> => {
      for (const { text } of splitter.push(bytes)) {
        print(text);
        last = text.trim() || last;
      }
    };
    const spec = this.#specOf(task, registryHostsIn(await readFile('/etc/hosts', 'utf8').catch(() => '')));
    const { code, errors } = await oneShots.runAs(spec, bodyOf(spec, info), { input, output }, signal);
    if (code === 0) return;
    if (code === exits.failed && isRegistryOutage(last))
      throw new PhotonError('image_missing', last, {
        next: `Check that a container on ${nodeId} reaches the registry. Its name must be in DNS, or in /etc/hosts with an IPv4 address that is not loopback`,
      });
    if (code === exits.failed) throw new PhotonError('process_failed', last);
    if (code === exits.killed)
      throw new PhotonError('process_failed', 'it was killed, as at its limit of memory (builds.memory_mb)');
    if (code === exits.noProgram)
      throw new PhotonError('unsupported', `${nodeId} lacks perl, dockerd, the command docker, or its plugin buildx`, {
        next: 'Install them there; on Debian and Ubuntu the plugin is the package docker-buildx',
      });
    throw new PhotonError('engine_failed', `could not start a rootless Docker on ${nodeId}: ${errors.trim() || last}`, {
      next: 'A builder needs user namespaces. Allow them there, or move the role builder to another node',
    });
  }

  #specOf({ cache, limits, network, stack, work }: BuilderTask, hosts: Record<string, string>): UnitSpec {
    const { clusterId, nodeId } = this.#options;
    const name = buildNameOf(nodeId);
    const shown = ofMachine.filter(existsSync).map((path) => ({ source: path, target: path, readOnly: true }));
    const options = ['exec', 'mode=755', `uid=${builderUid}`, `gid=${builderUid}`];
    return {
      order: name,
      labels: { cluster: clusterId, node: nodeId, service: stack, instance: name, revision: '' },
      image: `${emptyImage.repo}:${emptyImage.tag}`,
      command: ['/bin/sh', '-ec', enter],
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
        // Only `enter` has them.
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

  async #ensureImage(): Promise<void> {
    const { docker } = this.#options;
    try {
      if ((await docker.listImages({ filters: { reference: [emptyImage.repo] } })).length > 0) return;
      const progress = await docker.importImage(new PassThrough().end(Buffer.alloc(1024)), emptyImage);
      for await (const _ of progress);
    } catch (thrown) {
      throw engineError(thrown, 'create the image of the builder');
    }
  }
}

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
