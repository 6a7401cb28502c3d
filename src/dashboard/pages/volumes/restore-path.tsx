// The action that restores one file or directory from a backup.
import { type ReactNode, useState } from 'react';
import { commandLine } from '#model/core/advice.ts';
import { ActivityProgress, hasEnded, useActivities } from '#dashboard/pages/activities.tsx';
import { Action } from '#dashboard/ui/action.tsx';
import { TextField } from '#dashboard/ui/fields.tsx';
import { Loaded, Notice } from '#dashboard/ui/layout.tsx';
import { Sentence } from '#dashboard/ui/text.tsx';

interface RestorePathProps {
  /** `stack/NAME` or `SERVICE/SLOT`. */
  subject: string;
  stack: string | undefined;
  /** Absent: the newest one that has the path. */
  backup: { id: string; at: string } | undefined;
  /** The field that chooses the backup. */
  children?: ReactNode;
}

export function RestorePath({ backup, children, stack, subject }: RestorePathProps) {
  const [path, setPath] = useState('');
  const input = { subject, backup: backup?.id, path };
  const name = subject.replace(/^stack\//, '');
  const origin = backup ? `the backup of ${new Date(backup.at).toLocaleString()}` : 'the newest backup that has it';
  const notes = [
    `it is restored from ${origin}; the app keeps running`,
    'files that the backup lacks stay, and those that it replaces are kept in a new volume',
  ];
  return (
    <Action
      label="Restore a file"
      title={`Restore a file or directory of ${name}`}
      operation="restorePath"
      input={{ ...input, confirm: true }}
      stack={stack}
      isIncomplete={path === ''}
      changes={[{ subject: `${path || 'a file'} of ${name}`, action: 'update', notes }]}
      command={commandLine('restorePath', { ...input, path: path || 'PATH' })}
      showResult={({ id }) => <Outcome name={id} />}
    >
      <TextField
        label="Path"
        hint="As the app sees it in its container, such as /data/uploads/logo.png"
        value={path}
        onChange={({ target }) => setPath(target.value)}
      />
      {children}
    </Action>
  );
}

/** Follows the move of a restore to its end: only the node finds out whether the backup has the path. */
function Outcome({ name }: { name: string }) {
  return (
    <Loaded query={useActivities('move')}>
      {(moves) => {
        const move = moves.find((activity) => activity.name === name);
        const details = <div>{move && <ActivityProgress activity={move} />}</div>;
        if (!move || !hasEnded(move))
          return (
            <Notice tone="busy" title="The restore is under way">
              {details}
            </Notice>
          );
        if (move.state === 'succeeded')
          return (
            <Notice tone="good" title="The restore has finished">
              {details}
            </Notice>
          );
        return (
          <Notice tone="bad" title="The restore has not succeeded">
            {details}
            {move.advice !== undefined && (
              <div>
                <Sentence text={move.advice} actions={move.advice_actions} />
              </div>
            )}
          </Notice>
        );
      }}
    </Loaded>
  );
}
