// The table of record kinds, one row per kind. Keys, validation, the command line and the documentation are derived
// from it.
import type * as t from './generated.ts';

/** Record type by kind. Manifests (`kind`) and the command line use the same names, in lower case. */
export interface RecordByKind {
  cluster: t.ClusterMeta;
  history: t.StoreHistory;
  node: t.Node;
  peer: t.Peer;
  'container-range': t.ContainerRange;
  liveness: t.Liveness;
  service: t.Service;
  grant: t.Grant;
  quota: t.Quota;
  stack: t.Stack;
  'stack-status': t.StackStatus;
  deployment: t.Deployment;
  'deployment-status': t.DeploymentStatus;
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
  takeover: t.Takeover;
  'job-run': t.JobRun;
  'job-output': t.JobOutput;
  controller: t.Controller;
  volume: t.Volume;
  'volume-order': t.VolumeOrder;
  'order-report': t.OrderReport;
  backup: t.Backup;
  archive: t.Archive;
  'backup-target': t.BackupTarget;
  'backup-request': t.BackupRequest;
  'stack-backup': t.StackBackup;
  user: t.User;
  credential: t.Credential;
  'login-budget': t.LoginBudget;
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
  catalog: t.Catalog;
  'alert-channel': t.AlertChannel;
  'alert-state': t.AlertState;
}
export type Kind = keyof RecordByKind;
export type AnyRecord = RecordByKind[Kind];

export interface KindInfo {
  /** Title of the schema, shown to users as the name of the record. */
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

const rows: Record<Kind, Pick<KindInfo, 'title' | 'path'> & Partial<KindInfo>> = {
  cluster: {
    title: 'ClusterMeta',
    schema: 'cluster-meta',
    path: 'meta',
    aliases: ['clustermeta', 'meta'],
    operator: true,
  },
  history: { title: 'StoreHistory', schema: 'store-history', path: 'history', aliases: ['storehistory'] },
  node: { title: 'Node', path: 'nodes/{node_id}', aliases: ['nodes'], operator: true },
  peer: { title: 'Peer', path: 'peers/{address}', aliases: ['peers'], operator: true },
  'container-range': { title: 'ContainerRange', path: 'ranges/{address}', aliases: ['ranges'] },
  liveness: { title: 'Liveness', path: 'liveness/{node_id}' },
  service: { title: 'Service', path: 'services/{name}', aliases: ['services', 'svc', 'job', 'jobs'], operator: true },
  grant: { title: 'Grant', path: 'grants/{service}', aliases: ['grants'], operator: true },
  quota: { title: 'Quota', path: 'quotas/{stack}', aliases: ['quotas'], operator: true },
  stack: { title: 'Stack', path: 'stacks/{stack}', aliases: ['stacks'], operator: true },
  'stack-status': { title: 'StackStatus', path: 'status/stacks/{stack}', aliases: ['stackstatus'] },
  deployment: { title: 'Deployment', path: 'deployments/{stack}/{number}' },
  'deployment-status': { title: 'DeploymentStatus', path: 'status/deployments/{stack}/{number}' },
  'service-status': { title: 'ServiceStatus', path: 'status/services/{service}', aliases: ['servicestatus', 'status'] },
  'call-target': { title: 'CallTarget', path: 'targets/{service}', aliases: ['targets'] },
  instance: {
    title: 'ServiceInstance',
    schema: 'service-instance',
    path: 'instances/{service}/{instance_id}',
    aliases: ['serviceinstance', 'instances'],
    operator: true,
  },
  'node-report': { title: 'NodeReport', path: 'reports/{node_id}/node', aliases: ['nodereport'] },
  'instance-report': {
    title: 'InstanceReport',
    path: 'reports/{node_id}/instances/{service}/{instance_id}',
    aliases: ['instancereport'],
  },
  assignment: { title: 'Assignment', path: 'assignments/{node_id}/{service}/{instance_id}', aliases: ['assignments'] },
  // Below the assignments, so that an agent gets both in order, with one watch and one permission. No service has an
  // underscore.
  'run-spec': {
    title: 'RunSpec',
    path: 'assignments/{node_id}/_specs/{service}/{spec_id}',
    aliases: ['runspec', 'run-specs'],
  },
  'volume-order': { title: 'VolumeOrder', path: 'orders/{node_id}/{order_id}', aliases: ['orders'] },
  'order-report': { title: 'OrderReport', path: 'reports/{node_id}/orders/{order_id}' },
  ingress: { title: 'IngressTable', schema: 'ingress-table', path: 'ingress/{node_id}', aliases: ['ingresstable'] },
  policy: {
    title: 'MTLSPolicy',
    schema: 'mtls-policy',
    path: 'mtls/policies/{policy_id}',
    aliases: ['mtlspolicy', 'policies'],
    operator: true,
  },
  calls: { title: 'SeenCalls', schema: 'seen-calls', path: 'reports/{node_id}/calls', aliases: ['seencalls'] },
  'tls-report': { title: 'TlsReport', path: 'reports/{node_id}/tls', aliases: ['tlsreport'] },
  'service-certificate': {
    title: 'CertificateBinding',
    schema: 'certificate-binding',
    path: 'mtls/certs/services/{service}',
  },
  'node-certificate': {
    title: 'CertificateBinding',
    schema: 'certificate-binding',
    path: 'mtls/certs/nodes/{node_id}',
  },
  'issued-certificate': { title: 'IssuedCertificate', path: 'mtls/issued/{service}/{node_id}', aliases: ['issued'] },
  'revoked-certificate': {
    title: 'RevokedCertificate',
    path: 'mtls/revoked/{fingerprint_sha256}',
    aliases: ['revoked'],
  },
  'client-certificate': {
    title: 'ClientCertificate',
    path: 'mtls/clients/{fingerprint_sha256}',
    aliases: ['clientcertificate'],
  },
  ca: { title: 'CertificateAuthorities', path: 'mtls/ca' },
  revision: {
    title: 'ServiceRevision',
    schema: 'service-revision',
    path: 'revisions/{service}/{revision}',
    aliases: ['servicerevision', 'revisions'],
  },
  event: { title: 'Event', path: 'events/{kind}/{id}/{reason}', aliases: ['events'] },
  move: { title: 'Move', path: 'moves/{service}/{move_id}', aliases: ['moves'] },
  rebalance: { title: 'Rebalance', path: 'rebalance' },
  reboot: { title: 'RollingReboot', path: 'reboot' },
  'database-change': { title: 'DatabaseChange', path: 'databases/{service}' },
  takeover: { title: 'Takeover', path: 'takeovers/{stack}', aliases: ['takeovers'] },
  'job-run': {
    title: 'JobRun',
    path: 'jobs/{service}/{run_id}',
    aliases: ['jobrun', 'runs', 'job-runs'],
    operator: true,
  },
  'job-output': { title: 'JobOutput', path: 'joboutput/{service}/{run_id}/{task}' },
  volume: { title: 'Volume', path: 'volumes/{service}/{slot}', aliases: ['volumes', 'vol'], operator: true },
  controller: { title: 'Controller', path: 'controllers/{controller_id}', aliases: ['controllers'] },
  backup: { title: 'Backup', path: 'backups/slots/{service}/{slot}', aliases: ['backups'] },
  archive: { title: 'Archive', path: 'backups/archives/{service}/{slot}', aliases: ['archives'] },
  'backup-target': { title: 'BackupTarget', path: 'backups/targets/{name}' },
  'backup-request': { title: 'BackupRequest', path: 'backups/requests/{service}/{request_id}' },
  'stack-backup': { title: 'StackBackup', path: 'backups/stacks/{stack}/{backup_id}' },
  user: { title: 'User', root: 'secrets', path: 'users/{name}', aliases: ['users'] },
  'login-budget': { title: 'LoginBudget', root: 'secrets', path: 'login-budgets/{budget}' },
  credential: { title: 'Credential', root: 'secrets', path: 'credentials/{type}/{id}' },
  oidc: { title: 'OidcSettings', root: 'secrets', path: 'oidc', operator: true },
  'join-token': { title: 'JoinToken', root: 'deployer', path: 'tokens/{token_id}', aliases: ['token', 'tokens'] },
  'waiting-machine': {
    title: 'WaitingMachine',
    root: 'deployer',
    path: 'waiting/{machine_id}',
    aliases: ['machine', 'waiting'],
  },
  'service-address': { title: 'ServiceAddress', path: 'addresses/{address}', aliases: ['addresses'] },
  'audit-record': { title: 'AuditRecord', root: 'deployer', path: 'audit/{writer}/{seq}' },
  'audit-head': { title: 'AuditHead', root: 'deployer', path: 'audit-heads/{writer}' },
  'master-keys': { title: 'MasterKeys', path: 'master-keys' },
  catalog: { title: 'Catalog', path: 'catalogs/{name}', aliases: ['catalogs'] },
  'alert-channel': { title: 'AlertChannel', path: 'alerts/channels/{name}' },
  'alert-state': { title: 'AlertState', path: 'alerts/state/{name}' },
  secret: { title: 'Secret', path: 'secrets/{scope}/{name}', aliases: ['secrets'] },
  'secret-value': { title: 'SecretValue', root: 'secrets', path: 'values/{scope}/{name}/{version}' },
  'api-request': { title: 'ApiRequest', root: 'secrets', path: 'requests/{person_sha256}/{key_sha256}' },
};

/** By default, a kind has the schema of its own name and no aliases, and only programs write it. */
export const kinds = Object.fromEntries(
  Object.entries(rows).map(([kind, row]): [string, KindInfo] => [
    kind,
    { schema: kind, aliases: [], operator: false, ...row },
  ]),
) as Readonly<Record<Kind, KindInfo>>;
