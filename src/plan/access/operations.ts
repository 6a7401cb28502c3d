// What each operation needs in the API. Pure.
// Guarantees: the controller does not compile if an operation has no row.
import { type PersonRole, personRoles } from './access-roles.ts';
import { clusterRoleOf, type Person } from './person.ts';

export interface OperationRule {
  /** The role with the fewest rights that may call it. What it reads and writes is checked too. */
  role: PersonRole;
  changes?: true;
  /** Its input or its result has a secret. */
  isSecret?: true;
}

export const operationRules = {
  // Records
  applyDocuments: { role: 'deployer', changes: true },
  diffDocuments: { role: 'viewer' },
  putRecord: { role: 'deployer', changes: true },
  readForEdit: { role: 'viewer' },
  writeEdit: { role: 'deployer', changes: true },
  deleteRecords: { role: 'deployer', changes: true },
  describeRecords: { role: 'viewer' },
  getRecords: { role: 'viewer' },
  listRecords: { role: 'viewer' },
  completeName: { role: 'viewer' },
  watchRecords: { role: 'viewer' },
  followEvents: { role: 'viewer' },
  listEvents: { role: 'viewer' },

  // Explaining
  diagnoseCluster: { role: 'viewer' },
  clusterStatus: { role: 'viewer' },
  listProblems: { role: 'viewer' },
  explainSubject: { role: 'viewer' },
  explainPolicy: { role: 'viewer' },
  suggestMissingPolicies: { role: 'viewer' },
  listAudit: { role: 'viewer' },
  verifyAudit: { role: 'viewer' },

  // Grants
  addGrant: { role: 'operator', changes: true },
  listGrants: { role: 'viewer' },
  readForRevocation: { role: 'viewer' },
  revokeGrant: { role: 'operator', changes: true },

  // Secrets and registry logins
  deleteSecret: { role: 'deployer', changes: true },
  listSecrets: { role: 'viewer' },
  readPublicKey: { role: 'viewer' },
  secretHistory: { role: 'viewer' },
  setSecret: { role: 'deployer', changes: true, isSecret: true },
  showSecret: { role: 'deployer', isSecret: true },
  listLogins: { role: 'viewer' },
  loginRegistry: { role: 'deployer', changes: true, isSecret: true },
  logoutRegistry: { role: 'deployer', changes: true },

  // Rollouts
  pauseRollout: { role: 'deployer', changes: true },
  restartService: { role: 'deployer', changes: true },
  resumeRollout: { role: 'deployer', changes: true },
  rolloutHistory: { role: 'viewer' },
  rolloutStatus: { role: 'viewer' },
  undoRollout: { role: 'deployer', changes: true },
  scaleServices: { role: 'deployer', changes: true },
  waitGone: { role: 'viewer' },
  waitServices: { role: 'viewer' },

  // Jobs
  listJobs: { role: 'viewer' },
  listRuns: { role: 'viewer' },
  runOnce: { role: 'deployer', changes: true, isSecret: true },
  followJobOutput: { role: 'viewer' },
  readJobOutput: { role: 'viewer' },
  runJob: { role: 'deployer', changes: true },
  stopRun: { role: 'deployer', changes: true },
  waitRun: { role: 'viewer' },

  // Stacks
  restartStack: { role: 'deployer', changes: true },
  rollbackStack: { role: 'deployer', changes: true },
  selectServices: { role: 'viewer' },
  stackVariables: { role: 'deployer', isSecret: true },
  startStack: { role: 'deployer', changes: true },
  stopStack: { role: 'deployer', changes: true },
  convertBundle: { role: 'viewer' },
  deleteStack: { role: 'deployer', changes: true },
  deployStack: { role: 'deployer', changes: true },
  diffStack: { role: 'viewer' },
  waitDeployed: { role: 'viewer' },
  listStacks: { role: 'viewer' },
  stackStatus: { role: 'viewer' },

  // Certificates
  addFirstCa: { role: 'admin', changes: true },
  advanceCaRotation: { role: 'operator', changes: true },
  caRotationStatus: { role: 'viewer' },
  checkCaRotation: { role: 'operator' },
  checkNoCa: { role: 'operator' },
  startCaRotation: { role: 'admin', changes: true },
  findCertificates: { role: 'viewer' },
  listCertificates: { role: 'viewer' },
  renewCertificates: { role: 'operator', changes: true },
  revokeCertificates: { role: 'operator', changes: true },
  verifyCertificate: { role: 'viewer' },
  listHostCertificates: { role: 'viewer' },
  readInternalRoot: { role: 'viewer' },

  // Nodes
  deleteNode: { role: 'operator', changes: true },
  leaveNode: { role: 'operator', changes: true },
  cordonNode: { role: 'operator', changes: true },
  drainNode: { role: 'operator', changes: true },
  resumeNode: { role: 'operator', changes: true },
  uncordonNode: { role: 'operator', changes: true },
  waitDrained: { role: 'viewer' },
  labelNode: { role: 'operator', changes: true },
  createToken: { role: 'operator', changes: true, isSecret: true },
  revokeToken: { role: 'operator', changes: true },
  approveMachine: { role: 'operator', changes: true },
  listPendingMachines: { role: 'viewer' },
  rejectMachine: { role: 'operator', changes: true },

  // The master key, recovery and upgrades
  rotateKey: { role: 'operator', changes: true, isSecret: true },
  splitNewKey: { role: 'operator', isSecret: true },
  unsealKey: { role: 'operator', changes: true, isSecret: true },
  confirmRestore: { role: 'operator', changes: true },
  readRestore: { role: 'viewer' },
  setNodeAddress: { role: 'operator', changes: true },
  finishUpgrade: { role: 'admin', changes: true },
  readUpgradeState: { role: 'viewer' },

  // Through agents
  findDebugInstance: { role: 'viewer' },
  findRunningInstances: { role: 'viewer' },
  pushImage: { role: 'deployer', changes: true },
  readFailedOutput: { role: 'viewer' },
  readLastOutput: { role: 'viewer' },
  readLogs: { role: 'viewer' },
  findTunnelDestination: { role: 'viewer' },
  listUsage: { role: 'viewer' },
  watchUsage: { role: 'viewer' },

  // Volumes
  bindVolume: { role: 'operator', changes: true },
  releaseVolumes: { role: 'operator', changes: true },
  deleteVolume: { role: 'operator', changes: true },
  listVolumes: { role: 'viewer' },
  showVolume: { role: 'viewer' },
} as const satisfies Record<string, OperationRule>;

/** Why the person may not call an operation; undefined if it is allowed. */
export function operationRefusal(person: Person, { role: needed }: OperationRule): string | undefined {
  const role = clusterRoleOf(person);
  if (role !== undefined && personRoles.indexOf(role) >= personRoles.indexOf(needed)) return undefined;
  return `this needs the role ${needed}, and you have ${role ?? 'none'}`;
}
