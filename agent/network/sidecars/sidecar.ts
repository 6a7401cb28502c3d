// The sidecar's configuration files, certificates, process and admin socket.
// Guarantees: a configuration file is only compared with the digest of what the agent wrote, and never parsed.
// The caller must: run one action at a time per service.
import { stringify } from 'smol-toml';
import type { StateFiles } from '#platform/system/state-files.ts';
import { parseSavedConfig, type SidecarConfig, type SidecarFile } from '#plan/core/node/sidecar-config.ts';
import type { Clock, Files, ProcessSpec, SidecarAdmin, Signer } from '#platform/ports.ts';
import { parseCallCount } from '#plan/explain/usage/error-rates.ts';
import { parseRequests } from '#plan/explain/usage/history.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { CallView, RecordText } from '#model/network/sidecar-view.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { type CertificateView, meshProcessOf } from '#plan/core/node/snapshot.ts';
import { Certificates } from '#agent/certificates/certificate-store.ts';
import type { Refusal } from '#plan/network/policies/refusal-counts.ts';
import type { AgentConfig, AgentPaths } from '#agent/config/config.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import { exchange } from '#platform/net/http-request.ts';
import type { TrustBundle } from '#agent/certificates/trust-bundle.ts';

export interface MeshFiles {
  /** By service. */
  files: Map<string, SidecarFile>;
  certificates: Map<string, CertificateView>;
  previous: Map<string, string[]>;
  /** Jobs whose certificate is kept for their next run. */
  kept: Set<string>;
}

export interface MeshStoreOptions {
  /** For the files that sidecars read. */
  files: Files;
  stateFiles: StateFiles;
  paths: AgentPaths;
  /** The roots that all programs of the node trust. */
  bundle: TrustBundle;
  clock: Clock;
  clusterId: string;
}

const suffix = '.toml';
/** A file beside the certificates of a job that are kept without a configuration. */
const keptMark = 'kept';

/** Configurations and certificates below data_dir. Incomplete certificates are ignored. */
export class MeshStore {
  readonly #options: MeshStoreOptions;
  #configs = new Map<string, SidecarFile>();
  #isScanned = false;
  #reloadExpectedAtMs: number | undefined;
  #certificates = new Map<string, Certificates>();
  #kept = new Set<string>();

  constructor(options: MeshStoreOptions) {
    this.#options = options;
  }

  /**
   * Returns the sidecars' configuration files and certificates by service. The result comes from a cache, unless
   * `fresh` is set or the cache is invalid.
   */
  async view(fresh: boolean): Promise<MeshFiles> {
    if (fresh || !this.#isScanned) await this.#scan();
    const view: MeshFiles = {
      files: new Map(this.#configs),
      certificates: new Map(),
      previous: new Map(),
      kept: new Set(this.#kept),
    };
    for (const [service, certificates] of this.#certificates) {
      const current = certificates.current();
      const previous = certificates.previous();
      if (current) view.certificates.set(service, current);
      if (previous.length > 0) view.previous.set(service, previous);
    }
    return view;
  }

  /** Makes the next `view` read the disk again. Call if a sidecar does not serve the expected files. */
  expectReload(): void {
    this.#isScanned = false;
    this.#reloadExpectedAtMs = this.#options.clock.monotonic();
  }

  get reloadExpectedAtMs(): number | undefined {
    return this.#reloadExpectedAtMs;
  }

  /** Creates the directories that a sidecar needs. */
  async prepare(): Promise<void> {
    const { files, paths } = this.#options;
    const note = 'Written by photoncloud-agent, which overwrites manual changes.\n';
    for (const directory of [paths.mesh, paths.meshConfig]) await files.write(`${directory}/README`, note, 0o644);
  }

  /**
   * Writes a service's sidecar configuration twice: first as JSON with a digest, for the agent, then as TOML, for the
   * sidecar. After a crash between the two, the TOML file does not match the digest, and is written again.
   */
  async writeConfig(service: string, config: SidecarConfig): Promise<void> {
    const { files, stateFiles } = this.#options;
    const text = `${stringify(config)}\n`;
    const digest = sha256Hex(text);
    await stateFiles.write(this.#savedFile(service), `${JSON.stringify({ digest, config })}\n`, 0o600);
    await files.write(this.#configFile(service), text, 0o600);
    this.#configs.set(service, { digest, config, isIntact: true });
  }

  /**
   * Removes a service's configuration, then its certificates. With `keepsCertificate`, the current certificate stays
   * for a job's next run, and a marker file records that.
   */
  async removeService(service: string, keepsCertificate: boolean): Promise<void> {
    const { files, stateFiles } = this.#options;
    if (keepsCertificate) {
      await files.write(`${this.#directory(service)}/${keptMark}`, '', 0o600);
      this.#kept.add(service);
    }
    await stateFiles.remove(this.#savedFile(service));
    await files.remove(this.#configFile(service));
    this.#configs.delete(service);
    if (keepsCertificate) return this.prune(service, this.#certificatesOf(service).previous());
    await files.remove(this.#directory(service));
    this.#certificates.delete(service);
    this.#kept.delete(service);
  }

  prune(service: string, directories: readonly string[]): Promise<void> {
    return this.#certificatesOf(service).prune(directories);
  }

  /** Creates a key, requests a certificate for it, and stores both beside the previous one. */
  issue(service: string, signer: Signer): Promise<void> {
    return this.#certificatesOf(service).issue(signer, service);
  }

  #configFile(service: string): string {
    return `${this.#options.paths.meshConfig}/${service}${suffix}`;
  }

  #savedFile(service: string): string {
    return `${this.#options.paths.savedMeshConfig}/${service}.json`;
  }

  #directory(service: string): string {
    return `${this.#options.paths.certificates}/${service}`;
  }

  #certificatesOf(service: string): Certificates {
    const known = this.#certificates.get(service);
    if (known) return known;
    const { files, bundle, clock, clusterId } = this.#options;
    const identity = { clusterId, kind: 'service', name: service } as const;
    const created = new Certificates({ files, clock, directory: this.#directory(service), bundle, identity });
    this.#certificates.set(service, created);
    return created;
  }

  /** Reads the sidecars' configurations and certificates from disk. */
  async #scan(): Promise<void> {
    const { files, paths } = this.#options;
    const configs = new Map<string, SidecarFile>();
    for (const name of await files.list(paths.meshConfig)) {
      if (!name.endsWith(suffix)) continue;
      const service = name.slice(0, -suffix.length);
      const text = await files.read(`${paths.meshConfig}/${name}`);
      if (text !== undefined) configs.set(service, await this.#describeConfigFile(service, sha256Hex(text)));
    }
    // A service whose first certificate is being requested has no directory yet.
    const services = new Set([...this.#certificates.keys(), ...(await files.list(paths.certificates))]);
    for (const service of services) {
      await this.#certificatesOf(service).scan();
      if ((await files.list(this.#directory(service))).includes(keptMark)) this.#kept.add(service);
    }
    this.#configs = configs;
    this.#isScanned = true;
  }

  /**
   * Returns the configuration that the agent last wrote for a service, and whether the file on disk, whose digest is
   * given, still matches it (`isIntact`).
   */
  async #describeConfigFile(service: string, digest: string): Promise<SidecarFile> {
    const known = this.#configs.get(service);
    if (known?.isIntact && known.digest === digest) return known;
    const saved = await this.#options.stateFiles.readAs(this.#savedFile(service), parseSavedConfig);
    return { digest, config: saved?.config, isIntact: saved?.digest === digest };
  }
}

/** Returns the path of the admin socket of a service's sidecar. */
export function adminSocket(config: AgentConfig, paths: AgentPaths, service: string): string {
  if (config.mesh.isolation === 'node') return `${paths.mesh}/admin.sock`;
  // A service name can be too long for a socket's path.
  return `${paths.mesh}/admin-${sha256Hex(service).slice(0, 16)}.sock`;
}

/** Labels that identify the processes of sidecars. */
export const sidecarLabels: Record<string, string> = { role: 'sidecar' };

/** Where each sidecar process accepts calls to virtual addresses, by its name; empty while names are off. */
export type SidecarNames = ReadonlyMap<string, { port: number; range: string }>;

const portFlag = '--names-port';
const rangeFlag = '--service-range';

/** Returns the port and range for virtual addresses from a sidecar's arguments; undefined if either flag is missing. */
export function namesFlagsOf({ args }: Pick<ProcessSpec, 'args'>): { port: number; range: string } | undefined {
  const [port, range] = [portFlag, rangeFlag].map((flag) =>
    args.includes(flag) ? args[args.indexOf(flag) + 1] : undefined,
  );
  return port === undefined || range === undefined ? undefined : { port: Number(port), range };
}

/**
 * Returns the specification of a sidecar process. With `isolation: service` and a `service`, the process serves only
 * that service's configuration file; otherwise one process serves the whole directory. `names` has the port and range
 * for virtual addresses, by process name.
 */
export function sidecarProcess(
  config: AgentConfig,
  paths: AgentPaths,
  service: string | undefined,
  {
    environment: env,
    sidecarProgram,
    sidecarUser,
  }: Pick<AgentInterfaces, 'environment' | 'sidecarProgram' | 'sidecarUser'>,
  names: SidecarNames = new Map(),
): ProcessSpec {
  const { access_log, command, default_mode, health_listen, isolation, workers } = config.mesh;
  const [program = '', ...commandArgs] = command;
  const isPerService = isolation === 'service' && service !== undefined;
  const healthHost = health_listen.slice(0, health_listen.lastIndexOf(':'));
  const name = meshProcessOf(isolation, service ?? '');
  const namesFlags = names.get(name);
  return {
    name,
    command: program,
    args: [
      ...commandArgs,
      '--config',
      isPerService ? `${paths.meshConfig}/${service}${suffix}` : paths.meshConfig,
      '--default-mode',
      default_mode,
      ...(config.policy.local_calls === false ? [] : ['--local-calls']),
      '--access-log',
      access_log,
      '--workers',
      String(workers),
      '--state-dir',
      isPerService ? `${paths.mesh}/state/${service}` : `${paths.mesh}/state`,
      // The agent's own directory: for both programs, an operator deletes only one file.
      '--pin-dir',
      config.data_dir,
      '--admin',
      `unix:${adminSocket(config, paths, service ?? '')}`,
      '--health-listen',
      isPerService ? `${healthHost}:0` : health_listen,
      ...(namesFlags ? [portFlag, String(namesFlags.port), rangeFlag, namesFlags.range] : []),
    ],
    env,
    cwd: paths.meshConfig,
    ...(sidecarUser && { uid: sidecarUser.uid, gid: sidecarUser.gid }),
    labels: { ...sidecarLabels, ...(sidecarProgram !== undefined && { program: sidecarProgram }) },
  };
}

const timeoutMs = 3000;
/** The sidecar answers after the new configuration has taken effect. */
const reloadTimeoutMs = 15_000;
const maxAnswerBytes = 16 * 1024 * 1024;

/** The sidecar answers when its replacement serves, or has failed. */
const handOverTimeoutMs = 90_000;

/**
 * Sends a request to the admin socket of a sidecar, and returns the parsed JSON response, or undefined for an empty
 * one. Throws for any status but 200 and 204.
 */
async function ask(
  socketPath: string,
  method: 'GET' | 'POST',
  path: string,
  deadlineMs = timeoutMs,
  body?: string,
): Promise<unknown> {
  const { status, text } = await exchange(
    { socketPath, method, path, headers: { host: 'sidecar' } },
    { timeoutMs: deadlineMs, maxAnswerBytes },
    body,
  );
  if (status !== 200 && status !== 204) throw new Error(`it answered ${status}: ${text.slice(0, 200)}`);
  try {
    return text === '' ? undefined : JSON.parse(text);
  } catch (cause) {
    throw new Error('its response is not JSON', { cause });
  }
}

interface AdminService {
  service: unknown;
  config_digest: unknown;
  fingerprint_sha256: unknown;
  instances: unknown;
  trusts: unknown;
  problems: (string | { message?: string })[];
  taken: unknown;
  closed_streams?: object;
  subsets?: [unknown, unknown][];
  unreached?: { target: unknown; node: unknown }[];
  plain_calls?: { target: unknown; node: unknown; ip: unknown }[];
}

// These throw for a value of another type: a sidecar that was taken over must not stop the agent.

function text(value: unknown): string {
  if (typeof value === 'string') return value;
  throw new TypeError('it sent another value than text');
}

function texts(value: unknown): string[] {
  if (Array.isArray(value)) return value.map(text);
  throw new TypeError('it sent another value than a list');
}

/** Returns the value if it is a count or a time that can be formatted, and throws otherwise. */
function number(value: unknown): number {
  if (typeof value === 'number' && value >= 0 && value <= 8.64e15) return value;
  throw new TypeError('it sent another value than a number');
}

/** Converts a sidecar's report on a service into the planner's form. */
const servedBy = ({
  service,
  config_digest,
  instances,
  fingerprint_sha256,
  trusts,
  taken,
  problems,
  closed_streams,
  subsets,
  unreached,
  plain_calls,
}: AdminService) => ({
  service: text(service),
  configDigest: text(config_digest),
  instances: texts(instances),
  fingerprintSha256: text(fingerprint_sha256),
  trusts: texts(trusts),
  taken: texts(taken),
  ...(closed_streams && {
    closedStreams: Object.fromEntries(Object.entries(closed_streams).map(([name, code]) => [name, text(code)])),
  }),
  ...(subsets && { subsets: subsets.map(([id, name]): [string, string] => [text(id), text(name)]) }),
  ...(unreached && { unreached: unreached.map(({ target, node }) => ({ target: text(target), node: text(node) })) }),
  ...(plain_calls && {
    plainCalls: plain_calls.map(({ target, node, ip }) => ({ target: text(target), node: text(node), ip: text(ip) })),
  }),
  problems: problems.map((problem) =>
    text(typeof problem === 'string' ? problem : (problem.message ?? JSON.stringify(problem))),
  ),
});

const checkedRefusal = ({ service, peer, reason, count }: Refusal): Refusal => ({
  service: text(service),
  ...(peer !== undefined && { peer: text(peer) }),
  reason: text(reason),
  count: number(count),
});

const checkedCall = ({ source, target, last_seen, denied }: CallView): CallView => ({
  source: text(source),
  target: text(target),
  last_seen: number(last_seen),
  ...(denied === true && { denied }),
});

const checkedRecord = (record: RecordText): RecordText => ({ key: text(record.key), text: text(record.text) });

/**
 * Creates a client of a sidecar's admin API, over its Unix socket. Only `handOver` and `reload` reject: for a missing
 * or malformed response, the queries return undefined or an empty list.
 */
export function createSidecarAdmin(socketPath: string): SidecarAdmin {
  const countsOf = async (service: string, instance: string): Promise<Record<string, unknown>> => {
    const query = new URLSearchParams({ service, instance });
    const counts = await ask(socketPath, 'GET', `/connections?${query.toString()}`).catch(() => undefined);
    return (counts ?? {}) as Record<string, unknown>;
  };
  /** Returns the checked rows of an answer; undefined if there is none, or `check` throws. */
  const listOf = <R>(method: 'GET' | 'POST', path: string, check: (row: never) => R): Promise<R[] | undefined> =>
    ask(socketPath, method, path)
      .then((rows) => (rows as never[]).map(check))
      .catch(() => undefined);
  return {
    async inboundConnections(service, instanceId) {
      const { accepting, inbound } = await countsOf(service, instanceId);
      if (typeof inbound !== 'number') return undefined;
      // An instance that still accepts connections must not look drained.
      return accepting === true ? Math.max(1, inbound) : inbound;
    },
    countedCalls: async (service, instanceId) => parseCallCount(await countsOf(service, instanceId)),
    services: () => listOf('GET', '/services', servedBy),
    takeRefusals: async () => (await listOf('POST', '/refusals', checkedRefusal)) ?? [],
    takeRequests: async () =>
      ((await listOf('POST', '/requests', parseRequests)) ?? []).filter((requests) => requests !== undefined),
    seenCalls: () => listOf('GET', '/calls', checkedCall),
    recordTexts: (keys) =>
      listOf(
        'GET',
        `/records?${new URLSearchParams(keys.map((key): [string, string] => ['key', key])).toString()}`,
        checkedRecord,
      ),
    async handOver(launch) {
      try {
        await ask(socketPath, 'POST', '/successor', handOverTimeoutMs, JSON.stringify(launch));
      } catch (cause) {
        throw new PhotonError(
          'process_failed',
          `could not replace the sidecar, which continues: ${asPhotonError(cause).message}`,
          {
            where: socketPath,
            next: 'Read its log. If it keeps failing, stop it: calls fail until the agent has started the new one',
            cause,
          },
        );
      }
    },
    async reload() {
      try {
        await ask(socketPath, 'POST', '/reload', reloadTimeoutMs);
      } catch (cause) {
        throw new PhotonError('process_failed', `could not reload the sidecar: ${asPhotonError(cause).message}`, {
          where: socketPath,
          cause,
        });
      }
    },
  };
}
