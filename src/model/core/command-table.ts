// How the command line spells each command that advice or the dashboard names. `advice.ts` renders the rows.
// Guarantees: a test parses each row with the real command line, and compares its fields with the input of its
// operation (`src/cli/command-table.test.ts`).

export const programName = 'photoncloud-ctl';

/** The types of a field's value. `pairs` are written as `NAME=VALUE`. */
export interface FieldValues {
  text: string;
  number: number;
  texts: readonly string[];
  pairs: Readonly<Record<string, string | number>>;
  switch: boolean;
}

/** A field of a command's input. Without `flag`, it is an argument. */
export interface Field {
  type: keyof FieldValues;
  flag?: string;
  isRequired?: true;
  /** Precedes the value. */
  prefix?: string;
  /** Joins the items of a list. Without it, each item repeats the flag. */
  separator?: string;
  /** It is the command line of another program, so all flags precede the arguments. */
  isCommand?: true;
  /** The command handles it, and the input of its operation does not have it. */
  isCliOnly?: true;
}

/** The words of a command, with the flags that it always has, and its fields in the order of the command line. */
export type Spelling = readonly [words: string, fields?: Readonly<Record<string, Field>>];

const arg = { type: 'text', isRequired: true } as const;
const args = { type: 'texts', isRequired: true } as const;
/** A stack, for a command that takes a plain name for that of a service. */
const stackArg = { ...arg, prefix: 'stack/' } as const;
/** A service, for a command that takes a plain name for that of a stack. */
const serviceArg = { ...arg, prefix: 'service/' } as const;
const pairs = { type: 'pairs', isRequired: true } as const;
const optionalArg = { type: 'text' } as const;
const optionalArgs = { type: 'texts' } as const;
const programArgs = { type: 'texts', isCommand: true } as const;
const option = (flag: string) => ({ type: 'text', flag }) as const;
const requiredOption = (flag: string) => ({ type: 'text', flag, isRequired: true }) as const;
const numberOption = (flag: string) => ({ type: 'number', flag }) as const;
const repeatedOption = (flag: string) => ({ type: 'texts', flag }) as const;
const commaOption = (flag: string) => ({ type: 'texts', flag, separator: ',' }) as const;
const toggle = (flag: string) => ({ type: 'switch', flag }) as const;
const cliOnly = <const F extends Field>(field: F) => ({ ...field, isCliOnly: true }) as const;

const force = toggle('--force');
const confirm = toggle('--yes');
const inStack = option('--stack');
const prune = toggle('--prune');
const wait = cliOnly(toggle('--wait'));

/** The commands that call an operation, by its name. Their fields are a part of its input. */
// biome-ignore format: a table
export const operationCommands = {
  // Stacks
  approveCommit: ['stack approve', { stack: arg, commit: arg }],
  buildLog: ['logs --build', { stack: requiredOption('--stack') }],
  compareDeployments: ['stack diff', { stack: arg, from: { type: 'number' } }],
  connectStack: ['stack deploy', { stack: arg, url: requiredOption('--from'), ref: option('--ref'), path: option('--path'), files: repeatedOption('--file'), routes: repeatedOption('--host'), tokenFile: cliOnly(option('--token-file')), fingerprint: option('--host-key'), rehearse: cliOnly(toggle('--rehearse')), noRehearse: cliOnly(toggle('--no-rehearse')), prune }],
  deleteStack: ['stack delete', { stack: arg, confirm, purge: toggle('--purge'), networkDataIsDeleted: toggle('--network-data-is-deleted'), wait }],
  deployGenerated: ['stack deploy', { stack: arg, image: option('--image'), hosts: repeatedOption('--host'), prune }],
  disconnectStack: ['stack disconnect', { stack: arg }],
  exportStack: ['stack export', { stack: arg }],
  handBackStack: ['stack hand-back', { stack: arg, force }],
  listPreviews: ['stack previews', { stack: arg }],
  listStacks: ['stack list'],
  pauseStack: ['stack pause', { stack: arg }],
  pullStack: ['stack pull', { stack: arg, services: optionalArgs }],
  cloneStack: ['stack clone', { stack: arg, name: arg, backup: option('--backup'), allowInternet: toggle('--allow-internet') }],
  redeployStack: ['stack redeploy', { stack: arg }],
  restartStack: ['rollout restart', { stack: stackArg }],
  resumeStack: ['stack resume', { stack: arg }],
  rollbackStack: ['rollout undo', { stack: stackArg, to: numberOption('--to'), restoreEnv: repeatedOption('--restore-env'), restoreAllEnv: toggle('--restore-all-env'), prune, noBackup: toggle('--no-backup') }],
  setPreviews: ['stack previews', { stack: arg, state: arg, limit: numberOption('--limit'), dataFrom: option('--data-from') }],
  setTraefikRoutes: ['domain import-traefik', { stack: arg, off: toggle('--off') }],
  stackHistory: ['rollout history', { stack: stackArg }],
  stackStatus: ['stack status', { stack: arg }],
  stackVariables: ['env list', { stack: stackArg }],
  stackWebhook: ['stack webhook', { stack: arg, rotate: toggle('--rotate') }],
  startStack: ['stack start', { stack: arg }],
  stopStack: ['stack stop', { stack: arg, services: optionalArgs }],

  // Services and jobs
  pauseRollout: ['rollout pause', { service: arg }],
  promoteRollout: ['rollout promote', { service: arg }],
  readJobOutput: ['logs', { run: requiredOption('--run') }],
  restartService: ['rollout restart', { service: arg, keepsPin: toggle('--keep-image'), wait }],
  resumeRollout: ['rollout resume', { service: arg }],
  rolloutHistory: ['rollout history', { service: arg }],
  rolloutStatus: ['rollout status', { service: arg, wait }],
  runJob: ['job run', { job: arg }],
  scaleServices: ['scale', { replicas: pairs }],
  startService: ['stack start', { service: serviceArg }],
  stopRun: ['job stop', { run: arg }],
  stopService: ['stack stop', { service: serviceArg }],
  undoRollout: ['rollout undo', { service: arg, toRevision: option('--to') }],

  // Catalogs
  addCatalog: ['app catalog add', { url: arg, name: option('--name') }],
  deployApp: ['app update', { stack: arg, hosts: repeatedOption('--host'), prefer: option('--prefer'), prune }],
  removeCatalog: ['app catalog delete', { name: arg }],
  searchApps: ['app search', { words: optionalArgs }],
  updateCatalog: ['app catalog update', { name: arg }],

  // Records
  deleteRecords: ['delete', { kind: arg, ids: optionalArgs, force, wait }],
  describeRecords: ['describe', { kind: arg, ids: optionalArgs }],
  getRecords: ['get', { kind: arg, ids: optionalArgs, output: cliOnly(option('-o')) }],
  readForEdit: ['edit', { kind: arg, id: optionalArg, force }],

  // Secrets, grants and registries
  addGrant: ['cluster grant add', { services: args }],
  deleteSecret: ['secret delete', { name: arg, stack: inStack }],
  listLogins: ['cluster registry list'],
  listSecrets: ['secret list'],
  loginRegistry: ['cluster registry login', { registry: arg, username: requiredOption('--user'), stack: inStack }],
  logoutRegistry: ['cluster registry logout', { registry: arg, stack: inStack }],
  revokeGrant: ['cluster grant revoke', { service: arg }],
  rotateKey: ['secret rotate-key', { is_lost: toggle('--key-is-lost'), is_stolen: toggle('--key-is-stolen') }],
  setSecret: ['secret set', { name: arg, stack: inStack, file: cliOnly(option('--from-file')) }],
  showSecret: ['secret show', { name: arg, version: optionalArg, stack: inStack }],
  testLogin: ['cluster registry test', { registry: arg, stack: inStack }],
  unsealKey: ['cluster unseal'],

  // Volumes
  bindVolume: ['volume bind', { slot: arg, node: arg, machineIsOff: toggle('--machine-is-off'), force }],
  chooseVolume: ['volume choose', { name: arg, node: requiredOption('--node') }],
  copyVolume: ['volume copy', { name: arg, as: arg, node: requiredOption('--node') }],
  deleteVolume: ['volume delete', { name: arg, node: option('--node'), confirm }],
  listVolumes: ['volume list'],
  moveVolume: ['volume move', { name: arg, to: requiredOption('--to'), machineIsOff: toggle('--machine-is-off') }],
  releaseVolumes: ['volume release', { slots: args }],
  showVolume: ['volume show', { name: arg }],
  startEmpty: ['volume start-empty', { slots: arg }],
  startUnchecked: ['volume start-unchecked', { slots: arg }],

  // Backups
  addBackupTarget: ['backup target add', { name: arg, location: arg, region: option('--region'), hostKey: option('--host-key'), force, keepKeys: toggle('--keep-keys'), dropsRegion: cliOnly(toggle('--region=')) }],
  checkRecoveryKey: ['cluster check-recovery-key'],
  confirmRestore: ['cluster confirm-restore'],
  includeInBackups: ['backup include', { name: arg }],
  listBackups: ['backup list', { slots: optionalArg }],
  listBackupTargets: ['backup target list'],
  removeBackupTarget: ['backup target delete', { name: arg, force }],
  restoreBackup: ['backup restore', { slots: arg, snapshot: optionalArg, at: option('--at'), skipDamaged: toggle('--skip-damaged'), as: option('--as'), isMachineOff: toggle('--machine-is-off') }],
  restorePath: ['backup restore', { subject: arg, backup: optionalArg, path: requiredOption('--path'), at: option('--at'), target: option('--target') }],
  restoreRevision: ['backup restore', { slots: arg, at: option('--at'), toRevision: requiredOption('--to-revision') }],
  restoreStack: ['backup restore', { stack: arg, backup: optionalArg, at: option('--at'), withDeployment: toggle('--with-deployment'), isMachineOff: toggle('--machine-is-off') }],
  runBackup: ['backup run', { slots: arg }],
  runStackBackup: ['backup run', { stack: arg, pause: toggle('--pause') }],
  setBackupSchedule: ['backup schedule', { stack: arg, schedule: optionalArg, recover: toggle('--recover'), noRecover: toggle('--no-recover'), maxAge: option('--max-age') }],
  testBackupTarget: ['backup target test', { name: arg }],
  verifyStackBackup: ['backup verify', { stack: arg, backup: optionalArg }],

  // Databases
  allowDatabases: ['db allow', { server: arg, stack: arg }],
  createDatabaseServer: ['db create', { image: arg, name: arg, replicas: numberOption('--replicas'), stack: inStack, cpu: cliOnly(option('--cpu')), memory: cliOnly(option('--memory')), wait }],
  listDatabases: ['db list'],
  startDatabaseRestore: ['db restore', { server: arg, at: requiredOption('--at'), as: option('--as'), database: option('--database'), isMachineOff: toggle('--machine-is-off') }],
  startDatabaseRotation: ['db rotate', { server: arg }],
  startDatabaseUpgrade: ['db upgrade', { server: arg, image: arg }],

  // Routes and networks
  addDnsCertificate: ['domain cert add', { domains: args, provider: requiredOption('--dns'), file: cliOnly(requiredOption('--credentials')) }],
  addDevice: ['network peer add', { name: arg, user: option('--owner') }],
  deleteDnsCertificate: ['domain cert delete', { domain: arg }],
  deleteDevice: ['network peer delete', { name: arg }],
  enableNetwork: ['network enable'],
  explainPolicy: ['network policy explain', { source: arg, target: arg }],
  listDnsCertificates: ['domain cert list'],
  listHostCertificates: ['domain list'],
  readInternalRoot: ['domain root-ca'],
  setBaseDomain: ['domain base set', { domain: arg }],
  unsetBaseDomain: ['domain base unset'],
  suggestMissingPolicies: ['network policy suggest'],

  // Nodes
  approveMachine: ['node approve', { machine: arg, key: option('--key'), node: option('--node'), roles: commaOption('--roles'), replace: toggle('--replace') }],
  cordonNode: ['node cordon', { node: arg }],
  createToken: ['node token create', { node: option('--node'), roles: commaOption('--roles'), replace: toggle('--replace') }],
  deleteNode: ['node delete', { node: arg, force }],
  drainNode: ['node drain', { node: arg, force, withPaths: toggle('--with-paths'), wait }],
  finishUpgrade: ['cluster upgrade --finish'],
  labelNode: ['node label', { node: arg, set: pairs }],
  leaveNode: ['node leave', { node: arg }],
  listPendingMachines: ['node list --pending'],
  rejectMachine: ['node reject', { machine: arg }],
  resumeNode: ['node resume', { node: arg }],
  startRebalance: ['cluster rebalance', { withData: toggle('--with-data') }],
  uncordonNode: ['node uncordon', { node: arg }],

  // Certificates
  caRotationStatus: ['cluster cert rotate-ca --status'],
  listCertificates: ['cluster cert list'],
  renewCertificates: ['cluster cert renew', { holder: arg }],
  revokeCertificates: ['cluster cert revoke', { fingerprint: option('--fingerprint'), reason: requiredOption('--reason') }],

  // Users and tokens
  createApiToken: ['user token create', { role: option('--role'), stacks: repeatedOption('--stack'), ttl: cliOnly(option('--ttl')), name: option('--name') }],
  createLoginLink: ['cluster dashboard'],
  createPersonalToken: ['user token create --personal', { role: option('--role'), stacks: repeatedOption('--stack'), ttl: cliOnly(option('--ttl')), name: option('--name') }],
  deletePasskey: ['user passkey delete', { id: arg }],
  deleteUser: ['user delete', { name: arg, revokeCreated: toggle('--revoke-created') }],
  disableUser: ['user disable', { name: arg, revokeCreated: toggle('--revoke-created') }],
  endSession: ['user session revoke', { id: arg }],
  inviteUser: ['user invite', { name: arg, roles: repeatedOption('--role'), reset: toggle('--reset') }],
  listApiTokens: ['user token list'],
  verifyAudit: ['user audit verify'],
  listAudit: ['user audit list', { actor: option('--actor'), subject: option('--subject') }],
  listPasskeys: ['user passkey list'],
  listSessions: ['user session list'],
  listUsers: ['user list'],
  revokeApiToken: ['user token revoke', { id: arg }],
  setUserRoles: ['user set-roles', { name: arg, roles: args }],
  whoAmI: ['user whoami'],

  // Activities
  cancelActivity: ['activity cancel', { kind: arg, name: optionalArg }],
  followActivity: ['activity follow', { kind: arg, name: optionalArg }],
  listActivities: ['activity list', { kind: optionalArg }],

  // Status, logs and alerts
  addAlertChannel: ['cluster alert add', { name: arg, format: option('--format'), from: option('--from'), to: repeatedOption('--to'), delay: cliOnly(option('--delay')) }],
  clusterStatus: ['status'],
  deleteAlertChannel: ['cluster alert delete', { name: arg }],
  diagnoseCluster: ['doctor', { topics: optionalArgs }],
  disableLogForwarding: ['cluster log-forwarding disable'],
  enableLogForwarding: ['cluster log-forwarding enable', { url: arg, user: option('--login'), bearer: cliOnly(toggle('--bearer')), tenant: option('--tenant') }],
  explainSubject: ['why', { subject: arg }],
  listEvents: ['events'],
  listProblems: ['problems'],
  logForwardingStatus: ['cluster log-forwarding status'],
  setMaintenanceWindow: ['cluster maintenance set', { schedule: arg, timeZone: option('--time-zone'), duration: cliOnly(option('--duration')) }],
  unsetMaintenanceWindow: ['cluster maintenance unset'],
  readLogs: ['logs', { subjects: args, previous: toggle('--previous') }],
  testAlertChannel: ['cluster alert test', { name: arg }],
} as const satisfies Record<string, Spelling>;

/**
 * The other commands. They read files or ask questions on the user's computer, act on a machine, or compute the input
 * of their operations.
 */
// biome-ignore format: a table
const localCommands = {
  // Stacks, services and records
  addDomain: ['domain add', { service: arg, host: optionalArg, port: numberOption('--port') }],
  apply: ['apply', { kind: optionalArg, files: { ...repeatedOption('-f'), isRequired: true }, force }],
  copyFiles: ['cp', { from: arg, to: arg }],
  debug: ['exec --debug', { instance: arg, command: programArgs }],
  deployFiles: ['stack deploy', { stack: arg, files: repeatedOption('-f'), build: toggle('--build'), detach: toggle('--detach'), takeOver: toggle('--take-over'), rehearse: toggle('--rehearse'), prune }],
  editStackFile: ['stack edit', { stack: arg, file: optionalArg, rehearse: toggle('--rehearse'), prune }],
  exec: ['exec', { noTerminal: toggle('-T'), service: arg, command: { ...programArgs, isRequired: true } }],
  installApp: ['app install', { template: arg, stack: option('--as'), host: option('--host') }],
  pushLocalImage: ['cluster image push', { image: arg, node: option('--node') }],
  removeDomain: ['domain delete', { service: arg, host: arg }],
  rollbackWithData: ['rollout undo --with-data', { stack: stackArg, to: numberOption('--to') }],
  rollbackWithHostAccess: ['rollout undo --allow-host-access', { stack: stackArg }],
  deleteDefaults: ['env default unset', { names: args }],
  deployDefaults: ['env default deploy', { stacks: args }],
  importDefaults: ['env default import', { file: arg }],
  listDefaults: ['env default list', {}],
  setDefault: ['env default set', { name: arg }],
  shareDefaults: ['env default share', { stack: arg, names: args }],
  unshareDefaults: ['env default unshare', { stack: arg, names: args }],
  importServiceVariables: ['env import', { service: arg, file: arg }],
  importStackVariables: ['env import', { stack: stackArg, file: arg }],
  setServiceVariable: ['env set', { service: arg, name: arg }],
  setStackVariable: ['env set', { stack: stackArg, name: arg }],
  stackLogs: ['logs', { stack: requiredOption('--stack'), previous: toggle('--previous') }],
  unsetServiceVariables: ['env unset', { service: arg, names: args }],
  unsetStackVariables: ['env unset', { stack: stackArg, names: args }],

  // Secrets, backups and databases
  attachDatabase: ['db attach', { server: arg, service: arg, env: option('--env'), name: option('--name') }],
  createSecret: ['secret create', { name: arg, stack: inStack, file: option('--from-file'), user: option('--basic-auth') }],
  databaseShell: ['db shell', { server: arg, database: option('-d'), clientArguments: optionalArgs }],
  deleteDamagedBackups: ['backup delete --damaged', { slots: arg }],
  deleteExpiredBackups: ['backup delete --expired'],
  deleteInheritedBackups: ['backup delete --inherited'],
  detachDatabase: ['db detach', { service: arg, env: option('--env') }],
  disallowDatabases: ['db disallow', { server: arg, stack: arg }],
  encryptSecret: ['secret encrypt', { name: arg }],
  excludeFromBackups: ['backup exclude', { name: arg }],
  seal: ['cluster seal'],
  setRoutePassword: ['secret set', { name: arg, stack: inStack, user: requiredOption('--basic-auth') }],
  verifyBackup: ['backup verify', { slots: arg, snapshot: optionalArg }],

  // Nodes and networks
  addNodes: ['node add', { hosts: args, node: option('--node'), replace: toggle('--replace') }],
  findPendingMachine: ['node list', { key: requiredOption('--pending') }],
  listNodes: ['node list'],
  listPeers: ['network peer list'],
  portForward: ['network port-forward', { service: arg, ports: optionalArgs }],
  reboot: ['node reboot', { nodes: optionalArgs, all: toggle('--all'), ifRequired: toggle('--if-required') }],
  replaceNode: ['node replace', { node: arg, host: optionalArg }],
  updateOs: ['node update-os', { nodes: optionalArgs, all: toggle('--all') }],

  // The cluster and its machines
  addControlPlane: ['cluster control-plane add', { machines: args }],
  addPoolDisks: ['node pool add', { name: arg, disks: args }],
  backUpCluster: ['cluster backup', { file: optionalArg }],
  createPool: ['node pool create', { name: arg, disks: args }],
  dev: ['cluster dev'],
  diagnoseHere: ['doctor', { topics: optionalArgs, context: option('--context') }],
  importPool: ['node pool import', { name: arg, disk: arg }],
  init: ['cluster init', { environment: requiredOption('--environment'), storeDirectory: option('--store-dir') }],
  install: ['install', { hardened: toggle('--hardened'), restore: option('--restore') }],
  listControlPlane: ['cluster control-plane list'],
  listPools: ['node pool list'],
  mountPool: ['node pool mount', { name: arg }],
  reconnect: ['cluster reconnect', { ip: option('--ip') }],
  removeControlPlane: ['cluster control-plane delete', { machine: arg }],
  removeMissingDisks: ['node pool remove-missing', { name: arg }],
  replaceRecoveryKey: ['cluster recovery-key'],
  rollBackUpgrade: ['cluster upgrade --rollback'],
  syncControlPlane: ['cluster control-plane sync'],
  uninstall: ['node uninstall', { purge: toggle('--purge') }],
  upgrade: ['cluster upgrade', { files: optionalArgs }],

  // Certificates and the store
  compactStore: ['cluster store compact'],
  copyStore: ['cluster store copy', { to: requiredOption('--to') }],
  createCa: ['cluster cert init'],
  defragStore: ['cluster store defrag'],
  exportStore: ['cluster store export', { path: arg }],
  printRoot: ['cluster cert root'],
  rotateCa: ['cluster cert rotate-ca', { csr: option('--ca-csr'), signed: option('--signed-ca') }],
  secureStore: ['cluster store secure', { endpoints: option('--endpoints') }],
  storeCredentials: ['cluster store credentials', { name: option('--name'), role: option('--role'), out: option('--out'), revoke: toggle('--revoke') }],

  // The command line itself
  explainTopic: ['explain', { topic: arg }],
  listContexts: ['user context list'],
  login: ['login', { url: arg, fingerprint: option('--ca-fingerprint'), context: option('--context'), user: option('--user') }],
} as const satisfies Record<string, Spelling>;

export const commandTable = { ...operationCommands, ...localCommands };
export type CommandName = keyof typeof commandTable;

type FieldsOf<N extends CommandName> = (typeof commandTable)[N] extends readonly [string, infer Fields]
  ? Fields
  : object;
type ValueOf<F> = F extends Field ? FieldValues[F['type']] : never;
type InputFor<Fields> = {
  readonly [K in keyof Fields as Fields[K] extends { isRequired: true } ? K : never]: ValueOf<Fields[K]>;
} & { readonly [K in keyof Fields]?: ValueOf<Fields[K]> | undefined };

/** The input of a command. A value in capitals, such as `NODE`, is a placeholder that the user replaces. */
export type CommandInput<N extends CommandName> = InputFor<FieldsOf<N>>;
