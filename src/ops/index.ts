// Every operation on a cluster: `(context, input) => Promise<Result>`, or an async generator that yields progress and
// returns the result. Input, progress and results are plain data. An operation never prints, knows no exit code and
// reads no local file.
// Its docstring ends with `@role ROLE[ for stacks][, changes][, secret]`: see `OperationRule`.
// The comment above a group is its name in the reference of the API.
// Stacks
export { buildLog } from './stacks/build.ts';
export {
  restartStack,
  selectServices,
  stackVariables,
  startService,
  startStack,
  stopService,
  stopStack,
} from './stacks/control.ts';
export { convertBundle } from './stacks/convert.ts';
export { listPreviews, setPreviews } from './stacks/previews.ts';
export { deleteStack } from './stacks/delete.ts';
export { deployStack, diffStack } from './stacks/deploy.ts';
export { deployGenerated, diffGenerated } from './stacks/generated.ts';
export { cloneStack } from './stacks/clone.ts';
export { pullStack, redeployStack } from './stacks/pull.ts';
export { summarizeApps } from './stacks/summaries.ts';
export { waitDeployed } from './stacks/wait.ts';
export { commitNotes } from './stacks/commit.ts';
export {
  approveCommit,
  connectStack,
  diffRepository,
  disconnectStack,
  pauseStack,
  resumeStack,
  stackWebhook,
  waitCommit,
} from './stacks/following.ts';
export { handBackStack } from './stacks/hand-back.ts';
export { compareDeployments, exportStack, listRollbackBackups, stackHistory } from './stacks/history.ts';
export { listServices, listStacks, stackStatus } from './stacks/list.ts';
export {
  deleteDefaults,
  listDefaults,
  readDefaults,
  setDefaults,
  shareDefaults,
  unshareDefaults,
} from './stacks/defaults.ts';
export {
  deployDefaults,
  editStack,
  readStackFile,
  rollbackStack,
  setStackVariables,
  setTraefikRoutes,
} from './stacks/redeploy.ts';
export { parseVariables, readStackVariables } from './stacks/variables.ts';
export { stackUrls } from './stacks/urls.ts';

// Services and rollouts
export { compareCanary } from '#ops/explain/canary.ts';
export {
  compareRevisions,
  pauseRollout,
  promoteRollout,
  restartService,
  resumeRollout,
  rolloutHistory,
  rolloutStatus,
} from '#ops/apps/rollouts.ts';
export { diffUndo, undoRollout } from '#ops/apps/undo.ts';
export { changeService } from '#ops/stacks/change-service.ts';
export { scaleServices } from '#ops/stacks/scale.ts';
export { waitGone, waitServices } from '#ops/apps/wait/services.ts';

// Jobs
export { listJobs, listRuns } from './jobs/list.ts';
export { runOnce } from './jobs/one-off.ts';
export { followJobOutput, readJobOutput } from './jobs/output.ts';
export { runJob, stopRun, waitRun } from './jobs/runs.ts';

// Catalogs
export { deployApp, diffApp, showApp } from './catalogs/apps.ts';
export { addCatalog, listCatalogs, readLogos, removeCatalog, searchApps, updateCatalog } from './catalogs/catalogs.ts';

// Records
export { applyDocuments, diffDocuments, putRecord } from '#ops/records/apply.ts';
export { readForEdit, writeEdit } from '#ops/records/edit.ts';
export { deleteRecords } from '#ops/write/delete.ts';
export { describeRecords } from '#ops/explain/describe.ts';
export { getRecords, listRecords } from './records/get.ts';
export { completeName, resolveName } from '#ops/store/short-names.ts';
export { watchRecords } from './records/watch.ts';

// Secrets and the master key
export { deleteSecret, listSecrets, readPublicKey, secretHistory, setSecret, showSecret } from './secrets/secrets.ts';
export { rotateKey, splitNewKey, unsealKey } from './secrets/master-key.ts';

// Grants
export { addGrant, listGrants, readForRevocation, revokeGrant } from './grants/grants.ts';

// Images and registries
export { listLogins, loginRegistry, logoutRegistry, testLogin } from '#ops/images/registries.ts';
export { pushImage } from '#ops/images/push.ts';

// Volumes
export { bindVolume } from '#ops/volumes/bind.ts';
export { chooseVolume, copyVolume, moveVolume } from '#ops/moves/moves.ts';
export { startEmpty } from '#ops/volumes/start-empty.ts';
export { startUnchecked } from '#ops/volumes/start-unchecked.ts';
export { releaseVolumes } from '#ops/volumes/release.ts';
export { deleteVolume } from '#ops/volumes/delete.ts';
export { listPreviousData, listVolumes, showVolume } from '#ops/volumes/read.ts';

// Backups
export { includeInBackups } from './backups/coverage.ts';
export { deleteBackups } from './backups/delete.ts';
export { listBackups, readBackupAccess, runBackup } from './backups/backups.ts';
export { readBackupSchedule, setBackupSchedule } from './stacks/backup-schedule.ts';
export { listStackBackups, runStackBackup, verifyStackBackup } from './backups/stacks.ts';
export { restoreBackup, restoreRevision } from '#ops/moves/restore.ts';
export { restorePath } from '#ops/moves/restore-path.ts';
export { restoreStack } from '#ops/stacks/restore.ts';
export { addBackupTarget, listBackupTargets, removeBackupTarget, testBackupTarget } from './backups/targets.ts';
export { confirmRestore, readRestore, setNodeAddress } from '#ops/install/restore.ts';

// Databases
export { startDatabaseRestore } from './databases/restore.ts';
export { startDatabaseRotation } from './databases/rotate.ts';
export { allowDatabases, createDatabaseServer, listDatabases } from './databases/servers.ts';
export { startDatabaseUpgrade } from './databases/upgrade.ts';

// Activities
export { cancelActivity } from '#ops/activities/cancel.ts';
export { followActivity } from '#ops/activities/follow.ts';
export { listActivities } from '#ops/activities/list.ts';

// Routes and networks
export { waitFloatingAddress } from '#ops/ingress/floating-address.ts';
export { waitEnforced } from '#ops/access/enforcement.ts';
export { addDevice, deleteDevice } from '#ops/network/devices.ts';
export { setBaseDomain, showBaseDomain, suggestDomain, unsetBaseDomain } from '#ops/ingress/base-domain.ts';
export { checkDomain } from '#ops/ingress/dns.ts';
export {
  addDnsCertificate,
  deleteDnsCertificate,
  listDnsCertificates,
  waitDnsCertificate,
} from '#ops/ingress/dns-certificates.ts';
export { listHostCertificates, readInternalRoot } from '#ops/ingress/tls.ts';
export { listCalls } from '#ops/network/calls.ts';
export { explainPolicy } from '#ops/network/explain.ts';
export { enableNetwork, waitConnected } from '#ops/network/wireguard.ts';
export { suggestMissingPolicies } from '#ops/network/suggestions.ts';
export { findTunnelDestination } from '#ops/network/tunnels.ts';

// Nodes and upgrades
export { deleteNode, leaveNode } from './nodes/delete.ts';
export { cordonNode, drainNode, resumeNode, uncordonNode } from './nodes/intent.ts';
export { previewRebalance, startRebalance } from '#ops/moves/rebalance.ts';
export { setMaintenanceWindow, showMaintenanceWindow, unsetMaintenanceWindow } from '#ops/reboots/maintenance.ts';
export { previewReboot, startReboot } from '#ops/reboots/reboot.ts';
export { labelNode } from './nodes/labels.ts';
export { createToken, revokeToken } from './nodes/tokens.ts';
export { approveMachine, listPendingMachines, rejectMachine } from './nodes/waiting-machines.ts';
export { finishUpgrade, readUpgradeState } from '#ops/install/upgrade.ts';

// Certificates
export {
  addFirstCa,
  advanceCaRotation,
  caRotationStatus,
  checkCaRotation,
  checkNoCa,
  startCaRotation,
} from './certificates/ca.ts';
export { findCertificates, listCertificates } from './certificates/inventory.ts';
export { renewCertificates, revokeCertificates } from './certificates/revoke.ts';
export { verifyCertificate } from './certificates/verify.ts';

// Users and tokens
export { deleteUser, disableUser, inviteUser, listUsers, setUserRoles } from '#ops/access/users.ts';
export {
  createApiToken,
  createLoginLink,
  createPersonalToken,
  deletePasskey,
  endSession,
  listApiTokens,
  listPasskeys,
  listSessions,
  revokeApiToken,
} from '#ops/access/credentials.ts';
export { canI, whoAmI } from '#ops/access/auth.ts';

// Audit log
export { listAudit, verifyAudit } from '#ops/access/audit.ts';

// Logs and usage
export { findDebugInstance, findRunningInstances } from '#ops/apps/debug.ts';
export { readFailedOutput, readLastOutput } from '#ops/explain/last-output.ts';
export { disableLogForwarding, enableLogForwarding, logForwardingStatus } from '#ops/logs/forwarding.ts';
export { readLogs } from '#ops/logs/read.ts';
export { listUsage, usageHistory, watchUsage } from '#ops/explain/usage.ts';

// Status and alerts
export { followEvents, listEvents, listPastProblems } from '#ops/explain/events.ts';
export { diagnoseCluster } from '#ops/explain/doctor/diagnose.ts';
export { clusterStatus, listProblems } from '#ops/explain/status.ts';
export { checkRecoveryKey, showSetup } from '#ops/explain/setup.ts';
export { explainSubject } from '#ops/explain/why.ts';
export { addAlertChannel, deleteAlertChannel, listAlertChannels, testAlertChannel } from '#ops/explain/alerts.ts';
export { listSinglePoints } from './explain/doctor/single-points.ts';
