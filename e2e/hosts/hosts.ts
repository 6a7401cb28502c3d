// Simulates machines with network namespaces, each with its own Docker engine, agent, mesh agent and Caddy. Beside them run an etcd of
// three members, and two controllers on this machine's address.
// Guarantees: each host can be cut off, slowed down and killed without the others; stop() removes everything.
// Callers must: call `stop`.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { type Cluster, type Place, startCluster } from '#e2e/harness/cluster.ts';
import { type DockerEngineHandle, startPrivateDocker } from '#e2e/harness/servers/dockerd.ts';
import { ensureBenchImage } from '#e2e/harness/images.ts';
import { type EtcdMembers, startMembers } from '#e2e/harness/servers/etcd-members.ts';
import { createNet, entering, type HostNet, type Net } from '#e2e/harness/net.ts';

export interface Host extends Place {
  readonly net: HostNet;
  readonly docker: DockerEngineHandle;
  /** Kills all processes and containers of the host. With `silent` it cuts the network first, like a power cut. */
  crash(silent?: boolean): Promise<void>;
}

export interface HostsScene {
  cluster: Cluster;
  store: EtcdMembers;
  hosts: Host[];
  net: Net;
  /** This machine's address on the hosts' network. */
  gateway: string;
  stop(): Promise<void>;
}

export interface HostsOptions {
  name: string;
  hosts: number;
  /** The hosts' /etc/resolv.conf; default: this machine's. Write to the file itself: the hosts do not see a replacement. */
  resolvConf?: string;
  /** Whether the hosts' engines manage iptables, as usual. `HostNet.heal` would remove their rules; default false. */
  hasFirewall?: boolean;
}

/** `engine` runs the etcd members. The hosts' engines have `benchImage`. */
export async function startHosts(engine: DockerEngineHandle, options: HostsOptions): Promise<HostsScene> {
  const steps: (() => Promise<void>)[] = [];
  const stop = async (): Promise<void> => {
    for (const step of steps.reverse().splice(0)) await step();
  };
  try {
    const net = await createNet();
    steps.push(() => net.remove());
    const engines: DockerEngineHandle[] = [];
    steps.push(async () => void (await Promise.all(engines.map((one) => one.stop()))));
    // Wait for all starts, including failed ones, so that `stop` finds every engine.
    const started = await Promise.allSettled(
      Array.from({ length: options.hosts }, (_, at) => startHost(net, at + 1, options, (one) => engines.push(one))),
    );
    const hosts = started.map((one) => {
      if (one.status === 'rejected') throw one.reason;
      return one.value;
    });
    const store = await startMembers(engine, net);
    steps.push(() => store.stop());
    const cluster = await startCluster({
      name: options.name,
      nodes: options.hosts,
      controllers: 2,
      places: hosts,
      endpoints: store.endpoints,
      controllerAddress: net.gateway,
    });
    steps.push(() => cluster.stop());
    return { cluster, store, hosts, net, gateway: net.gateway, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

async function startHost(
  network: Net,
  number: number,
  { resolvConf, hasFirewall = false }: HostsOptions,
  started: (engine: DockerEngineHandle) => void,
): Promise<Host> {
  const net = await network.addHost(`host${number}`, 10 + number);
  const enter = resolvConf === undefined ? entering(net.netns) : await enteringWith(net.netns, resolvConf);
  const docker = await startPrivateDocker({ enter, hasFirewall });
  started(docker);
  await ensureBenchImage(docker);
  return {
    ip: net.ip,
    enter,
    net,
    docker,
    crash: async (silent = false) => {
      if (silent) await net.cut();
      await Promise.all([docker.crash(), net.kill()]);
    },
  };
}

/** Command and first arguments that enter the namespace, with another /etc/resolv.conf. A process keeps it until the namespace ends. */
async function enteringWith(netns: string, resolvConf: string): Promise<string[]> {
  const script = 'mount --bind "$0" /etc/resolv.conf && echo mounted && exec sleep infinity';
  const [command, where] = entering(netns);
  const keeper = spawn(command, [where, 'unshare', '--mount', 'sh', '-c', script, resolvConf], { stdio: ['ignore', 'pipe', 'inherit'] });
  await Promise.race([
    once(keeper.stdout, 'data'),
    once(keeper, 'exit').then(() => Promise.reject(new Error(`could not mount ${resolvConf}`))),
  ]);
  return [command, where, `--mount=/proc/${keeper.pid}/ns/mnt`];
}
