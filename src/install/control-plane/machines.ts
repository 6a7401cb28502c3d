// Finds the machines that the operator names, and runs steps on them.
// Guarantees: reaches a member at the address that the store or the operator has named, never at one that a node only
// states.
// Callers must: call `close`.
import { isIPv4 } from 'node:net';
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Node } from '#model/core/generated.ts';
import { installPaths } from '#model/install/installation.ts';
import { clientUrl } from '#plan/install/control-plane.ts';
import { type Destinations, machineIdOf, openNodeShell, verifiedNodes } from '#install/ssh/destinations.ts';
import { checkDestination, openShell, quote, type RootShell } from '#install/ssh/shell.ts';
import { visible } from '#platform/terminal.ts';
import type { Steps } from './steps.ts';
import type { InstallContext } from '#install/context.ts';

/** However the move ends, systemd then starts the store that is complete, and the controller. */
const asMoveUnit = [
  'systemd-run --quiet --wait --pipe --collect --unit=photoncloud-move --setenv=HOME=/root',
  ...['chainfire', 'etcd', 'controller'].map(
    (name) => `--property='ExecStopPost=-systemctl start --no-block photoncloud-${name}'`,
  ),
].join(' ');

export class Machines {
  readonly #context: InstallContext & Destinations;
  readonly #sshUser: string | undefined;
  readonly #shells = new Map<string, RootShell>();
  /** By address: the destination that the operator has named. */
  readonly #destinations = new Map<string, string>();
  #nodes: Promise<Node[]> | undefined;

  constructor(context: InstallContext & Destinations, sshUser: string | undefined) {
    this.#context = context;
    this.#sshUser = sshUser;
  }

  async nodeAt(ip: string): Promise<Node | undefined> {
    return (await this.#readNodes()).find((node) => node.ip === ip);
  }

  /**
   * Returns the IP address for an address, a node id or an SSH destination, and remembers the destination for `shell`.
   * Throws `invalid_argument` if the name leads to no node, and `process_failed` if SSH fails.
   */
  async addressOf(name: string): Promise<string> {
    checkDestination(name);
    if (isIPv4(name)) return name;
    const host = name.replace(/^[^@]+@/, '');
    if (isIPv4(host)) {
      this.#destinations.set(host, name);
      return host;
    }
    const nodes = await this.#readNodes();
    const named = nodes.find((node) => node.node_id === name);
    if (named) return named.ip;
    const shell = await openShell(this.#context, name);
    this.#shells.set(name, shell);
    const machineId = await machineIdOf(shell);
    const node = nodes.find(({ machine_id: id }) => id === machineId);
    if (!node) throw noNode(name);
    this.#destinations.set(node.ip, name);
    return node.ip;
  }

  /**
   * Returns the root shell of a machine, and opens it at the first call. ssh and sudo may ask questions, so the first
   * call for each machine must run alone.
   */
  async shell(ip: string): Promise<RootShell> {
    const destination = this.#destinations.get(ip);
    const shell =
      this.#shells.get(destination ?? ip) ??
      (destination === undefined
        ? await openNodeShell(this.#context, (await this.nodeAt(ip)) ?? { ip, node_id: ip }, this.#sshUser)
        : await openShell(this.#context, destination));
    this.#shells.set(destination ?? ip, shell);
    return shell;
  }

  /** Runs a step on a machine. `members`: the addresses at which it reaches the store. */
  async step<Name extends keyof Steps>(
    ip: string,
    members: readonly string[],
    name: Name,
    input: Parameters<Steps[Name]>[1],
  ): Promise<Awaited<ReturnType<Steps[Name]>>> {
    const shell = await this.shell(ip);
    const flags = [
      '--config',
      '/dev/null',
      '--cluster',
      this.#context.clusterId,
      '--endpoints',
      members.map(clientUrl).join(),
    ];
    // A step of an interrupted command may still run. Other users must not open its lock.
    const lock = '/run/photoncloud-control-plane.lock';
    const command = `flock ${lock} ${installPaths.current}/photoncloud-ctl ${flags.map(quote).join(' ')} control-plane step`;
    const script = `(umask 077; : >>${lock}); exec ${name === 'move' ? asMoveUnit : ''} ${command}`;
    const output = await shell.run(script, JSON.stringify({ name, ip, input }));
    try {
      return JSON.parse(output.trim().split('\n').at(-1) ?? '');
    } catch {
      throw new PhotonError('process_failed', `could not read the result of the step ${name}`, { where: shell.name });
    }
  }

  /** Prints what happens on a machine. */
  say(ip: string, text: string): void {
    this.#context.terminal.err(`${visible(`${ip}  ${text}`)}\n`);
  }

  async close(): Promise<void> {
    await Promise.all([...this.#shells.values()].map((shell) => shell.close()));
  }

  #readNodes(): Promise<Node[]> {
    return (this.#nodes ??= verifiedNodes(this.#context));
  }
}

export const noNode = (name: string): PhotonError =>
  new PhotonError('invalid_argument', `${name} is not a node of this cluster with an IPv4 address`, {
    next: advise`Add it first: ${commandFor('addNodes', { hosts: [name] })}`,
  });
