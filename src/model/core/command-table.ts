// How the command line spells each command that advice may name. No other module of the product spells one.
// Guarantees: a test parses each row with the real command line, and the compiler compares the fields of each operation
// with its input (`src/ops/types.ts`).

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
}

/** The words of a command, with the flags that it always has, and its fields in the order of the command line. */
export type Spelling = readonly [words: string, fields?: Readonly<Record<string, Field>>];

const arg = { type: 'text', isRequired: true } as const;
const args = { type: 'texts', isRequired: true } as const;
const pairs = { type: 'pairs', isRequired: true } as const;
const optionalArg = { type: 'text' } as const;
const optionalArgs = { type: 'texts' } as const;
const option = (flag: string) => ({ type: 'text', flag }) as const;
const requiredOption = (flag: string) => ({ type: 'text', flag, isRequired: true }) as const;
const numberOption = (flag: string) => ({ type: 'number', flag }) as const;
const repeatedOption = (flag: string) => ({ type: 'texts', flag }) as const;
const toggle = (flag: string) => ({ type: 'switch', flag }) as const;

const force = toggle('--force');
const confirm = toggle('--yes');
const inStack = option('--stack');
/** The only field that is not a part of an operation's input: the command waits by another operation. */
const wait = toggle('--wait');

/** The commands that call an operation, by its name. Their fields are a part of its input. */
// biome-ignore format: a table
export const operationCommands = {
  // Stacks
  approveCommit: ['stack approve', { stack: arg, commit: arg }],
  buildLog: ['stack logs --build', { stack: arg }],
  compareDeployments: ['stack diff', { stack: arg, from: { type: 'number' } }],
  connectStack: ['stack deploy', { stack: arg, url: requiredOption('--from'), routes: repeatedOption('--host') }],
  deleteStack: ['stack delete', { stack: arg, confirm, purge: toggle('--purge'), wait }],
  exportStack: ['stack export', { stack: arg }],
  handBackStack: ['stack hand-back', { stack: arg, force }],
  listStacks: ['stack list'],
  pullStack: ['stack pull', { stack: arg, services: optionalArgs }],
  resumeStack: ['stack resume', { stack: arg }],
  rollbackStack: ['stack rollback', { stack: arg, to: numberOption('--to'), restoreEnv: repeatedOption('--restore-env') }],
  stackHistory: ['stack history', { stack: arg }],
  stackStatus: ['stack status', { stack: arg }],
  stackVariables: ['stack env', { stack: arg }],
  stackWebhook: ['stack webhook', { stack: arg }],
  startStack: ['stack start', { stack: arg }],

  // Services and jobs
  promoteRollout: ['rollout promote', { service: arg }],
  readJobOutput: ['job logs', { run: arg }],
  restartService: ['rollout restart', { service: arg, keepsPin: toggle('--keep-image'), wait }],
  resumeRollout: ['rollout resume', { service: arg }],
  rolloutHistory: ['rollout history', { service: arg }],
  rolloutStatus: ['rollout status', { service: arg }],
  runJob: ['job run', { job: arg }],
  scaleServices: ['scale', { replicas: pairs }],
  stopRun: ['job stop', { run: arg }],
  undoRollout: ['rollout undo', { service: arg, toRevision: option('--to-revision') }],

  // Catalogs
  addCatalog: ['catalog add', { url: arg }],
  deployApp: ['app update', { stack: arg, hosts: repeatedOption('--host') }],
  searchApps: ['app search', { words: optionalArgs }],
  updateCatalog: ['catalog update', { name: arg }],

  // Records
  deleteRecords: ['delete', { kind: arg, ids: optionalArgs, force, wait }],
  getRecords: ['get', { kind: arg }],
  readForEdit: ['edit', { kind: arg, id: optionalArg, force }],

  // Secrets, grants and registries
  addGrant: ['grant add', { services: args }],
  deleteSecret: ['secret delete', { name: arg, stack: inStack }],
  listLogins: ['registry list'],
  listSecrets: ['secret list'],
  loginRegistry: ['registry login', { registry: arg, username: option('--user'), stack: inStack }],
  logoutRegistry: ['registry logout', { registry: arg, stack: inStack }],
  revokeGrant: ['grant revoke', { service: arg }],
  rotateKey: ['secret rotate-key', { is_lost: toggle('--key-is-lost'), is_stolen: toggle('--key-is-stolen') }],
  setSecret: ['secret set', { name: arg, stack: inStack }],
  unsealKey: ['cluster unseal'],

  // Volumes
  bindVolume: ['volume bind', { slot: arg, node: arg, machineIsOff: toggle('--machine-is-off') }],
  cancelMove: ['volume move --cancel', { name: arg }],
  chooseVolume: ['volume choose', { name: arg, node: requiredOption('--node') }],
  copyVolume: ['volume copy', { name: arg, as: arg, node: requiredOption('--node') }],
  deleteVolume: ['volume delete', { name: arg, node: option('--node'), confirm }],
  listMoves: ['volume moves'],
  listVolumes: ['volume list'],
  moveVolume: ['volume move', { name: arg, to: requiredOption('--to'), machineIsOff: toggle('--machine-is-off') }],
  releaseVolumes: ['volume release', { slots: args }],
  showVolume: ['volume show', { name: arg }],
  startEmpty: ['volume start-empty', { slots: arg }],
  startUnchecked: ['volume start-unchecked', { slots: arg }],

  // Backups
  addBackupTarget: ['backup target add', { name: arg, location: arg }],
  confirmRestore: ['cluster confirm-restore'],
  includeInBackups: ['backup include', { name: arg }],
  listBackups: ['backup list', { slots: optionalArg }],
  listBackupTargets: ['backup target list'],
  restoreBackup: ['backup restore', { slots: arg, snapshot: optionalArg, skipDamaged: toggle('--skip-damaged'), as: option('--as'), isMachineOff: toggle('--machine-is-off') }],
  restoreRevision: ['backup restore', { slots: arg, at: option('--at'), toRevision: requiredOption('--to-revision') }],
  runBackup: ['backup run', { slots: arg }],
  testBackupTarget: ['backup target test', { name: arg }],

  // Databases
  allowDatabases: ['db allow', { server: arg, stack: arg }],
  cancelDatabaseChange: ['db cancel', { server: arg }],
  createDatabaseServer: ['db create', { image: arg, name: arg, replicas: numberOption('--replicas'), stack: inStack, wait }],
  listDatabases: ['db list'],
  startDatabaseRestore: ['db restore', { server: arg, at: requiredOption('--at'), as: option('--as'), isMachineOff: toggle('--machine-is-off') }],
  startDatabaseRotation: ['db rotate', { server: arg }],
  startDatabaseUpgrade: ['db upgrade', { server: arg, image: arg }],

  // Routes and networks
  addDevice: ['peer add', { name: arg }],
  deleteDevice: ['peer delete', { name: arg }],
  enableNetwork: ['network enable'],
  explainPolicy: ['policy explain', { source: arg, target: arg }],
  listHostCertificates: ['tls list'],
  readInternalRoot: ['tls root'],
  suggestMissingPolicies: ['policy suggest'],

  // Nodes
  approveMachine: ['node approve', { machine: arg, node: option('--node'), replace: toggle('--replace') }],
  cancelRebalance: ['rebalance --cancel'],
  cancelReboot: ['node reboot --cancel'],
  createToken: ['node token create', { node: option('--node'), replace: toggle('--replace') }],
  deleteNode: ['node delete', { node: arg, force }],
  drainNode: ['node drain', { node: arg, force, withPaths: toggle('--with-paths'), wait }],
  finishUpgrade: ['upgrade --finish'],
  labelNode: ['node label', { node: arg, set: pairs }],
  leaveNode: ['node leave', { node: arg }],
  listPendingMachines: ['node list --pending'],
  rejectMachine: ['node reject', { machine: arg }],
  resumeNode: ['node resume', { node: arg }],
  startRebalance: ['rebalance'],
  uncordonNode: ['node uncordon', { node: arg }],

  // Certificates
  caRotationStatus: ['cert rotate-ca --status'],
  listCertificates: ['cert list'],
  renewCertificates: ['cert renew', { holder: arg }],
  revokeCertificates: ['cert revoke', { fingerprint: option('--fingerprint'), reason: requiredOption('--reason') }],

  // Users and tokens
  createApiToken: ['token create', { role: requiredOption('--role') }],
  createLoginLink: ['dashboard'],
  createPersonalToken: ['token create --personal'],
  disableUser: ['user disable', { name: arg }],
  inviteUser: ['user invite', { name: arg, roles: repeatedOption('--role'), reset: toggle('--reset') }],
  listApiTokens: ['token list'],
  listAudit: ['audit list', { actor: option('--actor'), subject: option('--subject') }],
  listPasskeys: ['passkey list'],
  listSessions: ['session list'],
  listUsers: ['user list'],
  revokeApiToken: ['token revoke', { id: arg }],
  whoAmI: ['auth whoami'],

  // Status, logs and alerts
  addAlertChannel: ['alert add', { name: arg }],
  clusterStatus: ['status'],
  diagnoseCluster: ['doctor', { topics: optionalArgs }],
  enableLogForwarding: ['log-forwarding enable', { url: arg }],
  explainSubject: ['why', { subject: arg }],
  listEvents: ['events'],
  listProblems: ['problems'],
  logForwardingStatus: ['log-forwarding status'],
  readLogs: ['logs', { subjects: args, previous: toggle('--previous') }],
  testAlertChannel: ['alert test', { name: arg }],
} as const satisfies Record<string, Spelling>;

/**
 * The other commands. They read files or ask questions on the user's computer, act on a machine, or compute the input
 * of their operations.
 */
// biome-ignore format: a table
const localCommands = {
  // Stacks, services and records
  apply: ['apply', { files: repeatedOption('-f') }],
  copyFiles: ['cp', { from: arg, to: arg }],
  debug: ['debug', { instance: arg, command: optionalArgs }],
  deployFiles: ['stack deploy', { stack: arg, files: repeatedOption('-f'), build: toggle('--build'), detach: toggle('--detach'), takeOver: toggle('--take-over') }],
  editStackFile: ['stack edit', { stack: arg, file: optionalArg }],
  exec: ['exec', { noTerminal: toggle('-T'), service: arg, command: args }],
  pushLocalImage: ['image push', { image: arg, node: option('--node') }],
  put: ['put', { kind: arg, force }],
  removeDomain: ['domain remove', { service: arg, host: arg }],
  rollbackWithHostAccess: ['stack rollback --allow-host-access', { stack: arg }],
  setServiceVariable: ['env set', { service: arg, name: arg }],
  setStackVariable: ['stack set-env', { stack: arg, name: arg }],
  stackLogs: ['stack logs', { stack: arg, previous: toggle('--previous') }],
  unsetStackVariables: ['stack unset-env', { stack: arg, names: args }],

  // Secrets, backups and databases
  createSecret: ['secret create', { name: arg, stack: inStack, file: option('--from-file') }],
  databaseShell: ['db shell', { server: arg, database: option('-d'), clientArguments: optionalArgs }],
  deleteDamagedBackups: ['backup delete --damaged', { slots: arg }],
  deleteInheritedBackups: ['backup delete --inherited'],
  detachDatabase: ['db detach', { service: arg, env: option('--env') }],
  encryptSecret: ['secret encrypt', { name: arg }],
  excludeFromBackups: ['backup exclude', { name: arg }],
  seal: ['cluster seal'],
  setRoutePassword: ['secret set', { name: arg, stack: inStack, user: requiredOption('--basic-auth') }],
  verifyBackup: ['backup verify', { slots: arg }],

  // Nodes and networks
  addNodes: ['node add', { hosts: args, node: option('--node'), replace: toggle('--replace') }],
  cancelOsUpdate: ['node update-os --cancel'],
  followOsUpdate: ['node update-os --follow'],
  followReboot: ['node reboot --follow'],
  listNodes: ['node list'],
  listPeers: ['peer list'],
  portForward: ['port-forward', { service: arg, ports: optionalArgs }],
  reboot: ['node reboot', { all: toggle('--all'), ifRequired: toggle('--if-required') }],
  updateOs: ['node update-os'],

  // The cluster and its machines
  addControlPlane: ['control-plane add', { machines: args }],
  backUpCluster: ['cluster backup', { file: optionalArg }],
  dev: ['dev'],
  diagnoseHere: ['doctor', { topics: optionalArgs }],
  init: ['init', { environment: option('--environment'), storeDirectory: option('--store-dir') }],
  install: ['install', { network: option('--network'), restore: option('--restore') }],
  listControlPlane: ['control-plane list'],
  reconnect: ['cluster reconnect', { ip: option('--ip') }],
  removeControlPlane: ['control-plane remove', { machine: arg }],
  replaceRecoveryKey: ['cluster recovery-key'],
  rollBackUpgrade: ['upgrade --rollback'],
  syncControlPlane: ['control-plane sync'],
  uninstall: ['uninstall', { purge: toggle('--purge') }],
  upgrade: ['upgrade', { files: optionalArgs }],

  // Certificates and the store
  compactStore: ['store compact'],
  copyStore: ['store copy'],
  createCa: ['cert init'],
  defragStore: ['store defrag'],
  exportStore: ['store export', { path: arg }],
  printRoot: ['cert root'],
  rotateCa: ['cert rotate-ca', { csr: option('--ca-csr'), signed: option('--signed-ca') }],
  secureStore: ['store secure', { endpoints: option('--endpoints') }],
  storeCredentials: ['store credentials', { name: option('--name'), role: option('--role'), out: option('--out'), revoke: toggle('--revoke') }],

  // The command line itself
  explainTopic: ['explain', { topic: arg }],
  listContexts: ['context list'],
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
