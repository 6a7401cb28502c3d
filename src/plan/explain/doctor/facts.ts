// The facts that doctor checks, from this machine and from the store.
import type {
  BackupTarget,
  CertificateAuthorities,
  CertificateBinding,
  ClusterMeta,
  Controller,
  IssuedCertificate,
  MasterKeys,
  Node,
  RevokedCertificate,
} from '#model/core/generated.ts';
import type { StoreOperator } from '#plan/access/user-changes.ts';
import type { Known } from '#plan/core/finding.ts';
import type { IngressFacts, RouteAnswer } from './ingress.ts';
import type { OsFacts } from '#plan/reboots/needs-reboot.ts';
import type { Voter } from '#plan/reboots/impact.ts';
import type { StoreAccessFacts } from '#plan/explain/findings/facts.ts';
import type { ProxmoxFacts } from '#plan/install/facts.ts';
import type { PairFacts } from './pairs.ts';
import type { DataLoss } from './data-loss.ts';
import type { SinglePoint } from './single-points.ts';

/** Everything that `diagnose` reads. */
export interface DoctorFacts {
  nowMs: number;
  agent: Known<AgentFacts>;
  /** Absent if this machine has no CA directory. */
  authorities?: Known<DirectoryFacts>;
  store: StoreFacts;
  /** Absent if the audit log was not verified. */
  audit?: Known<AuditFacts> | undefined;
  /** Absent if the routes were not fetched. */
  ingress?: Known<readonly IngressFacts[]>;
  /** To a request for the floating address; absent if none was sent. */
  floatingAnswer?: RouteAnswer | undefined;
  pairs?: Known<PairFacts>;
  singlePoints?: Known<readonly SinglePoint[]>;
  dataLosses?: Known<readonly DataLoss[]>;
  /** By node. */
  systems?: Known<ReadonlyMap<string, Known<OsFacts>>>;
}

/** The result of `audit verify`. */
export interface AuditFacts {
  records: number;
  findings: readonly { fault: string }[];
}

/** A file that holds a key, or a directory above one. */
export interface FileFacts {
  path: string;
  directory: boolean;
  /** Permission bits. */
  mode: number;
  uid: number;
  /** Its group is that of the sidecars or of etcd, which may read it. */
  isForGroup?: boolean;
}

/** The files and settings of this machine's agent. */
export interface AgentFacts {
  nodeId: string;
  /** The expected owner of the files. */
  uid: number;
  secrets: Known<readonly FileFacts[]>;
  /** The keys of the admin, the store and the controller on this machine. They have various owners. */
  clusterKeys?: Known<readonly FileFacts[]>;
  /** Of the node, and of each service that has a sidecar. */
  holders: readonly HolderFacts[];
  /** Ids of the roots in the trust bundle. */
  roots: Known<readonly string[]>;
  machine: MachineFacts;
}

/** The certificate that this node or one of its services has on disk. */
export interface HolderFacts {
  kind: 'node' | 'service';
  name: string;
  /** Undefined if there is no complete certificate. */
  certificate: Known<OwnCertificate | undefined>;
}

/** A certificate that is in use here. */
export interface OwnCertificate {
  files: { cert: string; key: string };
  fingerprint: string;
  /** Milliseconds since 1970. */
  notBefore: number;
  notAfter: number;
  /** Id of its issuer, if it is stored with the certificate. */
  caId: string | undefined;
  keyFits: boolean;
  /** Why peers refuse it, apart from its validity period. */
  refusal: string | undefined;
}

/** The CA directory of this machine. */
export interface DirectoryFacts {
  path: string;
  uid: number;
  secrets: Known<readonly FileFacts[]>;
  /** The problem of each generation, by the id of its issuing CA; undefined if it can sign. */
  generations: ReadonlyMap<string, Known<string | undefined>>;
}

/** Each fact is unknown if this user may not read it. */
export interface StoreFacts {
  meta: Known<ClusterMeta | undefined>;
  /** The format that the meta record names, even if this version can't read the rest of it. */
  format?: number | undefined;
  authorities: Known<CertificateAuthorities | undefined>;
  revoked: Known<readonly RevokedCertificate[]>;
  nodes: Known<readonly Node[]>;
  controllers: Known<readonly Controller[]>;
  /** Nodes with living agents. */
  alive: Known<ReadonlySet<string>>;
  /** Whether the agent of this machine's node lives, which even that node may read. Absent without a node. */
  isOwnAgentAlive?: Known<boolean> | undefined;
  issued: Known<readonly IssuedCertificate[]>;
  nodeCertificates: Known<readonly CertificateBinding[]>;
  /** `NODE/SERVICE` of assignments, at least those of this node. */
  assigned: Known<ReadonlySet<string>>;
  backupTargets?: Known<readonly BackupTarget[]>;
  masterKeys?: Known<MasterKeys | undefined>;
  /** The configuration of etcd. */
  access: Known<StoreAccessFacts>;
  voters?: Known<readonly Voter[]> | undefined;
  /** Users with access; only this one if it may not list the others. */
  operators: Known<readonly StoreOperator[]>;
  /** Whether the store refuses all clients except root and processes of its own user. */
  isOwn: boolean;
  /** The client has only the rights of this machine's node: `nodes` has only that one. */
  isNode?: boolean;
  /** Keys of unreadable records. */
  broken: readonly string[];
}

/** What Docker says about itself. */
export interface DockerdFacts {
  version: string;
  /** The version of its runc, or `unknown`. */
  runc: string;
  liveRestore: boolean;
  missingLimits: string[];
  /** The agent's socket has refused a request that the agent does not need. */
  hasProxy?: boolean;
  hasUsernsRemap?: boolean;
}

/** What real packets to and from containers have shown. */
export interface Packets {
  /** Whether the agent finds the bridges of the engine's networks. */
  hasBridge: boolean;
  /** CIDR of all containers. */
  pool: string;
  /** Which callers have reached an app's port directly. */
  app: { byRoot: boolean; byUser: boolean; byService: boolean };
  /** Absent if no sidecar runs, because no service needs one. */
  names?: { resolves: boolean; calls: boolean };
  /** The chains of other programs that drop packets by default, at each hook. */
  droppingChains?: Record<'forward' | 'input', string[]>;
  /** `hosts`: other machines that this machine itself reaches. */
  outside: { hosts: readonly string[]; isReached: boolean };
}

/** `refusal`: why the engine created no network for the containers. */
export type Trial = Packets | { refusal: string; advice?: string | undefined };

/** The settings of this machine's kernel, Docker and systemd. */
export interface MachineFacts {
  /** Whether data_dir is in memory. */
  volatile: Known<boolean>;
  /**
   * Whether waiting connections survive the end of their listener (net.ipv4.tcp_migrate_req); undefined if the kernel
   * has no such setting.
   */
  migrates: Known<boolean | undefined>;
  /** Undefined if the agent does not use it. */
  dockerd: Known<DockerdFacts | undefined>;
  /** Whether the agent's rules are in nftables; `off`: by its configuration. Undefined if it runs no sidecars. */
  isolation: Known<'on' | 'missing' | 'off' | undefined>;
  /** Absent if the agent runs no containers behind its firewall. */
  trial?: Known<Trial>;
  /** By how much the clock has jumped ahead while the agent ran. Absent if it has returned, or NTP confirms it. */
  clockJumpMs?: number | undefined;
  /** Absent unless the machine is a host of Proxmox VE. */
  proxmox?: Known<ProxmoxFacts | undefined>;
  /** The agent's systemd unit; undefined if systemd does not run the agent. */
  unit: Known<{ name: string; killMode: string } | undefined>;
}
