// Writes a backup of the cluster each day, keeps the last ones, and copies the newest one to a target, or by the operator's command.
// Guarantees: a store that this controller does not trust replaces no backup. A failed step is repeated with the next check.
import { join } from 'node:path';
import { PhotonError } from '#model/errors.ts';
import type { Controller } from '#model/generated.ts';
import { timestamp } from '#model/time.ts';
import { targetSecret } from '#model/backups.ts';
import { secretKey } from '#model/secrets.ts';
import { readBackupKeys } from '#pki/ca/recovery-file.ts';
import type { ClusterTables } from '#plan/cluster/state/snapshot.ts';
import { type Backup, type BackupBasis, backupName, backupsIn, isBackupDue, surplusBackups } from '#plan/recovery/backups.ts';
import { keysInUse } from '#plan/secrets/master-keys.ts';
import type { Clock, Files, Log, Store } from '#platform/ports.ts';
import { findBeside, runProgram } from '#platform/system/exec.ts';
import { makeDirectory } from '#platform/system/files.ts';
import { sendClusterBackup } from '#store/secrets/cluster-backups.ts';
import type { Vault } from '#store/secrets/vault.ts';
import type { ControllerSettings } from '#controller/config.ts';

type Status = NonNullable<Controller['backup']>;

/** Where backups are, and what creates and copies them. */
export interface BackupSteps {
  dir: string;
  /** For how many days. */
  keep: number;
  /** Undefined if the cluster has no recovery key. */
  recipient(): Promise<string | undefined>;
  write(file: string, signal: AbortSignal): Promise<unknown>;
  copy?: (file: string, signal: AbortSignal) => Promise<unknown>;
}

export interface BackupOptions extends BackupSteps {
  clock: Clock;
  files: Pick<Files, 'list' | 'read' | 'write' | 'remove'>;
  log: Log;
  clusterId: string;
  /** Undefined while the store is unreachable or not trusted. */
  basis(): Omit<BackupBasis, 'recipient'> | undefined;
  onStatus(status: Status | undefined): void;
}

const everyMs = 300_000;
/** Also at the start, until the store was read. */
const withoutStoreMs = 5000;
const longestStepMs = 3_600_000;

export function startBackups(options: BackupOptions): { close(): void } {
  const closed = new AbortController();
  const repeat = async (): Promise<never> => {
    for (;;) {
      const facts = options.basis();
      options.onStatus(await check(options, facts, closed.signal));
      await options.clock.sleep(facts ? everyMs : withoutStoreMs, closed.signal);
    }
  };
  // The loop ends only when its sleep is aborted.
  repeat().catch(() => undefined);
  return { close: () => closed.abort() };
}

async function check(options: BackupOptions, facts: ReturnType<BackupOptions['basis']>, closed: AbortSignal): Promise<Status | undefined> {
  const { clock, clusterId, copy, dir, files, log } = options;
  const list = async (): Promise<Backup[]> => backupsIn(await files.list(dir), clusterId, clock.now());
  const run = async (step: BackupSteps['write'], name: string): Promise<void> => {
    const late = new AbortController();
    const timer = clock.after(longestStepMs, () => late.abort());
    await step(join(dir, name), AbortSignal.any([closed, late.signal])).finally(() => timer.cancel());
  };
  const status: Status = {};
  let step: Status['failed'] = 'write';
  try {
    const recipient = await options.recipient();
    if (recipient === undefined) return undefined;
    status.recipient = recipient;
    // Without a node, `install` is still running.
    const basis = facts?.nodeIds.length ? { ...facts, recipient } : undefined;
    if (basis && isBackupDue(await list(), basis, clock.now())) {
      const name = backupName(clusterId, clock.now(), basis);
      await run((file, signal) => options.write(file, signal), name);
      log.info({ file: join(dir, name) }, 'wrote a backup');
    }
    const backups = await list();
    for (const { name } of surplusBackups(backups, options.keep)) await files.remove(join(dir, name));
    const [newest] = backups;
    if (!newest) return status;
    status.at = timestamp(newest.atMs);
    step = 'copy';
    const note = join(dir, '.copied');
    if (!copy || (await files.read(note)) === newest.name) return status;
    // Without the store, the checks are too frequent to repeat a command.
    if (!facts) return { ...status, failed: step };
    await run(copy, newest.name);
    await files.write(note, newest.name, 0o600);
    return status;
  } catch (err) {
    // The record has only the step: nodes read it, and the output of a command may contain secrets.
    if (!closed.aborted) log.error({ err }, `could not ${step} the backup; retrying in five minutes`);
    return { ...status, failed: step };
  }
}

/** The basis of a backup in these records. */
export function basisIn(
  { backupTargets, masterKeys, nodes, revoked, secrets }: ClusterTables,
  caIds: string[],
): Omit<BackupBasis, 'recipient'> {
  const certificates = [...revoked].flatMap(([fingerprint, { record }]) => (record.reason === 'service_removed' ? [] : fingerprint));
  const targets = [...backupTargets].map(
    ([name, { record }]) => `${record.storage.location} ${secrets.get(secretKey(targetSecret(name)))?.record.versions[0]?.version}`,
  );
  return { targets, caIds, keyIds: masterKeys ? keysInUse(masterKeys.record) : [], nodeIds: [...nodes.keys()], certificates };
}

/** Undefined without a CA or a state directory. Another process writes the file, so that the controller needs no memory for it. */
export function backupStepsOf(
  { api, backup = {}, cluster, state_dir: stateDir }: ControllerSettings,
  { log, ...ports }: { store: Store; vault: Vault; log: Log },
): BackupSteps | undefined {
  if (!api || stateDir === undefined) return undefined;
  const { copy_command: command, keep = 7, target } = backup;
  const dir = join(stateDir, 'backups');
  const flags = Object.entries({
    '--config': '/dev/null',
    '--cluster': cluster.cluster_id,
    '--endpoints': cluster.endpoints.join(),
    '--ca-file': cluster.ca_file,
    '--ca-dir': api.ca_dir,
    '--passphrase-file': api.passphrase_file,
  }).flatMap(([flag, value]) => (value === undefined ? [] : [flag, value]));
  const env = { HOME: stateDir, XDG_STATE_HOME: stateDir };
  const onKept = (err: unknown): void => log.warn({ err, target }, 'could not delete old backups of the cluster in the target');
  const copy: BackupSteps['write'] = async (file, signal) => {
    if (command !== undefined) await runProgram('sh', ['-c', command, 'copy_command', file], { env, signal });
    if (target !== undefined)
      await sendClusterBackup({ ...ports, clusterId: cluster.cluster_id, target, signal, daily: { keep, onKept } }, file);
  };
  return {
    dir,
    keep,
    recipient: async () => (await readBackupKeys(api.ca_dir))?.recipient,
    write: async (file, signal) => {
      const ctl = await findBeside('photoncloud-ctl');
      if (ctl === undefined)
        throw new PhotonError('not_found', 'could not find photoncloud-ctl, neither beside this program nor in the PATH');
      makeDirectory(dir);
      return runProgram(process.execPath, [ctl, 'cluster', 'backup', file, ...flags], { env, signal });
    },
    ...((command ?? target) !== undefined && { copy }),
  };
}
