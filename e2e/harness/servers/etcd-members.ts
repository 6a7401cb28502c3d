// An etcd cluster of three members, each in a container with its own address on the test network.
// The address belongs to a second container, which only sleeps. If the member is killed, the address remains and resets
// connections, like a machine whose etcd has ended.
// Guarantees: when startMembers() resolves, all three are healthy and one leads. A killed and restarted member keeps
// its data and its address.
// Callers must: call `stop` before they remove the network.
import { run } from '#e2e/harness/cluster.ts';
import { noteContainers } from '#e2e/harness/containers.ts';
import { ensureEtcdImage, etcdImage } from '#e2e/harness/images.ts';
import { idOf } from '#e2e/harness/owned.ts';
import { createScratch, type Scratch, waitFor } from '#e2e/harness/scratch.ts';
import type { Net } from '#e2e/harness/net.ts';

const members = [1, 2, 3] as const;
const clientPort = 2379;
const peerPort = 2380;
/** Answers /health without TLS. */
const metricsPort = 2381;
/** The last byte of a member's address. */
const byteOf = (member: number): number => 200 + member;

export interface EtcdMembers {
  readonly endpoints: string[];
  /** Sends SIGKILL to the leader, and returns its number when another member leads. */
  killLeader(): Promise<number>;
  /** Starts a killed member again; resolves when it is healthy. */
  restart(member: number): Promise<void>;
  stop(): Promise<void>;
}

/** The endpoints of members with TLS, before they start. */
export const securedEndpoints = (net: Net): string[] =>
  members.map((member) => `https://${net.address(byteOf(member))}:${clientPort}`);

/** `files`: the members use TLS, with the files in its subdirectories, which have the names of their addresses. */
export async function startMembers(engine: { socketPath: string }, net: Net, files?: string): Promise<EtcdMembers> {
  await ensureEtcdImage(engine);
  const docker = async (...args: string[]): Promise<string> => {
    const out = await run('docker', ['-H', `unix://${engine.socketPath}`, ...args]);
    if (out.code !== 0) throw new Error(`docker ${args.join(' ')}: exit ${out.code}: ${out.stderr}`);
    return out.stdout.trim();
  };
  const scratch = await createScratch('etcd-members');
  const trio = new Members(docker, net, files, scratch);
  noteContainers(scratch.dir, engine.socketPath, trio.label);
  try {
    await trio.start();
  } catch (error) {
    await trio.stop();
    throw error;
  }
  return trio;
}

type DockerCommand = (...args: string[]) => Promise<string>;

interface Status {
  Status: { header: { member_id: number }; leader: number };
}

class Members implements EtcdMembers {
  readonly endpoints: string[];
  readonly #docker: DockerCommand;
  readonly #net: Net;
  readonly #scratch: Scratch;
  readonly #id: string;
  readonly #files: string | undefined;

  constructor(docker: DockerCommand, net: Net, files: string | undefined, scratch: Scratch) {
    this.#files = files;
    this.#scratch = scratch;
    this.#id = idOf(scratch.dir);
    this.#docker = docker;
    this.#net = net;
    this.endpoints = members.map((member) => this.#client(member));
  }

  get label(): string {
    return `photoncloud.etcd-of=${this.#id}`;
  }

  async start(): Promise<void> {
    for (const member of members) {
      const [name, machine] = [this.#name(member), this.#machine(member)];
      const flags = ['run', '-d', '--label', this.label];
      await this.#docker(
        ...flags,
        '--network',
        'none',
        '--name',
        machine,
        '--entrypoint',
        '/busybox',
        etcdImage,
        'sleep',
        '86400',
      );
      const pid = Number(await this.#docker('inspect', '--format', '{{.State.Pid}}', machine));
      await this.#net.plug(pid, byteOf(member));
      const tls = this.#files === undefined ? [] : ['-v', `${this.#files}/${this.#address(member)}:/tls:ro`];
      await this.#docker(
        ...flags,
        ...tls,
        '--network',
        `container:${machine}`,
        '--name',
        name,
        etcdImage,
        ...this.#arguments(member),
      );
    }
    await waitFor('three healthy etcd members and a leader', async () => {
      for (const member of members) await this.#healthy(member);
      return this.#leader();
    });
  }

  async killLeader(): Promise<number> {
    const leader = await waitFor('an etcd leader', () => this.#leader());
    await this.#docker('kill', '--signal', 'KILL', this.#name(leader));
    await waitFor('another etcd leader', async () => {
      const now = await this.#leader();
      return now !== undefined && now !== leader;
    });
    return leader;
  }

  async restart(member: number): Promise<void> {
    await this.#docker('start', this.#name(member));
    await waitFor(`etcd member ${member} to be healthy`, () => this.#healthy(member));
  }

  stop(): Promise<void> {
    return this.#scratch.close();
  }

  #name(member: number): string {
    return `photoncloud-etcd-${this.#id}-${member}`;
  }

  #machine(member: number): string {
    return `${this.#name(member)}-machine`;
  }

  #address(member: number): string {
    return this.#net.address(byteOf(member));
  }

  #client(member: number): string {
    return `${this.#files === undefined ? 'http' : 'https'}://${this.#address(member)}:${clientPort}`;
  }

  #arguments(member: number): string[] {
    const client = this.#client(member);
    const peer = (of: number): string => `http://${this.#address(of)}:${peerPort}`;
    const flags = {
      name: `m${member}`,
      'data-dir': '/data',
      'log-level': 'warn',
      logger: 'zap',
      'listen-client-urls': client,
      'advertise-client-urls': client,
      'listen-metrics-urls': `http://${this.#address(member)}:${metricsPort}`,
      'listen-peer-urls': peer(member),
      'initial-advertise-peer-urls': peer(member),
      'initial-cluster': members.map((of) => `m${of}=${peer(of)}`).join(','),
      'initial-cluster-token': this.#id,
      // Twice the defaults, because all programs share two cores.
      'heartbeat-interval': 200,
      'election-timeout': 2000,
      ...(this.#files !== undefined && {
        'cert-file': '/tls/server.crt',
        'key-file': '/tls/server.key',
        'trusted-ca-file': '/tls/client-ca.crt',
        'client-cert-auth': true,
      }),
    };
    return Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
  }

  async #healthy(member: number): Promise<boolean> {
    const answer = await fetch(`http://${this.#address(member)}:${metricsPort}/health`, {
      signal: AbortSignal.timeout(2_000),
    });
    const text = await answer.text();
    if (!text.includes('"true"')) throw new Error(`etcd member ${member}: ${text}`);
    return true;
  }

  /** Number of the leader; undefined if no reachable member leads. */
  async #leader(): Promise<number | undefined> {
    const statuses = await Promise.all(members.map((member) => this.#status(member)));
    const leads = statuses.findIndex(
      (status) => status !== undefined && status.Status.leader === status.Status.header.member_id,
    );
    return leads < 0 ? undefined : leads + 1;
  }

  async #status(member: number): Promise<Status | undefined> {
    const own = `${this.#files}/${this.#address(member)}`;
    const tls = ['--cacert', `${own}/client-ca.crt`, '--cert', `${own}/server.crt`, '--key', `${own}/server.key`];
    const limits = ['--command-timeout=1s', '--dial-timeout=1s', ...(this.#files === undefined ? [] : tls)];
    const out = await run(
      'etcdctl',
      ['--endpoints', this.#client(member), ...limits, 'endpoint', 'status', '-w', 'json'],
      {
        env: { ETCDCTL_API: '3' },
      },
    );
    return out.code === 0 ? (JSON.parse(out.stdout) as Status[])[0] : undefined;
  }
}
