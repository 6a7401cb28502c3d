// The backups of a whole stack, and the actions that make, verify and restore one.
import { useState } from 'react';
import { Link } from 'wouter';
import { describeInstant } from '#model/backups/words.ts';
import { commandLine } from '#model/core/advice.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { RestorePath } from '#dashboard/pages/volumes/restore-path.tsx';
import { Action } from '#dashboard/ui/action.tsx';
import { CheckField } from '#dashboard/ui/fields.tsx';
import { Empty, Notice, Section } from '#dashboard/ui/layout.tsx';
import { LoadedTable } from '#dashboard/ui/table.tsx';
import { Sentence, Status, Time } from '#dashboard/ui/text.tsx';

type Backup = ResultOf<'listStackBackups'>[number];

export function StackBackups({ stack }: { stack: string }) {
  const backups = useOperation('listStackBackups', { stack }, { watch: ['stack-backup', 'backup'] });
  return (
    <Section title="Whole app" note="Each backup has all volumes and databases, and names the deployment that ran">
      <p>
        <BackUp stack={stack} />
      </p>
      <LoadedTable
        label="backups of the app"
        first={5}
        query={backups}
        keyOf={({ backup_id: id }) => id}
        empty={
          <Empty title="No backup of the whole app yet">
            <Link href="/settings/backups">Add or test a backup target</Link>
          </Empty>
        }
        columns={[
          { title: 'Time', cell: ({ at }) => <Time at={at} /> },
          { title: 'ID', kind: 'detail', cell: ({ backup_id: id }) => <code className="whole">{id}</code> },
          { title: 'State', cell: (backup) => <State {...backup} /> },
          {
            title: 'Instant',
            kind: 'detail',
            cell: (backup) => backup.state === 'complete' && describeInstant(backup),
          },
          { title: 'Deployment', kind: 'detail', cell: ({ deployment }) => deployment },
          {
            title: 'Actions',
            kind: 'actions',
            cell: (backup) =>
              backup.state === 'complete' && (
                <>
                  <Verify backup={backup} />
                  <RestorePath
                    subject={`stack/${stack}`}
                    stack={stack}
                    backup={{ id: backup.backup_id, at: backup.at }}
                  />
                  <Restore backup={backup} />
                </>
              ),
          },
        ]}
      />
    </Section>
  );
}

function BackUp({ stack }: { stack: string }) {
  const [pause, setPause] = useState(false);
  return (
    <Action
      label="Back up the app"
      title={`Back up ${stack}`}
      operation="runStackBackup"
      input={{ stack, pause }}
      stack={stack}
      changes={[{ subject: `backups of ${stack}`, action: 'update', notes: ['a backup of all its data starts now'] }]}
      command={commandLine('runStackBackup', { stack, pause })}
    >
      <CheckField
        label="Pause the app briefly, so that all its data is from one instant"
        checked={pause}
        onChange={setPause}
      />
    </Action>
  );
}

function State({ is_checked: isChecked, problem = '', state }: Backup) {
  if (state === 'running') return <Status tone="busy">Saving</Status>;
  if (state === 'complete') return <Status tone="good">{isChecked ? 'Complete, checked' : 'Complete'}</Status>;
  return (
    <>
      <Status tone="bad">Incomplete</Status> <Sentence text={problem} />
    </>
  );
}

function Verify({ backup: { at, backup_id: id, stack } }: { backup: Backup }) {
  const input = { stack, backup: id };
  const time = new Date(at).toLocaleString();
  const notes = ['the nodes restore each part to a scratch volume, and check it; the app keeps running'];
  return (
    <Action
      label="Verify"
      title={`Verify the backup of ${time}`}
      operation="verifyStackBackup"
      input={input}
      stack={stack}
      changes={[{ subject: `backups of ${stack}`, action: 'update', notes }]}
      command={commandLine('verifyStackBackup', input)}
      showResult={() => (
        <Notice tone="busy" title="The verification is requested">
          <p>The list of backups shows its result.</p>
        </Notice>
      )}
    />
  );
}

/** Shows the button that restores a backup. With `isRollback`, the stack always returns to its deployment too. */
export function Restore({ backup, isRollback = false }: { backup: Backup; isRollback?: boolean }) {
  const [withDeployment, setWithDeployment] = useState(isRollback);
  const [progress, setProgress] = useState<string[]>([]);
  const { at, backup_id: id, deployment, stack } = backup;
  const input = { stack, backup: id, withDeployment };
  const time = new Date(at).toLocaleString();
  const notes = [
    `the whole app stops, and starts on the backup of ${time}; ${describeInstant(backup)}`,
    'it loses all later writes; they stay only in copies of its volumes and databases',
  ];
  const lines = progress.map((line) => <p key={line}>{line}</p>);

  return (
    <Action
      label={isRollback ? 'Roll back with data' : 'Restore the app'}
      look="danger"
      title={isRollback ? `Roll ${stack} back to deployment ${deployment} with its data` : `Restore ${stack}`}
      operation="restoreStack"
      input={{ ...input, confirm: true }}
      stack={stack}
      changes={[{ subject: `data of ${stack}`, action: 'update', notes }]}
      command={commandLine('restoreStack', input)}
      onOpen={() => setProgress([])}
      onProgress={(event) =>
        event.type === 'progress' && setProgress(event.rows.map(({ name, text }) => `${name}: ${text}`))
      }
      showResult={({ outcome }) =>
        outcome === 'done' ? (
          <Notice tone="good" title={`${stack} runs on the backup of ${time}`}>
            <p>
              Its previous data stays under <Link href="/volumes">Volumes</Link>, or on its database server, until you
              delete it.
            </p>
          </Notice>
        ) : (
          <Notice tone="bad" title="The restore has not succeeded">
            {lines}
          </Notice>
        )
      }
    >
      {deployment !== undefined && !isRollback && (
        <CheckField
          label={`Also roll back to deployment ${deployment}`}
          checked={withDeployment}
          onChange={setWithDeployment}
        />
      )}
      {lines}
    </Action>
  );
}
