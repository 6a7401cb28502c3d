// The revisions of a service, what each changed, and the way back.
import { useOperation } from '#dashboard/api/queries.ts';
import { Differences } from '#dashboard/ui/changes.tsx';
import { Empty, Loaded } from '#dashboard/ui/layout.tsx';
import { Status, Time } from '#dashboard/ui/text.tsx';
import { RollBack } from './actions.tsx';
import { type OfService, recordsOf } from './service.ts';

export function Revisions({ service }: OfService) {
  const { name } = service;
  const revisions = useOperation('compareRevisions', { service: name }, { watch: recordsOf(name) });
  return (
    <Loaded query={revisions}>
      {(found) =>
        found.length === 0 ? (
          <Empty title="No revision is recorded yet" />
        ) : (
          <ol className="card list" aria-label="Revisions">
            {found.map((one) => (
              <li key={one.revision}>
                <div className="row revision">
                  <strong>Revision {one.number ?? one.revision}</strong>
                  <span className="muted grow">
                    <Time at={one.created_at} />
                  </span>
                  {one.failed && <Status tone="bad">Failed</Status>}
                  {one.current && <Status tone={one.failed ? 'idle' : 'good'}>Current</Status>}
                  {one.to_return.length > 0 && <RollBack service={service} to={one} />}
                </div>
                {one.from_previous ? (
                  <Differences differences={one.from_previous} />
                ) : (
                  <p className="muted">The oldest recorded revision</p>
                )}
              </li>
            ))}
          </ol>
        )
      }
    </Loaded>
  );
}
