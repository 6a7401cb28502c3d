// The protocol between agents and the controller's API: JSON over HTTPS. Both sides import this.
//   GET  /v1/health         anyone                               → 200 {status: 'ok'}
//   GET  /v1/ca             anyone                               → 200 TrustAnswer
//   POST /v1/join           JoinRequest; a token, or none        → 200 JoinAnswer, 202 WaitingAnswer, 428
//     KeyNeededAnswer
//   GET  /v1/cluster        with a node's certificate            → 200 ClusterFacts
//   POST /v1/certificates   CertificateRequest; with a node's certificate → 200 CertificateAnswer
//   POST /v1/refusals       RefusalsReport; with a node's certificate → 204
//   POST /v1/debug          DebugReport; with a node's certificate → 204, when it is in the audit log
//   POST /v1/images         ImagesRequest; with a node's certificate → 200 ImagesAnswer
//   POST /v1/image-sources  ImageSourcesRequest; with a node's certificate → 200 {sources: ImageSource[]}
//   POST /v1/volumes        VolumeReport; with a node's certificate → 204, when it is in the audit log
//   POST /v1/pushes         PushReport; with a node's certificate → 204, when it is in the audit log
//   POST /v1/log-batches    {streams: LogStream[]} (src/plan/logs/forwarding.ts); with a node's certificate → 200
//     Delivery
//   POST /v1/addresses      AddressesRequest; with a node's certificate → 200 {addresses: NodeAddress[]}
//   POST /v1/instance-secrets  InstanceSecretsRequest; with a node's certificate → 200 InstanceSecretsAnswer
//   POST /v1/registry-login LoginRequest; with a node's certificate → 200 ClusterLogin
//   POST /v1/route-secrets  RouteSecretRequest; with a node's certificate → 200 RouteSecretAnswer
//   POST /v1/backup-keys    BackupKeysRequest; with a node's certificate → 200 BackupKeysAnswer
//   GET  /v1/repository     BackupKeysRequest as the query; with a node's certificate → 101, then `repositoryProtocol`
//   POST /v1/secrets        SecretsRequest, PublicKeyRequest or DigestsRequest; with a user's certificate → 200
//     SecretsAnswer
//   POST /v1/master-key     KeyRequest (src/plan/secrets/master-keys.ts); with a user's certificate → 200 KeyAnswer
//   POST /v1/peer-key       {id}; with a controller's certificate → 200 {key}, in hex
// An error is {code, message, request_id}. 400 and 413 explain the fault; 401 and 403 do not, except
// `identity_revoked`, for a node with a revoked certificate.
import type { ImageAnswer } from '#plan/core/cluster/snapshot.ts';
import type { LoginTest } from '#model/secrets/secrets.ts';
import type { ServiceTag } from '#plan/secrets/registry-logins.ts';
import type { Peer } from '#model/core/generated.ts';

export const paths = {
  health: '/v1/health',
  ca: '/v1/ca',
  cluster: '/v1/cluster',
  join: '/v1/join',
  certificates: '/v1/certificates',
  refusals: '/v1/refusals',
  debug: '/v1/debug',
  images: '/v1/images',
  imageSources: '/v1/image-sources',
  volumes: '/v1/volumes',
  pushes: '/v1/pushes',
  logBatches: '/v1/log-batches',
  addresses: '/v1/addresses',
  instanceSecrets: '/v1/instance-secrets',
  login: '/v1/registry-login',
  routeSecrets: '/v1/route-secrets',
  backupKeys: '/v1/backup-keys',
  repository: '/v1/repository',
  secrets: '/v1/secrets',
  masterKey: '/v1/master-key',
  keyOfPeer: '/v1/peer-key',
} as const;

/** The roots to trust, all in one PEM; they change during a CA rotation. */
export interface TrustAnswer {
  bundle_pem: string;
}

/** How to reach the cluster, for a machine that has joined. */
export interface ClusterFacts {
  cluster_id: string;
  environment: string;
  /** Endpoints of the store. */
  endpoints: string[];
  /** `https://HOST:PORT` of every live controller. */
  controllers: string[];
  /** A machine that joins hardens itself. */
  hardened?: true;
}

/** A machine asks to become a node, and for a certificate for the key in `csr_pem`. */
export interface JoinRequest {
  /** `{token_id}.{secret}`; without it, an operator must approve the machine. */
  token?: string;
  /** The requested id; by default the id in the token, else the host name. */
  node_id?: string;
  machine_id: string;
  hostname: string;
  /** Address for other nodes; by default the address that the controller sees. */
  ip?: string;
  capacity?: { cpu_millicores?: number; memory_bytes?: number };
  /** Its public key. Only after a `KeyNeededAnswer`, once the machine has checked that it can run WireGuard. */
  wireguard_key?: string;
  csr_pem: string;
}

/** A new certificate for the key of the request, with the roots that verify it. */
export interface CertificateAnswer extends TrustAnswer, Pick<ClusterFacts, 'controllers'> {
  cert_pem: string;
  /** Intermediate authorities up to the root. */
  chain_pem: string;
}

/** The machine is admitted: its node id, its first certificate, and how to reach the cluster. */
export interface JoinAnswer extends CertificateAnswer, ClusterFacts {
  node_id: string;
  /** The node's address in the mesh, and all peers with itself. */
  wireguard?: { range: string; address: string; peers: Peer[] };
}

/** Sent with the status 428: the cluster has a WireGuard mesh, so the machine must ask again with a key. */
export interface KeyNeededAnswer {
  wireguard_range: string;
}

/** Sent with the status 202: the machine waits for an operator's approval. */
export interface WaitingAnswer {
  /** Seconds until the next request with the same key, while an operator has not decided. */
  retry_after_s: number;
  /** Of the machine's public key, as `node list --pending` shows it. */
  key_sha256: string;
}

/** Without a service: renews the calling node's own certificate. */
export interface CertificateRequest {
  service?: string;
  csr_pem: string;
  /** Fingerprint of the certificate to replace, which stays in use until then. */
  in_use_sha256?: string;
}

/** Handshakes that the sidecars of a node refused, counted by service, peer and reason. */
export interface RefusalsReport {
  refusals: { service: string; peer?: string; reason: string; count: number }[];
}

/** A user opens a terminal beside an instance of the calling node. */
export interface DebugReport {
  user: string;
  service: string;
  instance_id: string;
  /** The command line, perhaps shortened. */
  command: string;
}

/** Images that the calling node would remove. */
export interface ImagesRequest {
  /** At most `maxImages` names. */
  images: string[];
}

/** Which images of the request the node must keep. */
export interface ImagesAnswer {
  /** Those that the cluster needs; absent if this controller does not know that now. */
  needed?: string[];
}

export const maxImages = 100;

/** Asks which agents may send an image to a node. Both the receiver and the sender ask. */
export interface ImageSourcesRequest {
  /** Its id. */
  image: string;
  receiver: string;
}

/** A user deletes a volume of the calling node. */
export interface VolumeReport {
  user: string;
  volume: string;
}

/** A user sends an image to the calling node. */
export interface PushReport {
  user: string;
  /** Its id. */
  image: string;
  /** Its name on the user's machine. */
  name: string;
}

/** An instance that is assigned to the calling node. */
export interface InstanceSecretsRequest {
  service: string;
  instance_id: string;
}

/** The versions that its assignment names now. Values are in base64. */
export interface InstanceSecretsAnswer {
  secrets: { name: string; version: string; value: string }[];
}

/**
 * restic's REST protocol, and one more path. It needs an upgrade, because other requests must arrive within seconds.
 * `unfinished`: the status for `open` if restic could not reach the target. It is below 500, because an order must fail
 * then. `missing`: the status if the repository does not exist.
 */
export const repositoryProtocol = { name: 'restic', open: '/open', unfinished: 408, missing: 410 } as const;

/** An order of the calling node that names a repository. */
export interface BackupKeysRequest {
  order_id: string;
}

/** `secrets`: those of the order's app. */
export interface BackupKeysAnswer extends InstanceSecretsAnswer {
  keys: { password: string };
}

/** Each peer is `NODE`, or `NODE/SERVICE/INSTANCE` for the mesh port of an instance there too. */
export interface AddressesRequest {
  peers: readonly string[];
}

export interface NodeAddress {
  node_id: string;
  ip: string;
  ports: number[];
}

/**
 * The node gets a login only for the registry of this instance's image. With `stack`, a builder gets each login of a
 * stack in git.
 */
export type LoginRequest = (LoginUser | { stack: string }) & { registry: string };

/** An instance of the node, or one of its orders. */
export type LoginUser = InstanceSecretsRequest | { service: string; order_id: string };

/** A version in the table of the calling node, or a certificate of the internal CA for one of its hosts. */
export type RouteSecretRequest = { scope: string; name: string; version: string } | { host: string; csr_pem: string };

/** The secret or the certificate, in base64. */
export interface RouteSecretAnswer {
  value: string;
}

/**
 * What a user asks about one secret. `version` and `fingerprints` only compute hashes of `value`, which is in base64.
 * `root` gives the certificate of the internal CA. The `value` of `test` is a `Trial` in JSON.
 */
export interface SecretsRequest {
  action: 'version' | 'fingerprints' | 'create' | 'set' | 'stage' | 'read' | 'delete' | 'root' | 'test';
  scope: string;
  name: string;
  value?: string;
  /** `value` is encrypted to the cluster's public key. */
  is_encrypted?: boolean;
  /** A deployer has chosen `value`, even if an operator stores it. */
  by_deployer?: boolean;
  version?: string;
}

/** Every user may ask for the key to which values are encrypted. */
export interface PublicKeyRequest {
  action: 'public-key';
}

/** Asks what tags name now, with the registry logins of a stack. */
export interface DigestsRequest {
  action: 'digests';
  stack: string;
  tags: readonly ServiceTag[];
}

/** In one `DigestsRequest`. The controller asks for all of them at once. */
export const maxTags = 16;

export interface SecretsAnswer extends LoginTest {
  /** In the order of the tags. */
  digests?: ImageAnswer[];
  version?: string;
  variables?: Record<string, string>;
  changed?: boolean;
  /** Why a registry login was saved without a check. */
  unchecked?: string;
  value?: string;
  public_key?: string;
}

/** Of a request or an answer with one value. */
export const secretMessageBytes = 700_000;
