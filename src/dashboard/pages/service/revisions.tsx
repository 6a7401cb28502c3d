// The revisions of a service, what each changed, and the way back.
import { useOperation } from '#dashboard/api/queries.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { Differences } from '#dashboard/ui/changes.tsx';
import { Empty, Loaded } from '#dashboard/ui/layout.tsx';
import { ctl, Status, Time } from '#dashboard/ui/text.tsx';
import { updateOf } from './actions.tsx';
import { type OfService, recordsOf } from './service.ts';

export function Revisions({ service: { name, stack } }: OfService) {
  const revisions = useOperation('compareRevisions', { service: name }, { watch: recordsOf(name) });
  return (
    <Loaded query={revisions}>
      {(found) =>
        found.length === 0 ? (
          <Empty title="No revision is recorded yet" />
        ) : (
          <ol className="card list" aria-label="Revisions">
            {found.map(({ revision, number = revision, created_at: at, current, failed, from_previous: changed, to_return: back }) => (
              <li key={revision}>
                <div className="row revision">
                  <strong>Revision {number}</strong>
                  <span className="muted grow">
                    <Time at={at} />
                  </span>
                  {failed && <Status tone="bad">Failed</Status>}
                  {current && <Status tone={failed ? 'idle' : 'good'}>Current</Status>}
                  {back.length > 0 && (
                    <Action
                      label="Roll back"
                      title={`Roll ${name} back to revision ${number}`}
                      operation="undoRollout"
                      input={{ service: name, toRevision: revision }}
                      stack={stack}
                      changes={updateOf(name, back)}
                      command={ctl('rollout', 'undo', name, '--to-revision', number)}
                    />
                  )}
                </div>
                {changed ? <Differences differences={changed} /> : <p className="muted">The oldest recorded revision</p>}
              </li>
            ))}
          </ol>
        )
      }
    </Loaded>
  );
}
