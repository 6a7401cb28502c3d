// Asks the servers of SFTP targets how full they are. S3 has no such request, and nodes measure their directories.
// Guarantees: a target whose server does not say keeps its last result.
import type { TargetKeys } from '#model/backups/backups.ts';
import type { BackupStorage, Controller } from '#model/core/generated.ts';
import { prefixOf } from '#model/core/keys.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { validRecordsOf } from '#plan/core/entries.ts';
import { type DiskAmounts, shortageOf } from '#plan/volumes/disk-space.ts';
import type { ClusterPorts } from '#platform/ports.ts';
import { runProgram } from '#platform/system/exec.ts';
import { dependent, loginEnvironment, pinnedSshFlags, withSshKey } from '#platform/system/target-login.ts';
import { repeatSpread } from '#platform/time/periodic.ts';
import { targetKeysOf } from '#store/secrets/backups.ts';
import type { Vault } from '#store/secrets/vault.ts';

type LowTargets = NonNullable<Controller['low_targets']>;

const everyMs = 300_000;
const answerS = 60;
/** The limit of the schema. */
const maxTargets = 32;

/** Measures the SFTP targets at intervals, and calls `onMeasured` after each round. `low` has the almost full ones. */
export function watchTargets(
  options: ClusterPorts & { vault: Vault },
  onMeasured: () => void,
): { low: () => LowTargets; cancel(): void } {
  const { clusterId, log, store, vault } = options;
  let low: LowTargets = [];

  const measureAll = async (): Promise<void> => {
    const { kvs } = await store.list(prefixOf(clusterId, 'backup-target'));
    const entries = kvs.flatMap((kv) => parseEntry(clusterId, kv) ?? []);
    const targets = validRecordsOf(entries, 'backup-target').filter(({ storage }) => storage.type === 'sftp');

    const found: LowTargets = [];
    for (const { name, storage } of targets) {
      try {
        const resource = shortageOf(await measureSftp(storage, await targetKeysOf(vault, name)));
        if (resource) found.push({ target: name, resource });
      } catch (err) {
        log.debug({ err, target: name }, 'could not measure the free space of a backup target');
        found.push(...low.filter(({ target }) => target === name));
      }
    }
    low = found.slice(0, maxTargets);
    onMeasured();
  };

  const timer = repeatSpread(options, everyMs, measureAll, (err) =>
    log.debug({ err }, 'could not list the backup targets; retrying later'),
  );
  return { low: () => low, cancel: () => timer.cancel() };
}

/** Returns the usage of the file system of an SFTP target. Throws if the server does not say. */
export async function measureSftp(
  { host_key: hostKey = '', location }: BackupStorage,
  keys: TargetKeys,
): Promise<DiskAmounts> {
  const url = new URL(location);
  const sftp = `exec timeout ${answerS} sftp -b - ${pinnedSshFlags(url, hostKey)} "$1"`;
  const [program, ...args] = [...dependent, ...withSshKey, 'sh', '-c', sftp, 'sh', url.hostname];
  const input = `df ${url.pathname}\ndf -i ${url.pathname}\n`;
  const output = await runProgram(program, args, { env: loginEnvironment(keys), input });

  // Each table has one row, which begins with the total, the used and the available amount.
  const rows = output.split('\n').map((line) => line.trim().split(/\s+/).slice(1, 3).map(Number));
  const [space, inodes] = rows.flatMap(([used = NaN, free = NaN]) => (used >= 0 && free >= 0 ? { used, free } : []));
  if (!space || !inodes) throw new TypeError('the response to df has no numbers');
  return { space, inodes };
}
