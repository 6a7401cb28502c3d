// What the node planner knows of the firewall and of virtual addresses. Plain data.
import type { UnitNetwork } from '#plan/core/unit.ts';
import type { Cgroup, FirewallRules, UidRange } from '#plan/core/node/firewall-rules.ts';

/** The firewall as the agent read it from the kernel. */
export interface FirewallView {
  /**
   * The agent's table in the kernel. `changed`: it is not as this agent wrote it, or another run of the agent wrote it.
   */
  table: 'absent' | 'changed' | 'current';
  /**
   * The last rules that this run of the agent wrote, and the virtual addresses that it made local. Absent: the rules
   * are unknown.
   */
  written?: { rules: FirewallRules; range?: string };
  /** Whether the virtual addresses belong to this machine. */
  isLocal: boolean;
  /** A network or address that this machine uses already, among the virtual addresses. */
  conflict?: string;
  /** Bridges that lead to other machines. */
  uplinkBridges?: readonly string[];
  /**
   * `closed`: Docker's chain lacks the rule for calls between its bridges. Absent if no engine has rules, and with
   * `cannotForward`.
   */
  forwarding?: 'closed' | 'open';
  /** This machine cannot forward such calls, or cannot list them. */
  cannotForward?: boolean;
  /** Docker's chains were there, and another program has removed them. */
  isDockerFlushed?: boolean;
  /** Podman runs the containers. It does not separate its networks. */
  hasPodman?: boolean;
}

/** The addresses of another node's containers, as a CIDR. */
export interface NodeRange {
  node: string;
  range: string;
}

/** The last known ranges of the nodes' containers. */
export interface ContainerRanges {
  /** Absent if this node's containers are not routed: it has no range, or its configuration names a pool. */
  own?: string;
  /** Sorted by node. `isDirect`: WireGuard has the range for the key of that node, and a current handshake with it. */
  others: readonly (NodeRange & { isDirect: boolean })[];
  /** Whether this node is in a WireGuard mesh. */
  hasWireguard: boolean;
  /** Ranges that overlap a network of this machine. They are not among `others`. Absent: none. */
  inUse?: readonly NodeRange[];
  /** The networks of this machine that overlap `own`, also its bridges. Only in a WireGuard mesh. Absent: none. */
  inOwn?: readonly string[];
}

/** A container has not reached its sidecar. */
export interface SidecarFailure {
  /** Whether its DNS query got a response. If so, its connection has failed. */
  resolves: boolean;
  /** The chains of other programs that drop incoming packets by default. */
  chains: string[];
}

/** Everything that `planFirewall` reads besides the instances. */
export interface FirewallSnapshot {
  /** Unknown if this agent may not read it, or has no `nft`. */
  view: { known: true; value: FirewallView } | { known: false; reason: string };
  /** CIDR of the virtual addresses. */
  range: string;
  agentUid: number;
  /** Absent if the sidecars run as the agent's user. */
  sidecarUid?: number;
  processUids: UidRange;
  /** Caddy's user, and the admin API of an external Caddy: `http://HOST:PORT` or `unix:PATH`. */
  caddy: { uid?: number; admin?: string };
  /** The bridges when the engine last answered; absent if only the table of a previous agent knows them. */
  lastNetworks?: readonly UnitNetwork[];
  /** Users of processes: `run.user` → uid. */
  users: ReadonlyMap<string, number>;
  /** The cgroups of containers on the host network, by name; unknown if the firewall can't use them. Absent: none. */
  cgroups?: { known: true; value: ReadonlyMap<string, Cgroup> } | { known: false; reason: string };
  /** Virtual addresses by service, and by extra port of a service (`back:9443`). */
  addresses: ReadonlyMap<string, string>;
  /** Virtual addresses at which only the ports in `addresses` lead to the service. Absent: none. */
  exactAddresses?: readonly string[];
  /** Absent: none. */
  fixedAddresses?: readonly FixedAddress[];
  /**
   * For calls that stay in the kernel: the allowed callers, and the instances. `isListed`: the store has listed these.
   * Absent: unknown.
   */
  local?: { callers: ByTarget; services: ReadonlyMap<string, CalledService>; isListed: boolean } | undefined;
  /** The nodes, also this one, to whose containers test packets do not get through. Absent: none. */
  blockedNodes?: readonly string[];
  /** The called nodes whose path loses large packets without an error. Absent: none. */
  lossyNodes?: readonly string[];
  /** Set while the tests from containers to their sidecar keep failing. */
  sidecarFailure?: SidecarFailure | undefined;
  /** The services whose own tests keep failing while those of others pass, sorted. Absent: none. */
  cutOffServices?: readonly string[];
  /**
   * The recent calls in the kernel, by the addresses of their containers. Only read while a node is blocked or lossy.
   */
  recentCalls?: readonly { caller: string; target: string }[];
  /** Absent: none. */
  ranges?: ContainerRanges;
  /** Docker's firewall backend is nftables. */
  hasNftablesBackend?: boolean;
  /** Port for names of each sidecar process. */
  namesPorts: ReadonlyMap<string, number>;
  /** Whether an operator has removed this node from the cluster. */
  isNodeDeleted: boolean;
  /** The machine's hosts file, and whether the names of services belong there. */
  hosts: { text: string; hasNames: boolean };
  /**
   * The file that containers have as /etc/resolv.conf, and the text of the machine's own. Undefined: missing or
   * unreadable.
   */
  resolvConf: { path: string; text: string | undefined; machine: string | undefined };
}

/** Service names, by the called service. */
export type ByTarget = ReadonlyMap<string, readonly string[]>;

/** The address at which the services `members` reach `service`, and from which they get its calls. */
export interface FixedAddress {
  address: string;
  service: string;
  members: readonly string[];
}

/** The ports that a container declares. */
export interface ContainerPorts {
  /** Whether its name leads to every port, as in a stack. */
  isEveryPort: boolean;
  /** Its main port, and the protocol there. */
  port: number | undefined;
  protocol: string | undefined;
  extra: readonly { port: number; protocol?: string }[];
}

/** An instance as the store shows it. */
export interface CalledInstance {
  id: string;
  node: string;
  /** `lost`: its node is, so that only a sidecar should try it. */
  phase: 'ready' | 'unready' | 'lost' | 'leaving';
  /** Of its container on another node, if that node routes calls to it. */
  address?: string;
  /** With `address`, unless only sidecars may call it. */
  ports?: ContainerPorts;
}

/** The instances of a service in the store. */
export interface CalledService {
  instances: readonly CalledInstance[];
  hasUnreadable: boolean;
  /** Whether callers prefer the instances of their site or their node. */
  prefersNear: boolean;
}
