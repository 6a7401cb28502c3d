// Observes, starts and stops the keepalived of this node. src/plan/ingress/node/keepalived.ts decides.
// Guarantees: does nothing on a node without a floating address. keepalived outlives the agent. The address of a killed
// keepalived is removed before the next start, and with a stop.
import { PhotonError } from '#model/core/errors.ts';
import type { IngressTable } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import type { KeepalivedConfig, KeepalivedView } from '#plan/core/node/keepalived-view.ts';
import { recentPeers } from '#plan/ingress/node/keepalived.ts';
import type { ObservedProcess, Timer } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import { hasJoined } from '#agent/certificates/node-certificate.ts';
import { type AgentConfig, pathsOf } from '#agent/config/config.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import type { Part } from '#agent/core/part.ts';
import { defaultPath } from '#agent/processes/launch.ts';
import { keepalivedConf, keepalivedScript } from './keepalived-files.ts';

export const keepalivedProcess = 'keepalived';

interface Options extends Pick<AgentInterfaces, 'clock' | 'files' | 'floatingNetwork' | 'localNetwork' | 'processes'> {
  config: AgentConfig;
  onChange: () => void;
}

/** What a pass knows. `hasIdentity`: false if it has found that controllers refuse the node. */
interface Known {
  floating: IngressTable['floating'];
  process: ObservedProcess | undefined;
  hasIdentity: boolean;
  full: boolean;
}

const lookEveryMs = 500;
const networksEveryMs = 5000;
const stopS = 5;

function startedFor(process: ObservedProcess | undefined): KeepalivedView['started'] {
  const { address, device, held } = process?.spec.labels ?? {};
  return address && device && held ? { address, held: { address: held, device } } : undefined;
}

export class Keepalived implements Part {
  readonly #options: Options;
  readonly #directory: string;
  /** When the ingress record last had each peer. */
  #peers: ReadonlyMap<string, number> = new Map();
  #networks: { found: KeepalivedView['networks']; atMs: number } | undefined;
  #isRefused: boolean | undefined;
  #loaded: KeepalivedConfig | undefined;
  #timer: Timer | undefined;
  #stoppedPid: number | undefined;
  #last: { known: Known; view: KeepalivedView } | undefined;

  constructor(options: Options) {
    this.#options = options;
    this.#directory = pathsOf(options.config.data_dir).keepalived;
  }

  /**
   * Returns the state of keepalived and of the floating address; undefined if the node has neither. While it has one, a
   * timer watches them and starts a pass after a change.
   */
  async observe(known: Known): Promise<KeepalivedView | undefined> {
    const { clock, config, files } = this.#options;
    if (!known.floating && !known.process) {
      this.close();
      return undefined;
    }
    // An agent that starts after the deletion of its node knows that only from the disk.
    if (known.full || this.#isRefused !== false)
      this.#isRefused = (await hasJoined(config, files, clock)) === 'invalid';
    this.#last = { known, view: await this.#readView(known) };
    this.#timer ??= repeat(clock, lookEveryMs, 'keepalived', () => this.#watch());
    return this.#last.view;
  }

  /** Checks whether this agent has asked the process to exit, which is then no crash. */
  wasStopped({ pid }: ObservedProcess): boolean {
    return pid === this.#stoppedPid;
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Starts keepalived with this configuration. With `checksAddress`, throws `conflict` if a device has the address. */
  async run(config: KeepalivedConfig, checksAddress: boolean): Promise<void> {
    const { files, floatingNetwork, processes } = this.#options;
    const directory = this.#directory;
    await this.#release();
    if (checksAddress && (await floatingNetwork?.isInUse(config.held)))
      throw new PhotonError('conflict', `${config.address} is in use`);
    // With the pid files of an earlier boot, keepalived may refuse to start.
    await files.remove(directory);
    await this.#write(config);
    const paths = [
      `--use-file=${directory}/keepalived.conf`,
      `--pid=${directory}/main.pid`,
      `--vrrp_pid=${directory}/vrrp.pid`,
    ];
    await processes.start({
      name: keepalivedProcess,
      command: 'keepalived',
      args: ['--vrrp', '--dont-fork', '--log-console', '--no-syslog', ...paths],
      env: { PATH: defaultPath },
      hasLogRelay: true,
      labels: { address: config.address, held: config.held.address, device: config.held.device },
    });
    this.#loaded = config;
  }

  async reload(config: KeepalivedConfig): Promise<void> {
    // The operator restarts the agent after a fix of the command.
    if (!this.#loaded) await this.#options.files.remove(`${this.#directory}/failed`);
    await this.#write(config);
    await this.#options.processes.signal(keepalivedProcess, 'SIGHUP');
    this.#loaded = config;
  }

  /**
   * Stops keepalived and removes the floating address, so that another node takes it over. In a shutdown, the log
   * stays.
   */
  async stop(isForShutdown: boolean): Promise<void> {
    const { files, processes } = this.#options;
    this.#stoppedPid = this.#last?.known.process?.pid;
    await processes.stop(keepalivedProcess, 'SIGTERM', stopS);
    await this.#release();
    await files.remove(this.#directory);
    if (!isForShutdown) await processes.remove(keepalivedProcess);
  }

  async #write(config: KeepalivedConfig): Promise<void> {
    const script = `${this.#directory}/steps.sh`;
    await this.#options.files.write(script, keepalivedScript(config), 0o600);
    await this.#options.files.write(`${this.#directory}/keepalived.conf`, keepalivedConf(config, script), 0o600);
  }

  /** Removes the address that a killed keepalived has left. */
  async #release(): Promise<void> {
    const process = (await this.#options.processes.list()).find(({ name }) => name === keepalivedProcess);
    const held = startedFor(process)?.held;
    if (held && !process?.isOfLastBoot) await this.#options.floatingNetwork?.remove(held);
  }

  async #watch(): Promise<void> {
    const last = this.#last;
    if (last && !sameJson(await this.#readView(last.known), last.view)) this.#options.onChange();
  }

  /** Observes keepalived: its state files, the machine's networks, and whether this node has the floating address. */
  async #readView({ floating, hasIdentity, process }: Known): Promise<KeepalivedView> {
    const { clock, config, files, floatingNetwork, localNetwork } = this.#options;
    const nowMs = clock.monotonic();
    const peers = floating?.peers ?? [];
    this.#peers = recentPeers(this.#peers, peers, nowMs);
    if (!this.#networks || nowMs - this.#networks.atMs >= networksEveryMs) {
      const all = (await localNetwork?.interfaces()) ?? [];
      this.#networks = {
        found: all.flatMap(({ cidrs, isEthernet, name }) => cidrs.map((cidr) => ({ device: name, cidr, isEthernet }))),
        atMs: nowMs,
      };
    }
    const [state, moved, failed, caddyCheck, sidecarCheck] = await Promise.all(
      ['state', 'moved', 'failed', 'answers.passed', 'sidecar.passed'].map((name) =>
        files.read(`${this.#directory}/${name}`),
      ),
    );
    const serves = caddyCheck !== undefined && (sidecarCheck !== undefined || this.#loaded?.sidecarPort === undefined);
    const started = startedFor(process);
    return {
      command: config.floating?.command,
      networks: this.#networks.found,
      leftPeers: [...this.#peers.keys()].filter((peer) => !peers.includes(peer)),
      isRefused: !hasIdentity || this.#isRefused === true,
      started,
      loaded: this.#loaded,
      hasAddress: started !== undefined && (await floatingNetwork?.has(started.held)) === true,
      isFit: serves && (state === 'MASTER\n' || state === 'BACKUP\n'),
      isMoved: moved !== undefined,
      failure: failed?.trim().replaceAll(/\s+/g, ' ').slice(-300),
    };
  }
}
