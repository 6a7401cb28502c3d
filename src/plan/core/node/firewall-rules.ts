// The rules of a node's firewall, as data. The planner decides on these, and the agent renders them for nftables when
// it writes them.
// The planner sorts each list whose order means nothing, so that equal rules are equal as JSON.

/** A TCP port at an address of this machine. */
export interface Port {
  address: string;
  port: number;
}

/**
 * Who may connect to a port, and who may accept connections there. Root, the agent and the sidecars are the trusted
 * users.
 */
export interface PortRule extends Port {
  /**
   * At the port of a sidecar, only trusted users may accept. At that of an app with `callerUid`, that user may too. The
   * rule for an app covers all addresses: some apps listen on all, although `HOST` names one.
   */
  listener: 'app' | 'sidecar';
  /** Only this user may accept, not even root. */
  listenerUid?: number | undefined;
  /** Only trusted users and `callerUid` may connect. */
  isPrivate: boolean;
  callerUid?: number | undefined;
  /**
   * So may all users of the machine outside of `processUids`: the agent does not know the user of an app that it has
   * not started.
   */
  isCallerUnknown?: boolean;
}

/** A range of user ids, with both ends. */
export interface UidRange {
  from: number;
  to: number;
}

/** The bridge of a service. */
export interface BridgeRule {
  bridge: string;
  /** CIDR. */
  subnet: string;
  gateway: string;
  ipv6?: { subnet: string; gateway: string } | undefined;
  /** The address of its sidecar, if that is the gateway of another bridge. */
  sidecar?: string | undefined;
  /** Where its sidecar accepts connections to virtual addresses, and DNS queries. */
  namesPort?: number | undefined;
  /** Whether its containers reach no other network. */
  isInternal?: boolean;
  /** Whether they reach nothing on the machine but their sidecar's DNS server and the addresses of services. */
  isIsolated?: boolean;
  /** Whether they reach a cloud's metadata service. */
  hasMetadata?: boolean;
  /** They reach only these TCP and UDP ports of the machine. Absent: all that it opens to the network. */
  onlyPorts?: readonly number[];
  /** If it is set, they reach only DNS, the web servers of the internet, and these TCP ports at IPv4 addresses. */
  onlyWebAnd?: readonly Port[];
}

/** A service that calls by name from the host network. */
export interface NamedCaller {
  /** The service's virtual address, by which the sidecar knows it. */
  address: string;
  namesPort: number;
}

/** A cgroup of version 2. */
export interface Cgroup {
  /** Below /sys/fs/cgroup. */
  path: string;
  /** Changes if the cgroup is created again. */
  id: string;
}

/** The containers of one service on the host network. */
export interface HostService {
  cgroup: Cgroup;
  /** Where its sidecar reaches the app. */
  appPorts: readonly Port[];
  /** Its control port, and those of its `upstreams`. */
  sidecarPorts: readonly Port[];
  /** Absent if it can't call by name. */
  caller?: NamedCaller | undefined;
}

/** Containers that accept no TCP connection. */
export interface ClosedApps {
  addresses: readonly string[];
  /** The paths of the cgroups of those on the host network. */
  cgroups: readonly string[];
}

/**
 * An extra port at the virtual address of a service. The sidecar sees only an address, so each such port leads `to` its
 * own.
 */
export interface ExtraPort extends Port {
  to: string;
  isUdp?: boolean;
}

/** A container's address, and its port if the called one changes. */
export interface Destination {
  address: string;
  port?: number;
}

/** The way from the virtual or fixed address of a service to containers. */
export interface LocalRoute {
  address: string;
  /** Bridges. */
  callers: readonly string[];
  /** TCP ports with their own destinations. Without any, the sidecar gets the call. */
  ports: readonly { port: number; to: readonly Destination[] }[];
  /** For all other ports. */
  others: readonly Destination[];
  /** Whether `others` also get UDP. TCP calls are then refused if there are no `others`. */
  isEveryPort: boolean;
}

/** Calls to other addresses than virtual ones that the sidecar gets. */
export interface Redirect {
  addresses: readonly string[];
  /** Bridges. */
  callers: readonly string[];
  /** `to`: the virtual address by which the sidecar knows the service and the port. */
  ports: readonly Omit<ExtraPort, 'address'>[];
  /** A virtual address at which the machine refuses all other ports. Without it, those calls continue unchanged. */
  refusedAt?: string;
}

/** The allowed calls of one bridge. An open call ends with its entry. */
export interface BridgeCalls {
  /** The bridges that may call it. */
  callers: readonly string[];
  /** The addresses of containers on other nodes that may call it, and that it may call. */
  remoteCallers: readonly string[];
  remoteTargets: string[];
  /** TCP ports that only the sidecar may call. */
  sidecarPorts: readonly number[];
  /** If set, only these TCP ports may be called. */
  onlyPorts?: readonly number[] | undefined;
}

/** The calls between containers that stay in the kernel (ADR 15, ADR 30). */
export interface LocalCallRules {
  bridges: Record<string, BridgeCalls>;
  /** The addresses of the containers of other nodes, as CIDR. */
  otherRanges: readonly string[];
  routes: LocalRoute[];
  redirects: Redirect[];
  /** Calls from `sources`, which are addresses or CIDR, arrive at the bridges `targets` from `address`. */
  fixedSources: readonly { address: string; sources: readonly string[]; targets: readonly string[] }[];
}

/** Everything in the agent's table. */
export interface FirewallRules {
  agentUid: number;
  /** Absent if the sidecars run as the agent's user. */
  sidecarUid?: number | undefined;
  /** The users that the agent gives to processes. */
  processUids: UidRange;
  /** Virtual addresses; absent if names are off. */
  range?: string | undefined;
  bridges: readonly BridgeRule[];
  /**
   * The addresses that other nodes accept as those of this node's containers, as CIDR. `except`: other networks of the
   * machine among them. Absent without WireGuard.
   */
  routedRange?: { range: string; except: readonly string[] } | undefined;
  ports: readonly PortRule[];
  /** Services of processes with a user of their own. */
  callers: readonly (NamedCaller & { uid: number })[];
  /** The users of WebAssembly modules, which connect only to the private ports of their own service. */
  moduleUids?: readonly number[];
  extraPorts: readonly ExtraPort[];
  /** Virtual addresses that refuse the ports which `extraPorts` does not have. */
  exactAddresses?: readonly string[];
  hostServices?: readonly HostService[];
  /** Port of the sidecar that answers processes without a service. */
  namesPort?: number | undefined;
  /** Bridges that lead to other machines. */
  uplinkBridges?: readonly string[];
  /** Whether Podman runs the containers. */
  hasPodman?: boolean;
  closedApps?: ClosedApps | undefined;
  /** Absent on a node without bridges. */
  localCalls?: LocalCallRules | undefined;
}
