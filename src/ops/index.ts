// Every operation on a cluster: `(context, input) => Promise<Result>`, or an async generator that yields progress and returns the result.
// Input, progress and results are plain data. An operation never prints, knows no exit code and reads no local file.
// Its docstring ends with `@role ROLE[ for stacks][, changes][, secret]`: see `OperationRule`.

// Writing records
export { applyDocuments, diffDocuments, putRecord } from './apply/apply.ts';
export { readForEdit, writeEdit } from './apply/edit.ts';
export { deleteRecords } from './records/delete.ts';
export { bindVolume } from './records/bind-volume.ts';
export { cancelMove, chooseVolume, copyVolume, listMoves, moveVolume, waitMove } from './moves.ts';
export { startEmpty } from './records/start-empty.ts';
export { releaseVolumes } from './records/release-volumes.ts';

// Grants
export { addGrant, listGrants, readForRevocation, revokeGrant } from './grants/grants.ts';

// Secrets
export { deleteSecret, listSecrets, readPublicKey, secretHistory, setSecret, showSecret } from './secrets/secrets.ts';

// Registry logins
export { listLogins, loginRegistry, logoutRegistry } from './registries.ts';

// Tokens, sessions and passkeys
export {
  createApiToken,
  createLoginLink,
  deletePasskey,
  endSession,
  listApiTokens,
  listPasskeys,
  listSessions,
  revokeApiToken,
} from './credentials.ts';

// Reading records
export { followEvents, listEvents } from './events.ts';
export { describeRecords } from './records/describe.ts';
export { getRecords, listRecords } from './records/get.ts';
export { completeName } from './records/short-names.ts';
export { watchRecords } from './records/watch.ts';

// Explaining
export { diagnoseCluster } from './doctor/diagnose.ts';
export { clusterStatus, listProblems } from './status.ts';
export { explainSubject } from './why.ts';

// Backups of volumes
export { includeInBackups } from './backups/coverage.ts';
export { listBackups, readBackupAccess, runBackup, waitBackup } from './backups/backups.ts';
export { restoreBackup, restoreRevision } from './backups/restore.ts';
export { addBackupTarget, listBackupTargets, removeBackupTarget } from './backups/targets.ts';

// Alerts
export { addAlertChannel, deleteAlertChannel, listAlertChannels, testAlertChannel } from './alerts.ts';

// Rollouts
export { compareCanary } from './agents/canary.ts';
export {
  compareRevisions,
  pauseRollout,
  promoteRollout,
  restartService,
  resumeRollout,
  rolloutHistory,
  rolloutStatus,
  undoRollout,
} from './rollouts.ts';
export { scaleServices } from './scale.ts';
export { waitGone, waitServices } from './wait/services.ts';

// Jobs and stacks
export { listJobs, listRuns } from './jobs/list.ts';
export { runOnce } from './jobs/one-off.ts';
export { followJobOutput, readJobOutput } from './jobs/output.ts';
export { runJob, stopRun, waitRun } from './jobs/runs.ts';
export { restartStack, rollbackStack, selectServices, stackVariables, startStack, stopStack } from './stacks/control.ts';
export { convertBundle } from './stacks/convert.ts';
export { deleteStack } from './stacks/delete.ts';
export { deployStack, diffStack, pullStack, waitDeployed } from './stacks/deploy.ts';
export { listServices, listStacks, stackStatus } from './stacks/list.ts';

// Databases
export { rotateDatabases } from './databases/rotate.ts';
export { allowDatabases, createDatabaseServer, listDatabases } from './databases/servers.ts';
export { upgradeDatabaseServer } from './databases/upgrade.ts';

// Nodes and certificates
export { addFirstCa, advanceCaRotation, caRotationStatus, checkCaRotation, checkNoCa, startCaRotation } from './certificates/ca.ts';
export { findCertificates, listCertificates } from './certificates/inventory.ts';
export { renewCertificates, revokeCertificates } from './certificates/revoke.ts';
export { verifyCertificate } from './certificates/verify.ts';
export { deleteNode, leaveNode } from './nodes/delete.ts';
export { cordonNode, drainNode, resumeNode, uncordonNode, waitDrained } from './nodes/intent.ts';
export { cancelRebalance, previewRebalance, startRebalance, waitRebalanced } from './nodes/rebalance.ts';
export { cancelReboot, previewReboot, startReboot, waitRebooted } from './nodes/reboot.ts';
export { addDevice, deleteDevice } from './nodes/devices.ts';
export { labelNode } from './nodes/labels.ts';
export { createToken, revokeToken } from './nodes/tokens.ts';
export { approveMachine, listPendingMachines, rejectMachine } from './nodes/waiting-machines.ts';
export { listHostCertificates, readInternalRoot } from './tls.ts';

// The master key
export { rotateKey, splitNewKey, unsealKey } from './secrets/master-key.ts';

// Recovery
export { confirmRestore, readRestore, setNodeAddress } from './restore.ts';

// Upgrades
export { finishUpgrade, readUpgradeState } from './upgrade.ts';

// Roles
export { canI, whoAmI } from './auth.ts';

// Policies and audit
export { listAudit, verifyAudit } from './audit/read.ts';
export { listCalls } from './policies/calls.ts';
export { explainPolicy } from './policies/explain.ts';
export { suggestMissingPolicies } from './policies/suggestions.ts';

// Through agents
export { findDebugInstance, findRunningInstances } from './agents/debug.ts';
export { pushImage } from './agents/images.ts';
export { readFailedOutput, readLastOutput } from './agents/logs/last-output.ts';
export { readLogs } from './agents/logs/read.ts';
export { findTunnelDestination } from './agents/tunnels.ts';
export { listUsage, usageHistory, watchUsage } from './agents/usage.ts';
export { deleteVolume } from './agents/volumes/delete.ts';
export { listVolumes, showVolume } from './agents/volumes/read.ts';
