// What each operation needs in the API. Pure.
// Guarantees: the controller does not compile if an operation has no row.
import type { PersonRole } from './access-roles.ts';

export interface OperationRule {
  /** The role with the fewest rights that may call it. What it reads and writes is checked too. */
  role: PersonRole;
  /** The role for a stack is enough. */
  forStacks?: true;
  changes?: true;
  /** Its input or its result has a secret. */
  isSecret?: true;
}

export const operationRules = {
  // Records
  applyDocuments: { role: 'deployer', forStacks: true, changes: true },
  diffDocuments: { role: 'viewer', forStacks: true },
  putRecord: { role: 'deployer', forStacks: true, changes: true },
  readForEdit: { role: 'viewer', forStacks: true },
  writeEdit: { role: 'deployer', forStacks: true, changes: true },
  deleteRecords: { role: 'deployer', forStacks: true, changes: true },
  describeRecords: { role: 'viewer', forStacks: true },
  getRecords: { role: 'viewer', forStacks: true },
  listRecords: { role: 'viewer', forStacks: true },
  completeName: { role: 'viewer', forStacks: true },
  watchRecords: { role: 'viewer', forStacks: true },
  followEvents: { role: 'viewer', forStacks: true },
  listEvents: { role: 'viewer', forStacks: true },

  // Explaining
  diagnoseCluster: { role: 'viewer' },
  clusterStatus: { role: 'viewer', forStacks: true },
  listProblems: { role: 'viewer', forStacks: true },
  explainSubject: { role: 'viewer', forStacks: true },
  explainPolicy: { role: 'viewer', forStacks: true },
  suggestMissingPolicies: { role: 'viewer', forStacks: true },
  listAudit: { role: 'viewer', forStacks: true },
  verifyAudit: { role: 'viewer' },

  // Roles
  canI: { role: 'viewer', forStacks: true },
  whoAmI: { role: 'viewer', forStacks: true },

  // Alerts
  addAlertChannel: { role: 'operator', changes: true, isSecret: true },
  deleteAlertChannel: { role: 'operator', changes: true },
  listAlertChannels: { role: 'viewer' },
  testAlertChannel: { role: 'operator', changes: true },

  // Backups of volumes
  addBackupTarget: { role: 'operator', changes: true, isSecret: true },
  listBackupTargets: { role: 'viewer', forStacks: true },
  removeBackupTarget: { role: 'operator', changes: true },
  listBackups: { role: 'viewer', forStacks: true },
  includeInBackups: { role: 'operator', changes: true },
  readBackupAccess: { role: 'operator', isSecret: true },
  restoreBackup: { role: 'operator', changes: true },
  restoreRevision: { role: 'operator', changes: true },
  runBackup: { role: 'deployer', forStacks: true, changes: true },
  waitBackup: { role: 'viewer', forStacks: true },

  // Grants
  addGrant: { role: 'operator', changes: true },
  listGrants: { role: 'viewer', forStacks: true },
  readForRevocation: { role: 'viewer' },
  revokeGrant: { role: 'operator', changes: true },

  // Secrets and registry logins
  deleteSecret: { role: 'deployer', forStacks: true, changes: true },
  listSecrets: { role: 'viewer', forStacks: true },
  readPublicKey: { role: 'viewer', forStacks: true },
  secretHistory: { role: 'viewer', forStacks: true },
  setSecret: { role: 'deployer', forStacks: true, changes: true, isSecret: true },
  showSecret: { role: 'deployer', forStacks: true, isSecret: true },
  listLogins: { role: 'viewer', forStacks: true },
  loginRegistry: { role: 'deployer', forStacks: true, changes: true, isSecret: true },
  logoutRegistry: { role: 'deployer', forStacks: true, changes: true },

  // Rollouts
  pauseRollout: { role: 'deployer', forStacks: true, changes: true },
  promoteRollout: { role: 'deployer', forStacks: true, changes: true },
  compareCanary: { role: 'viewer', forStacks: true },
  restartService: { role: 'deployer', forStacks: true, changes: true },
  resumeRollout: { role: 'deployer', forStacks: true, changes: true },
  rolloutHistory: { role: 'viewer', forStacks: true },
  compareRevisions: { role: 'viewer', forStacks: true },
  rolloutStatus: { role: 'viewer', forStacks: true },
  undoRollout: { role: 'deployer', forStacks: true, changes: true },
  scaleServices: { role: 'deployer', forStacks: true, changes: true },
  waitGone: { role: 'viewer', forStacks: true },
  waitServices: { role: 'viewer', forStacks: true },

  // Jobs
  listJobs: { role: 'viewer', forStacks: true },
  listRuns: { role: 'viewer', forStacks: true },
  runOnce: { role: 'deployer', forStacks: true, changes: true, isSecret: true },
  followJobOutput: { role: 'viewer', forStacks: true },
  readJobOutput: { role: 'viewer', forStacks: true },
  runJob: { role: 'deployer', forStacks: true, changes: true },
  stopRun: { role: 'deployer', forStacks: true, changes: true },
  waitRun: { role: 'viewer', forStacks: true },

  // Stacks
  pullStack: { role: 'deployer', forStacks: true, changes: true },
  restartStack: { role: 'deployer', forStacks: true, changes: true },
  rollbackStack: { role: 'deployer', forStacks: true, changes: true },
  selectServices: { role: 'viewer', forStacks: true },
  stackVariables: { role: 'deployer', forStacks: true, isSecret: true },
  startStack: { role: 'deployer', forStacks: true, changes: true },
  stopStack: { role: 'deployer', forStacks: true, changes: true },
  convertBundle: { role: 'viewer', forStacks: true },
  deleteStack: { role: 'deployer', forStacks: true, changes: true },
  deployStack: { role: 'deployer', forStacks: true, changes: true },
  diffStack: { role: 'viewer', forStacks: true },
  waitDeployed: { role: 'viewer', forStacks: true },
  listStacks: { role: 'viewer', forStacks: true },
  listCalls: { role: 'viewer', forStacks: true },
  listServices: { role: 'viewer', forStacks: true },
  stackStatus: { role: 'viewer', forStacks: true },

  // Databases
  createDatabaseServer: { role: 'deployer', forStacks: true, changes: true },
  allowDatabases: { role: 'deployer', forStacks: true, changes: true },
  listDatabases: { role: 'viewer', forStacks: true },
  rotateDatabases: { role: 'deployer', forStacks: true, changes: true },
  upgradeDatabaseServer: { role: 'deployer', forStacks: true, changes: true },

  // Certificates
  addFirstCa: { role: 'admin', changes: true },
  advanceCaRotation: { role: 'operator', changes: true },
  caRotationStatus: { role: 'viewer' },
  checkCaRotation: { role: 'operator' },
  checkNoCa: { role: 'operator' },
  startCaRotation: { role: 'admin', changes: true },
  findCertificates: { role: 'viewer', forStacks: true },
  listCertificates: { role: 'viewer', forStacks: true },
  renewCertificates: { role: 'operator', changes: true },
  revokeCertificates: { role: 'operator', changes: true },
  verifyCertificate: { role: 'viewer' },
  listHostCertificates: { role: 'viewer', forStacks: true },
  readInternalRoot: { role: 'viewer', forStacks: true },

  // Nodes
  deleteNode: { role: 'operator', changes: true },
  leaveNode: { role: 'operator', changes: true },
  cordonNode: { role: 'operator', changes: true },
  drainNode: { role: 'operator', changes: true },
  resumeNode: { role: 'operator', changes: true },
  uncordonNode: { role: 'operator', changes: true },
  waitDrained: { role: 'viewer' },
  previewReboot: { role: 'viewer' },
  rebootNodes: { role: 'operator', changes: true },
  previewRebalance: { role: 'viewer' },
  startRebalance: { role: 'operator', changes: true },
  cancelRebalance: { role: 'operator', changes: true },
  waitRebalanced: { role: 'viewer' },
  labelNode: { role: 'operator', changes: true },
  createToken: { role: 'operator', changes: true, isSecret: true },
  revokeToken: { role: 'operator', changes: true },
  approveMachine: { role: 'operator', changes: true },
  listPendingMachines: { role: 'viewer' },
  rejectMachine: { role: 'operator', changes: true },
  addDevice: { role: 'operator', changes: true },
  deleteDevice: { role: 'operator', changes: true },

  // The master key, recovery and upgrades
  rotateKey: { role: 'operator', changes: true, isSecret: true },
  splitNewKey: { role: 'operator', isSecret: true },
  unsealKey: { role: 'operator', changes: true, isSecret: true },
  confirmRestore: { role: 'operator', changes: true },
  readRestore: { role: 'viewer' },
  setNodeAddress: { role: 'operator', changes: true },
  finishUpgrade: { role: 'admin', changes: true },
  readUpgradeState: { role: 'viewer' },

  // Tokens, sessions and passkeys. Each checks whose they are.
  createApiToken: { role: 'operator', changes: true, isSecret: true },
  listApiTokens: { role: 'viewer', forStacks: true },
  revokeApiToken: { role: 'viewer', forStacks: true, changes: true },
  listSessions: { role: 'viewer', forStacks: true },
  endSession: { role: 'viewer', forStacks: true, changes: true },
  listPasskeys: { role: 'viewer', forStacks: true },
  deletePasskey: { role: 'viewer', forStacks: true, changes: true },
  createLoginLink: { role: 'viewer', forStacks: true, changes: true, isSecret: true },

  // Through agents
  findDebugInstance: { role: 'viewer', forStacks: true },
  findRunningInstances: { role: 'viewer', forStacks: true },
  pushImage: { role: 'deployer', forStacks: true, changes: true },
  readFailedOutput: { role: 'viewer', forStacks: true },
  readLastOutput: { role: 'viewer', forStacks: true },
  readLogs: { role: 'viewer', forStacks: true },
  findTunnelDestination: { role: 'viewer', forStacks: true },
  listUsage: { role: 'viewer', forStacks: true },
  usageHistory: { role: 'viewer', forStacks: true },
  watchUsage: { role: 'viewer', forStacks: true },

  // Volumes
  bindVolume: { role: 'operator', forStacks: true, changes: true },
  startEmpty: { role: 'operator', changes: true },
  releaseVolumes: { role: 'operator', forStacks: true, changes: true },
  deleteVolume: { role: 'operator', forStacks: true, changes: true },
  chooseVolume: { role: 'operator', changes: true },
  copyVolume: { role: 'operator', changes: true },
  moveVolume: { role: 'operator', changes: true },
  cancelMove: { role: 'operator', changes: true },
  listMoves: { role: 'viewer', forStacks: true },
  waitMove: { role: 'viewer', forStacks: true },
  listVolumes: { role: 'viewer', forStacks: true },
  showVolume: { role: 'viewer', forStacks: true },
} as const satisfies Record<string, OperationRule>;

/** In one request to the API. Its checks compare records with each other, and each two services on a network have two policies. */
export const mostRecords = 5000;
