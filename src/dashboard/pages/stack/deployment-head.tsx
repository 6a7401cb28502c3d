// What each view of a deployment shows: what it deployed, its result, its author and its duration.
import type { ReactNode } from 'react';
import type { ResultOf } from '#dashboard/api/types.ts';
import { DeploymentStatus } from '#dashboard/pages/apps.tsx';
import { durationText, Paragraph, printable, Time } from '#dashboard/ui/text.tsx';
import { shortCommit } from '#model/stacks/origin.ts';

export type Deployment = ResultOf<'stackHistory'>[number];

const capitalized = (text: string): string => text.replace(/^./, (first) => first.toUpperCase());

/** Returns what a deployment has brought, without the ids that its description has for a terminal. */
function titleOf({ description, origin: { subject, template = '', type } }: Deployment): string {
  if (type === 'commit') return subject || 'A commit';
  if (type === 'template') return `Template ${template}`;
  return capitalized(description);
}

/** `children` are beside its result. */
export function DeploymentHead({ deployment, children }: { deployment: Deployment; children?: ReactNode }) {
  const { created_at: at, created_by: user, duration_s: seconds, number, origin, state, summary } = deployment;
  const author = origin.author ? `${origin.author} (${user})` : user;
  const commit = origin.type === 'commit' && origin.commit;
  return (
    <div className="field long">
      <div className="row">
        <strong className="grow">{printable(titleOf(deployment))}</strong>
        {children}
        <DeploymentStatus state={state} />
      </div>
      <p className="muted">
        Deployment {number}
        {commit && ` · commit ${shortCommit(commit)}`} · <Time at={at} /> by {printable(author)}
        {seconds !== undefined && (
          <>
            {' · '}
            <span className="whole">took {durationText(seconds)}</span>
          </>
        )}
      </p>
      {state !== 'succeeded' && summary !== state && <Paragraph text={capitalized(summary)} />}
      {state === 'succeeded' && <Precautions deployment={deployment} />}
    </div>
  );
}

/** Shows the rehearsal and the backup that have preceded a deployment. */
function Precautions({ deployment: { backup_id: backupId, rehearsed } }: { deployment: Deployment }) {
  const notes = [rehearsed, backupId && `the backup ${backupId} was taken first`].flatMap((note) => note ?? []);
  return notes.length > 0 && <p className="muted">{printable(capitalized(notes.join('; ')))}</p>;
}
