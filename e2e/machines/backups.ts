// Commands that the tests of backups share. They run on the first machine of a cluster.
import assert from 'node:assert/strict';
import { quote } from '#install/ssh/shell.ts';
import { waitFor } from '#testing/scratch.ts';
import type { InstalledCluster } from './cluster.ts';
import type { Machine } from './machine.ts';

/** Waits until `doctor` says that a target has a backup of the cluster from this time or later. */
export async function clusterBackupAfter(machine: Machine, time: string): Promise<void> {
  await waitFor('the backup of the cluster in the target', async () => {
    const { stdout } = await machine.run('sleep 3; photoncloud-ctl doctor store');
    // The time of a backup has whole seconds.
    assert.ok((/PASS +backup +the target .* from (\S+)/.exec(stdout)?.[1] ?? '') >= time.slice(0, 19), stdout);
    return true;
  });
}

/**
 * Waits until a target has a backup of the cluster with all records up to now. It changes one, as only a change causes
 * a backup.
 */
export async function clusterBackupOfNow(machine: Machine): Promise<void> {
  // A backup from earlier in this second would have the same time.
  const since = (await machine.must('sleep 1; date --utc +%FT%T')).trim();
  await machine.must(`photoncloud-ctl node label ${machine.name} changed=${Date.now()}`);
  await clusterBackupAfter(machine, since);
}

export type BackupCommands = ReturnType<typeof backupCommands>;

export function backupCommands({ admin, first }: InstalledCluster) {
  const ending = (expected: number) => async (args: string[], input?: string) => {
    const { code, stderr, stdout } = await admin.ctl(args, input);
    assert.equal(code, expected, `${args.join(' ')}: ${stdout}${stderr}`);
    return expected === 0 ? stdout : stdout + stderr;
  };
  const ctl = ending(0);
  const resticEnvironment = async (service: string): Promise<string> =>
    `export ${(await ctl(['backup', 'access', service])).trim().split('\n').map(quote).join(' ')}`;
  return {
    ctl,
    fails: ending(1),
    resticEnvironment,
    /** As a user runs it, on a directory. */
    restic: async (service: string, args: string) =>
      first.must(`${await resticEnvironment(service)}; restic --no-lock --quiet ${args}`),
    inside: (service: string, script: string) =>
      first.must(
        `docker exec $(docker ps --quiet --filter label=photoncloud.service=${service}) sh -ec ${quote(script)}`,
      ),
    /** Waits until no container, scratch volume or secret of an order exists. */
    nothingIsLeft: () =>
      waitFor('the end of all orders', async () => {
        const left = await first.must(`docker ps --all --quiet --filter label=photoncloud.order
          docker volume ls --quiet | grep -E 'scratch|^[0-9a-f]{64}$' || true; find /run/photoncloud-secrets-*/ -path '*/orders/*'`);
        assert.equal(left, '');
        return true;
      }),
  };
}

/** Adds a channel whose alerts `alertsOn` returns. The machine must run the controller. */
export async function receiveAlerts(machine: Machine): Promise<void> {
  const receiver =
    "require('http').createServer((q, a) => q.on('end', () => a.end()).pipe(require('fs').createWriteStream('/tmp/alerts', { flags: 'a' }))).listen(9099)";
  await machine.must(
    `systemd-run node -e "${receiver}"; echo http://127.0.0.1:9099/ | photoncloud-ctl alert add ops --delay 0s`,
  );
}

export const alertsOn = async (machine: Machine): Promise<string> => (await machine.run('cat /tmp/alerts')).stdout;
