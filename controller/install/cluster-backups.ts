// Writes a backup of the cluster each day and after changes, keeps the last ones, and copies the newest one to a target
// and by a command.
// Guarantees: a store that this controller does not trust replaces no backup. A failed step is repeated with the next
// check.
import { join } from 'node:path';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { Controller } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { dayMs, parseTimestamp, timestamp } from '#model/core/time.ts';
import { withoutCredentials } from '#model/secrets/passwords.ts';
import { readBackupKeys } from '#pki/ca/recovery-file.ts';
import { whyReadOnly } from '#plan/backups/settings.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { commonFaultIn } from '#plan/core/common-faults.ts';
import {
  type Backup,
  type BackupBasis,
  backupName,
  backupsIn,
  type ClusterTarget,
  isBackupDue,
  restoredContent,
  surplusBackups,
} from '#plan/install/recovery/cluster-backups.ts';
import { keysInUse } from '#plan/secrets/master-keys.ts';
import type { ClusterPorts, Files, Log, Store } from '#platform/ports.ts';
import { runProgram } from '#platform/system/exec.ts';
import { makeDirectory } from '#platform/system/files.ts';
import { sendClusterBackup } from '#store/secrets/cluster-backups.ts';
import type { Vault } from '#store/secrets/vault.ts';
import type { ControllerSettings } from '#controller/config/config.ts';
import { realpathSync } from 'node:fs';
import { backupArgument, type BackupRequest } from '#controller/store/backup-worker.ts';

type Status = NonNullable<Controller['backup']>;

/** Where backups are, and what creates and copies them. */
export interface BackupSteps {
  dir: string;
  /** For how many days. */
  keep: number;
  /** Returns the recipient of backups; undefined if the cluster has no recovery key. */
  recipient(): Promise<string | undefined>;
  write(file: string, signal: AbortSignal): Promise<unknown>;
  copy?: (file: string, signal: AbortSignal) => Promise<unknown>;
  send(file: string, signal: AbortSignal, target: string): Promise<unknown>;
}

export interface BackupOptions extends Pick<ClusterPorts, 'clock' | 'clusterId' | 'log'>, BackupSteps {
  files: Pick<Files, 'list' | 'read' | 'write' | 'remove'>;
  /** Returns the basis of a backup; undefined while the store is unreachable or not trusted. */
  basis(): Omit<BackupBasis, 'recipient'> | undefined;
  /**
   * Returns the target; undefined unless this controller leads: several would lock each other out of the repository.
   */
  target(): ClusterTarget | undefined;
  /** From `dataPlaces`. */
  places(): ReadonlySet<string>;
  onStatus(status: Status | undefined): void;
}

const everyMs = 300_000;
const withTargetMs = 60_000;
const tickMs = 5000;
const maxStepMs = 3_600_000;

/**
 * Starts the loop that checks the backups of the cluster: at an interval, and at once after a change that needs a new
 * one.
 */
export function startBackups(options: BackupOptions): { close(): void } {
  const closed = new AbortController();
  const repeat = async (): Promise<never> => {
    for (;;) {
      const facts = options.basis();
      const target = options.target();
      let places = options.places();
      const status = await check(options, facts, target, closed.signal);
      options.onStatus(status);
      const dueMs = (parseTimestamp(status?.at ?? '') ?? Number.POSITIVE_INFINITY) + dayMs;
      const wasDue = options.clock.now() >= dueMs;
      const pauseMs = target && !status?.failed ? withTargetMs : everyMs;
      // A new target, new keys for one, or a new recovery key get a backup at once. So does the store, once it can be
      // read.
      for (let leftMs = facts ? pauseMs : tickMs; leftMs > 0 && sameJson(target, options.target()); leftMs -= tickMs) {
        await options.clock.sleep(tickMs, closed.signal);
        if (status?.recipient !== (await options.recipient().catch(() => status?.recipient))) break;
        // After a jump of the clock, the last backup would be reported as old until the pause ends.
        if (!wasDue && options.clock.now() >= dueMs) break;
        const before = places;
        places = options.places();
        // Data has moved or was restored, or a node was deleted.
        if (!status?.failed && !before.isSubsetOf(places)) break;
      }
    }
  };
  // The loop ends only when its sleep is aborted.
  repeat().catch(() => undefined);
  return { close: () => closed.abort() };
}

/**
 * Writes a backup of the cluster if one is due, deletes surplus ones, and copies the newest to the target and by the
 * copy command. `facts`: what a backup must cover; undefined without a trusted store. Returns the status, with the step
 * that failed, or undefined without a recovery key.
 */
async function check(
  options: BackupOptions,
  facts: ReturnType<BackupOptions['basis']>,
  target: ClusterTarget | undefined,
  closed: AbortSignal,
): Promise<Status | undefined> {
  const { clock, clusterId, copy, dir, files, log } = options;
  const list = async (): Promise<Backup[]> => backupsIn(await files.list(dir), clusterId, clock.now());
  const runWithTimeout = async (step: BackupSteps['write'], name: string): Promise<void> => {
    const timeout = new AbortController();
    const timer = clock.after(maxStepMs, () => timeout.abort());
    try {
      await step(join(dir, name), AbortSignal.any([closed, timeout.signal]));
    } catch (thrown) {
      throw timeout.signal.aborted ? new PhotonError('timeout', 'timed out after an hour') : thrown;
    } finally {
      timer.cancel();
    }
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
      await runWithTimeout((file, signal) => options.write(file, signal), name);
      log.info({ file: join(dir, name) }, 'wrote a backup');
    }
    const backups = await list();
    for (const { name } of surplusBackups(backups, options.keep, clock.trustedNow()))
      await files.remove(join(dir, name));
    const [newest] = backups;
    if (!newest) return status;
    status.at = timestamp(newest.atMs);
    step = 'copy';
    // A marker file says which backup was copied last, so that each is copied only once.
    const copyOnce = async (markerFile: string, markerText: string, act: BackupSteps['write']): Promise<void> => {
      if ((await files.read(join(dir, markerFile))) === markerText) return;
      // Without the store, the checks are too frequent to repeat a command.
      if (!facts)
        return void Object.assign(status, { failed: 'copy', problem: 'it does not reach or trust the store' });
      await runWithTimeout(act, newest.name);
      await files.write(join(dir, markerFile), markerText, 0o600);
    };
    const copies = [
      ...(target
        ? [copyOnce('.sent', JSON.stringify([newest.name, target]), (...args) => options.send(...args, target.name))]
        : []),
      ...(copy ? [copyOnce('.copied', newest.name, (...args) => copy(...args).catch(throwWithoutOutput))] : []),
    ];
    // A failure of one must not prevent the other.
    await Promise.allSettled(copies);
    await Promise.all(copies);
    return copies.length === 0 || status.failed ? status : { ...status, copied: target ? { target: target.name } : {} };
  } catch (err) {
    if (!closed.aborted) log.error({ err }, `could not ${step} the backup; retrying in five minutes`);
    return { ...status, failed: step, problem: withoutCredentials(asPhotonError(err).describe()).slice(0, 1000) };
  }
}

/** Throws the failure of `copy_command`. Nodes read the message, so only its cause has the output, for the log. */
function throwWithoutOutput(cause: unknown): never {
  const fault = commonFaultIn(asPhotonError(cause).message) ?? 'its output may have secrets, so only the log has it';
  throw new PhotonError('process_failed', `copy_command has failed: ${fault}`, { cause });
}

/**
 * Returns the basis of a backup: these records, and `[backup]`, which a restore keeps. A drill has none, so it writes
 * and copies no backup.
 */
export function basisIn(
  tables: ClusterTables,
  caIds: string[],
  { backup }: Pick<ControllerSettings, 'backup'>,
): Omit<BackupBasis, 'recipient'> | undefined {
  if (whyReadOnly(tables.meta?.record)) return undefined;
  const { masterKeys, nodes, revoked } = tables;
  const certificates = [...revoked].flatMap(([fingerprint, { record }]) =>
    record.reason === 'service_removed' ? [] : fingerprint,
  );
  const keyIds = masterKeys ? keysInUse(masterKeys.record) : [];
  const content = [...restoredContent(tables), JSON.stringify(backup ?? {})];
  return { content, caIds, keyIds, nodeIds: [...nodes.keys()], certificates };
}

/**
 * Returns the steps of this controller; undefined without a CA or a state directory. A worker process writes the file,
 * so that the size of the store costs the controller neither memory nor time on its event loop.
 */
export function backupStepsOf(
  { api, backup = {}, cluster, state_dir: stateDir }: ControllerSettings,
  { log, ...ports }: { store: Store; vault: Vault; log: Log },
): BackupSteps | undefined {
  if (!api || stateDir === undefined) return undefined;
  const { copy_command: command, keep = 7 } = backup;
  const dir = join(stateDir, 'backups');
  // An upgrade changes the symlink `current`.
  const program = realpathSync(process.argv[1] ?? '');
  const env = { HOME: stateDir, XDG_STATE_HOME: stateDir };
  return {
    dir,
    keep,
    recipient: async () => (await readBackupKeys(api.ca_dir))?.recipient,
    write: (file, signal) => {
      makeDirectory(dir);
      const request: BackupRequest = { cluster, caDir: api.ca_dir, passphraseFile: api.passphrase_file, file };
      return runProgram(process.execPath, [program, backupArgument], { input: JSON.stringify(request), signal });
    },
    ...(command !== undefined && {
      copy: (file, signal) => runProgram('sh', ['-c', command, 'copy_command', file], { env, signal }),
    }),
    send: (file, signal, target) => {
      const onKept = (err: unknown): void =>
        log.warn({ err, target }, 'could not delete old backups of the cluster in the target');
      return sendClusterBackup(
        {
          ...ports,
          clusterId: cluster.cluster_id,
          target,
          signal,
          daily: { keep, savedFile: join(dir, '.saved'), onKept },
        },
        file,
      );
    },
  };
}
