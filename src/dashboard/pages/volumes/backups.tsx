// The backups of each slot, and the actions that make, verify and restore one.
import { useState } from 'react';
import { Link } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { ServiceLinks } from '#dashboard/pages/subjects.tsx';
import { Action } from '#dashboard/ui/action.tsx';
import { SelectField } from '#dashboard/ui/fields.tsx';
import { Empty, Notice, Section } from '#dashboard/ui/layout.tsx';
import { LoadedTable } from '#dashboard/ui/table.tsx';
import { Sentence, Status, Time } from '#dashboard/ui/text.tsx';
import { RestorePath } from './restore-path.tsx';

type Backups = ResultOf<'listBackups'>[number];

const contents: Record<NonNullable<Backups['backup_content']>, string> = {
  dump: 'Dump',
  sqlite: 'SQLite, other files changing',
  stopped: 'Files of the stopped app',
  paused: 'Files of the paused app',
  files: 'Changing files',
};

/** Shows the backups of one service, of one stack, or of all. `warning` says what else a restore does. */
export function Backups({ warning, ...only }: { service?: string; stack?: string; warning?: string }) {
  const backups = useOperation('listBackups', {}, { watch: ['backup'] });
  const isShown = ({ service, stack }: Backups): boolean =>
    (only.service ?? service) === service && (only.stack ?? stack) === stack;
  return (
    <Section title="Backups" note="Readable: the node has restored its files. Verified: its databases have opened too">
      <LoadedTable
        label="backups"
        first={10}
        query={backups}
        isShown={isShown}
        keyOf={slotOf}
        textOf={slotOf}
        empty={
          <Empty title="No backups yet">
            <p>With a target, the data in volumes is backed up daily. The list of volumes names the exceptions.</p>
            <Link href="/settings/backups">Add or test a backup target</Link>
          </Empty>
        }
        columns={[
          { title: 'Service', cell: ({ service }) => <ServiceLinks names={[service]} /> },
          { title: 'Slot', kind: 'detail', cell: ({ slot }) => slot },
          { title: 'State', cell: (backups) => <State {...backups} /> },
          { title: 'Content', kind: 'detail', cell: ({ backup_content: content }) => content && contents[content] },
          { title: 'Kept', kind: 'detail', cell: ({ snapshots }) => snapshots.length },
          { title: 'Last', cell: (backups) => <Last {...backups} /> },
          { title: 'Next', kind: 'detail', cell: ({ due_at: at }) => <Time at={at} /> },
          { title: 'Actions', kind: 'actions', cell: (backups) => <Actions backups={backups} warning={warning} /> },
        ]}
      />
      {backups.data?.some((row) => isShown(row) && row.backup_content === 'files') && (
        <p className="muted">
          Changing files are copied while the app runs. For a consistent copy, set <code>backup.pause: true</code> to
          pause the app briefly, or <code>backup.stop: true</code> to stop a service.
        </p>
      )}
    </Section>
  );
}

const slotOf = ({ service, slot }: Backups): string => `${service}/${slot}`;

/** Shows the state of a slot's backups: running, failed, or how far the last one was checked. */
function State({
  backup_at: last,
  has_backup_failed: hasFailed,
  problems: [problem],
  readable_backup_at: readable,
  running,
  verified_backup_at: verified,
}: Backups) {
  if (running) return <Status tone="busy">{running.task === 'backup' ? 'Saving' : 'Verifying'}</Status>;
  if (problem !== undefined)
    return (
      <>
        <Status tone="bad">{hasFailed ? 'Failed' : 'Problem'}</Status> <Sentence text={problem} />
      </>
    );
  if (hasFailed) return <Status tone="bad">Failed</Status>;
  if (last === undefined) return <Status tone="idle">None yet</Status>;
  if (last === verified) return <Status tone="good">Verified</Status>;
  return last === readable ? <Status tone="idle">Readable</Status> : <Status tone="warn">Not checked</Status>;
}

function Last({ backup_at: at, incomplete }: Backups) {
  return (
    <>
      <Time at={at} />
      {incomplete !== undefined && <p className="muted">The target may have newer backups: the cluster was restored</p>}
    </>
  );
}

const inState = 'Its row under Backups, on this page, shows its progress and its result.';
const inMoves = 'Moves and restores, on this page, shows its progress and its result.';

const started = (title: string, progress: string) => () => (
  <Notice tone="busy" title={title}>
    <p>{progress}</p>
  </Notice>
);

/** Shows the actions on a slot's backups, such as the restore of a chosen one. */
function Actions({ backups, warning }: { backups: Backups; warning: string | undefined }) {
  const [chosen, setChosen] = useState<string>();
  const [backupOfPath, setBackupOfPath] = useState('');
  const { damaged = [], incomplete, snapshots, stack } = backups;
  const slots = slotOf(backups);
  const snapshot = chosen ?? snapshots[0]?.id;
  const time = new Date(snapshots.find(({ id }) => id === snapshot)?.at ?? 0).toLocaleString();
  const skipDamaged = damaged.some(({ id }) => id === snapshot);
  const actionProps = (note: string) => ({
    stack,
    changes: [{ subject: `backups of ${slots}`, action: 'update', notes: [note] }] as const,
    // A backup that ends while the dialog is open must not replace the one that the user has seen.
    onOpen: () => setChosen(snapshot),
    onClose: () => setChosen(undefined),
  });
  const options = snapshots.map(
    ({
      at,
      failed_at: failedAt,
      found_at: foundAt,
      id,
      lacks,
      readable_at: readableAt,
      repository,
      verified_at: verifiedAt,
    }) => ({
      value: id,
      label: [
        `${new Date(at).toLocaleString()}${foundAt ? ' (unconfirmed)' : ''}`,
        repository && 'inherited',
        lacks && 'incomplete dump',
        failedAt && 'failed',
        readableAt && (verifiedAt ? 'verified' : 'readable'),
      ]
        .filter(Boolean)
        .join(' · '),
    }),
  );
  const choice = (
    <SelectField label="Backup" options={options} value={snapshot} onChange={({ target }) => setChosen(target.value)} />
  );
  return (
    <>
      <Action
        label="Back up"
        title={`Back up ${slots}`}
        operation="runBackup"
        input={{ slots }}
        command={commandLine('runBackup', { slots })}
        showResult={started(`A backup of ${slots} is requested`, inState)}
        {...actionProps('a new backup starts now')}
      />
      {snapshot !== undefined && (
        <>
          <Action
            label="Verify"
            title={`Verify a backup of ${slots}`}
            operation="runBackup"
            input={{ slots, task: 'verify', snapshot }}
            command={commandLine('verifyBackup', { slots, snapshot })}
            showResult={started(`The verification of the backup of ${time} is requested`, inState)}
            {...actionProps('the node restores it to a scratch volume, and checks it')}
          >
            {choice}
          </Action>
          {backups.backup_content !== 'dump' && (
            <RestorePath subject={slots} stack={stack} backup={snapshots.find(({ id }) => id === backupOfPath)}>
              <SelectField
                label="Backup"
                options={[{ value: '', label: 'The newest that has it' }, ...options]}
                value={backupOfPath}
                onChange={({ target }) => setBackupOfPath(target.value)}
              />
            </RestorePath>
          )}
          <Action
            label="Restore"
            look="danger"
            title={`Restore ${slots}`}
            operation="restoreBackup"
            input={{ slots, snapshot, ...(skipDamaged && { skipDamaged }), confirm: true }}
            command={commandLine('restoreBackup', { slots, snapshot, skipDamaged })}
            showResult={started(`The restore of ${slots} from the backup of ${time} has started`, inMoves)}
            {...actionProps('the service stops, and starts on the backup; its present data is kept as another volume')}
          >
            {warning !== undefined && <Notice tone="warn" title={warning} />}
            {skipDamaged && (
              <Notice tone="warn" title="This backup is damaged: only its undamaged files are restored" />
            )}
            {incomplete !== undefined && (
              <Notice tone="warn" title="This list may be incomplete">
                <p>
                  <Sentence text={incomplete} />
                </p>
              </Notice>
            )}
            {choice}
          </Action>
        </>
      )}
    </>
  );
}
