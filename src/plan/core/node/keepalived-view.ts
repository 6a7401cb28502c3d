// What a node knows about its keepalived, and the configuration that it gives to it (ADR 29).

export interface KeepalivedConfig {
  /** The floating address, or a host name. */
  address: string;
  /** What keepalived adds to an interface while this node is the holder. */
  held: { address: string; device: string };
  /** This node's address for VRRP, and its interface. */
  ip: string;
  device: string;
  /** `isNeighbour`: no router is between the two nodes. */
  peers: readonly { address: string; isNeighbour: boolean }[];
  caddyPort: number;
  /** One of those to which Caddy passes requests; absent without routes. */
  sidecarPort: number | undefined;
  /** Absent unless this is the machine of a controller. */
  controllerPort: number | undefined;
  isDraining: boolean;
  /** Moves the address to this machine. */
  command: readonly string[] | undefined;
}

export interface KeepalivedView {
  /** `floating.command` of the agent's configuration. */
  command: readonly string[] | undefined;
  /** The IPv4 addresses of the interfaces that lead to other machines, such as `10.0.0.1/24`. */
  networks: readonly { device: string; cidr: string; isEthernet: boolean }[];
  /**
   * Peers that the ingress record had a moment ago. Their keepalived would take the address if it received no more
   * advertisements.
   */
  leftPeers: readonly string[];
  /** Controllers refuse the node's certificate, so the other nodes may have dropped it. */
  isRefused: boolean;
  /** What the process was started for. */
  started: Pick<KeepalivedConfig, 'address' | 'held'> | undefined;
  /** What this run of the agent has given to it. */
  loaded: KeepalivedConfig | undefined;
  /** The machine has the `held` address of `started`. */
  hasAddress: boolean;
  /** By keepalived's own state and checks, the interface is up, and Caddy and the sidecar respond. */
  isFit: boolean;
  /** The command has succeeded since this node became the holder. */
  isMoved: boolean;
  /** The end of the command's output, if its last run has failed. */
  failure: string | undefined;
}
