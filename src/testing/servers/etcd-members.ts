// An etcd cluster of three members, each in a container with its own address on the test network.
// The address belongs to a second container, which only sleeps. If the member is killed, the address remains and resets
// connections, like a machine whose etcd has ended.
// Guarantees: when startMembers() resolves, all three are healthy and one leads. A killed and restarted member keeps
// its data and its address.
// Callers must: call `stop` before they remove the network.
import assert from 'node:assert/strict';
import type Docker from 'dockerode';
import type { StartedTestContainer } from 'testcontainers';
import { dockerClient } from '#agent/drivers/docker/client.ts';
import { run } from '#testing/cluster.ts';
import { noteContainers } from '#testing/containers.ts';
import { ensureEtcdImage, etcdImage } from '#testing/images.ts';
import { idOf } from '#testing/owned.ts';
import { createScratch, type Scratch, waitFor } from '#testing/scratch.ts';
import type { Net } from '#testing/net.ts';
import { containerOn } from '#testing/test-containers.ts';

const members = [1, 2, 3] as const;
const clientPort = 2379;
const peerPort = 2380;
/** Answers /health without TLS. */
const metricsPort = 2381;
/** The last byte of a member's address. */
const byteOf = (member: number): number => 200 + member;

const ownerLabel = 'photoncloud.etcd-of';

interface Engine {
  socketPath: string;
}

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
export async function startMembers(engine: Engine, net: Net, files?: string): Promise<EtcdMembers> {
  await ensureEtcdImage(engine);
  const scratch = await createScratch('etcd-members');
  const trio = new Members(engine, net, files, scratch);
  noteContainers(scratch.dir, engine.socketPath, `${ownerLabel}=${idOf(scratch.dir)}`);
  try {
    await trio.start();
  } catch (error) {
    await trio.stop();
    throw error;
  }
  return trio;
}

interface Status {
  Status: { header: { member_id: number }; leader: number };
}

class Members implements EtcdMembers {
  readonly endpoints: string[];
  readonly #engine: Engine;
  /** Member → its container with etcd. */
  readonly #containers = new Map<number, StartedTestContainer>();
  readonly #net: Net;
  readonly #scratch: Scratch;
  readonly #id: string;
  readonly #files: string | undefined;

  constructor(engine: Engine, net: Net, files: string | undefined, scratch: Scratch) {
    this.#files = files;
    this.#scratch = scratch;
    this.#id = idOf(scratch.dir);
    this.#engine = engine;
    this.#net = net;
    this.endpoints = members.map((member) => this.#client(member));
  }

  async start(): Promise<void> {
    for (const member of members) this.#containers.set(member, await this.#startMember(member));
    await waitFor('three healthy etcd members and a leader', async () => {
      for (const member of members) await this.#healthy(member);
      return this.#leader();
    });
  }

  async killLeader(): Promise<number> {
    const leader = await waitFor('an etcd leader', () => this.#leader());
    await this.#inDocker(this.#container(leader)).kill({ signal: 'KILL' });
    await waitFor('another etcd leader', async () => {
      const now = await this.#leader();
      return now !== undefined && now !== leader;
    });
    return leader;
  }

  async restart(member: number): Promise<void> {
    await this.#container(member).restart();
    await waitFor(`etcd member ${member} to be healthy`, () => this.#healthy(member));
  }

  stop(): Promise<void> {
    return this.#scratch.close();
  }

  async #startMember(member: number): Promise<StartedTestContainer> {
    const labels = { [ownerLabel]: this.#id };
    const sleeper = await containerOn(this.#engine, etcdImage);
    const machine = await sleeper
      .withLabels(labels)
      .withNetworkMode('none')
      .withEntrypoint(['/busybox', 'sleep', '86400'])
      .start();
    const { State } = await this.#inDocker(machine).inspect();
    await this.#net.plug(State.Pid, byteOf(member));

    const etcd = await containerOn(this.#engine, etcdImage);
    if (this.#files !== undefined)
      etcd.withBindMounts([{ source: `${this.#files}/${this.#address(member)}`, target: '/tls', mode: 'ro' }]);
    return etcd
      .withLabels(labels)
      .withNetworkMode(`container:${machine.getId()}`)
      .withCommand(this.#arguments(member))
      .start();
  }

  #container(member: number): StartedTestContainer {
    return this.#containers.get(member) ?? assert.fail(`etcd has no member ${member}`);
  }

  /** testcontainers neither sends signals nor knows the pid. */
  #inDocker(container: StartedTestContainer): Docker.Container {
    return dockerClient({ socketPath: this.#engine.socketPath }).getContainer(container.getId());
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
