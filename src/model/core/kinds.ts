// The table of record kinds, one row per kind. Keys, validation, the command line and the documentation are derived from it.
import type * as t from './generated.ts';

/** Record type by kind. Manifests (`kind`) and the command line use the same names, in lower case. */
export interface RecordByKind {
  cluster: t.ClusterMeta;
  history: t.StoreHistory;
  node: t.Node;
  peer: t.Peer;
  liveness: t.Liveness;
  service: t.Service;
  grant: t.Grant;
  quota: t.Quota;
  'service-status': t.ServiceStatus;
  'call-target': t.CallTarget;
  instance: t.ServiceInstance;
  'node-report': t.NodeReport;
  'instance-report': t.InstanceReport;
  assignment: t.Assignment;
  'run-spec': t.RunSpec;
  ingress: t.IngressTable;
  policy: t.MTLSPolicy;
  calls: t.SeenCalls;
  'tls-report': t.TlsReport;
  'service-certificate': t.CertificateBinding;
  'node-certificate': t.CertificateBinding;
  'issued-certificate': t.IssuedCertificate;
  'revoked-certificate': t.RevokedCertificate;
  'client-certificate': t.ClientCertificate;
  ca: t.CertificateAuthorities;
  revision: t.ServiceRevision;
  event: t.Event;
  move: t.Move;
  rebalance: t.Rebalance;
  reboot: t.RollingReboot;
  'database-change': t.DatabaseChange;
  'job-run': t.JobRun;
  'job-output': t.JobOutput;
  controller: t.Controller;
  volume: t.Volume;
  'volume-order': t.VolumeOrder;
  'order-report': t.OrderReport;
  backup: t.Backup;
  'backup-target': t.BackupTarget;
  'backup-request': t.BackupRequest;
  credential: t.Credential;
  oidc: t.OidcSettings;
  'join-token': t.JoinToken;
  'waiting-machine': t.WaitingMachine;
  'service-address': t.ServiceAddress;
  'audit-record': t.AuditRecord;
  'audit-head': t.AuditHead;
  secret: t.Secret;
  'secret-value': t.SecretValue;
  'master-keys': t.MasterKeys;
  'api-request': t.ApiRequest;
  'alert-channel': t.AlertChannel;
  'alert-state': t.AlertState;
}
export type Kind = keyof RecordByKind;
export type AnyRecord = RecordByKind[Kind];

export interface KindInfo {
  /** Title of the schema, shown to people as the name of the record. */
  title: string;
  /** File name in schemas/, without `.json`. */
  schema: string;
  /** Path below the cluster's prefix. `{field}` is replaced by the value of that field. */
  path: string;
  /** Set for records below another prefix than the cluster's. */
  root?: 'deployer' | 'secrets';
  aliases: readonly string[];
  /** Whether an operator writes records of this kind. */
  operator: boolean;
}

export const kinds = {
  cluster: { title: 'ClusterMeta', schema: 'cluster-meta', path: 'meta', aliases: ['clustermeta', 'meta'], operator: true },
  history: { title: 'StoreHistory', schema: 'store-history', path: 'history', aliases: ['storehistory'], operator: false },
  node: { title: 'Node', schema: 'node', path: 'nodes/{node_id}', aliases: ['nodes'], operator: true },
  peer: { title: 'Peer', schema: 'peer', path: 'peers/{address}', aliases: ['peers'], operator: true },
  liveness: { title: 'Liveness', schema: 'liveness', path: 'liveness/{node_id}', aliases: [], operator: false },
  service: { title: 'Service', schema: 'service', path: 'services/{name}', aliases: ['services', 'svc', 'job', 'jobs'], operator: true },
  grant: { title: 'Grant', schema: 'grant', path: 'grants/{service}', aliases: ['grants'], operator: true },
  quota: { title: 'Quota', schema: 'quota', path: 'quotas/{stack}', aliases: ['quotas'], operator: true },
  'service-status': {
    title: 'ServiceStatus',
    schema: 'service-status',
    path: 'status/services/{service}',
    aliases: ['servicestatus', 'status'],
    operator: false,
  },
  'call-target': { title: 'CallTarget', schema: 'call-target', path: 'targets/{service}', aliases: ['targets'], operator: false },
  instance: {
    title: 'ServiceInstance',
    schema: 'service-instance',
    path: 'instances/{service}/{instance_id}',
    aliases: ['serviceinstance', 'instances'],
    operator: true,
  },
  'node-report': {
    title: 'NodeReport',
    schema: 'node-report',
    path: 'reports/{node_id}/node',
    aliases: ['nodereport'],
    operator: false,
  },
  'instance-report': {
    title: 'InstanceReport',
    schema: 'instance-report',
    path: 'reports/{node_id}/instances/{service}/{instance_id}',
    aliases: ['instancereport'],
    operator: false,
  },
  assignment: {
    title: 'Assignment',
    schema: 'assignment',
    path: 'assignments/{node_id}/{service}/{instance_id}',
    aliases: ['assignments'],
    operator: false,
  },
  // Below the assignments, so that an agent gets both in order, with one watch and one permission. No service has an underscore.
  'run-spec': {
    title: 'RunSpec',
    schema: 'run-spec',
    path: 'assignments/{node_id}/_specs/{service}/{spec_id}',
    aliases: ['runspec', 'run-specs'],
    operator: false,
  },
  'volume-order': {
    title: 'VolumeOrder',
    schema: 'volume-order',
    path: 'orders/{node_id}/{order_id}',
    aliases: ['orders'],
    operator: false,
  },
  'order-report': {
    title: 'OrderReport',
    schema: 'order-report',
    path: 'reports/{node_id}/orders/{order_id}',
    aliases: [],
    operator: false,
  },
  ingress: { title: 'IngressTable', schema: 'ingress-table', path: 'ingress/{node_id}', aliases: ['ingresstable'], operator: false },
  policy: {
    title: 'MTLSPolicy',
    schema: 'mtls-policy',
    path: 'mtls/policies/{policy_id}',
    aliases: ['mtlspolicy', 'policies'],
    operator: true,
  },
  calls: { title: 'SeenCalls', schema: 'seen-calls', path: 'reports/{node_id}/calls', aliases: ['seencalls'], operator: false },
  'tls-report': { title: 'TlsReport', schema: 'tls-report', path: 'reports/{node_id}/tls', aliases: ['tlsreport'], operator: false },
  'service-certificate': {
    title: 'CertificateBinding',
    schema: 'certificate-binding',
    path: 'mtls/certs/services/{service}',
    aliases: [],
    operator: false,
  },
  'node-certificate': {
    title: 'CertificateBinding',
    schema: 'certificate-binding',
    path: 'mtls/certs/nodes/{node_id}',
    aliases: [],
    operator: false,
  },
  'issued-certificate': {
    title: 'IssuedCertificate',
    schema: 'issued-certificate',
    path: 'mtls/issued/{service}/{node_id}',
    aliases: ['issued'],
    operator: false,
  },
  'revoked-certificate': {
    title: 'RevokedCertificate',
    schema: 'revoked-certificate',
    path: 'mtls/revoked/{fingerprint_sha256}',
    aliases: ['revoked'],
    operator: false,
  },
  'client-certificate': {
    title: 'ClientCertificate',
    schema: 'client-certificate',
    path: 'mtls/clients/{fingerprint_sha256}',
    aliases: ['clientcertificate'],
    operator: false,
  },
  ca: { title: 'CertificateAuthorities', schema: 'ca', path: 'mtls/ca', aliases: [], operator: false },
  revision: {
    title: 'ServiceRevision',
    schema: 'service-revision',
    path: 'revisions/{service}/{revision}',
    aliases: ['servicerevision', 'revisions'],
    operator: false,
  },
  event: { title: 'Event', schema: 'event', path: 'events/{kind}/{id}/{reason}', aliases: ['events'], operator: false },
  move: { title: 'Move', schema: 'move', path: 'moves/{service}/{move_id}', aliases: ['moves'], operator: false },
  rebalance: { title: 'Rebalance', schema: 'rebalance', path: 'rebalance', aliases: [], operator: false },
  reboot: { title: 'RollingReboot', schema: 'reboot', path: 'reboot', aliases: [], operator: false },
  'database-change': { title: 'DatabaseChange', schema: 'database-change', path: 'databases/{service}', aliases: [], operator: false },
  'job-run': {
    title: 'JobRun',
    schema: 'job-run',
    path: 'jobs/{service}/{run_id}',
    aliases: ['jobrun', 'runs', 'job-runs'],
    operator: true,
  },
  'job-output': { title: 'JobOutput', schema: 'job-output', path: 'joboutput/{service}/{run_id}/{task}', aliases: [], operator: false },
  volume: { title: 'Volume', schema: 'volume', path: 'volumes/{service}/{slot}', aliases: ['volumes', 'vol'], operator: true },
  controller: { title: 'Controller', schema: 'controller', path: 'controllers/{controller_id}', aliases: ['controllers'], operator: false },
  backup: { title: 'Backup', schema: 'backup', path: 'backups/slots/{service}/{slot}', aliases: ['backups'], operator: false },
  'backup-target': { title: 'BackupTarget', schema: 'backup-target', path: 'backups/targets/{name}', aliases: [], operator: false },
  'backup-request': {
    title: 'BackupRequest',
    schema: 'backup-request',
    path: 'backups/requests/{service}/{request_id}',
    aliases: [],
    operator: false,
  },
  credential: { title: 'Credential', schema: 'credential', root: 'secrets', path: 'credentials/{type}/{id}', aliases: [], operator: false },
  oidc: { title: 'OidcSettings', schema: 'oidc', root: 'secrets', path: 'oidc', aliases: [], operator: true },
  'join-token': {
    title: 'JoinToken',
    schema: 'join-token',
    root: 'deployer',
    path: 'tokens/{token_id}',
    aliases: ['token', 'tokens'],
    operator: false,
  },
  'waiting-machine': {
    title: 'WaitingMachine',
    schema: 'waiting-machine',
    root: 'deployer',
    path: 'waiting/{machine_id}',
    aliases: ['machine', 'waiting'],
    operator: false,
  },
  'service-address': {
    title: 'ServiceAddress',
    schema: 'service-address',
    path: 'addresses/{address}',
    aliases: ['addresses'],
    operator: false,
  },
  'audit-record': {
    title: 'AuditRecord',
    schema: 'audit-record',
    root: 'deployer',
    path: 'audit/{writer}/{seq}',
    aliases: [],
    operator: false,
  },
  'audit-head': { title: 'AuditHead', schema: 'audit-head', root: 'deployer', path: 'audit-heads/{writer}', aliases: [], operator: false },
  'master-keys': { title: 'MasterKeys', schema: 'master-keys', path: 'master-keys', aliases: [], operator: false },
  'alert-channel': { title: 'AlertChannel', schema: 'alert-channel', path: 'alerts/channels/{name}', aliases: [], operator: false },
  'alert-state': { title: 'AlertState', schema: 'alert-state', path: 'alerts/state/{name}', aliases: [], operator: false },
  secret: { title: 'Secret', schema: 'secret', path: 'secrets/{scope}/{name}', aliases: ['secrets'], operator: false },
  'secret-value': {
    title: 'SecretValue',
    schema: 'secret-value',
    root: 'secrets',
    path: 'values/{scope}/{name}/{version}',
    aliases: [],
    operator: false,
  },
  'api-request': {
    title: 'ApiRequest',
    schema: 'api-request',
    root: 'secrets',
    path: 'requests/{person_sha256}/{key_sha256}',
    aliases: [],
    operator: false,
  },
} as const satisfies Record<Kind, KindInfo>;
