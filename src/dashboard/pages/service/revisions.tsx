// The revisions of a service, what each changed, and the way back.
import { useState } from 'react';
import { useMay } from '#dashboard/api/current-user.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Differences } from '#dashboard/ui/changes.tsx';
import { Empty, Failure, Loaded } from '#dashboard/ui/layout.tsx';
import { QuietButton, Status, Time } from '#dashboard/ui/text.tsx';
import { RollBack } from './actions.tsx';
import { type OfService, recordsOf } from './service.ts';

type Revision = ResultOf<'compareRevisions'>[number];

/**
 * Shows the revisions of a service with their differences. It reads the values of environment variables only on
 * request.
 */
export function Revisions({ service }: OfService) {
  const { name, stack } = service;
  const [showValues, setShowValues] = useState(false);
  const revisions = useOperation('compareRevisions', { service: name }, { watch: recordsOf(name) });
  // Each read is audited.
  const reading = { watch: [`revision/${name}`], everyMs: Infinity, enabled: showValues } as const;
  const values = useOperation('compareRevisions', { service: name, showValues: true }, reading);
  const withValues = ({ revision }: Revision) =>
    showValues ? values.data?.find((candidate) => candidate.revision === revision) : undefined;
  const mayRead = useMay('stackVariables', stack) && stack !== undefined;
  return (
    <Loaded query={revisions}>
      {(found) =>
        found.length === 0 ? (
          <Empty title="No revision is recorded yet" />
        ) : (
          <>
            {mayRead && found.length > 1 && (
              <div className="row">
                <QuietButton onClick={() => setShowValues(!showValues)}>
                  {showValues ? 'Hide' : 'Show'} the values
                </QuietButton>
              </div>
            )}
            {showValues && values.error && <Failure error={values.error} />}
            <ol className="card list" aria-label="Revisions">
              {found.map((revision) => (
                <Row
                  key={revision.revision}
                  service={service}
                  revision={revision}
                  changed={(withValues(revision) ?? revision).from_previous}
                />
              ))}
            </ol>
          </>
        )
      }
    </Loaded>
  );
}

/** Shows one revision: its state, what it changed, and the button that rolls back to it. */
function Row({ service, revision, changed }: OfService & { revision: Revision; changed: Revision['from_previous'] }) {
  return (
    <li aria-label={`Revision ${revision.number ?? 'without a number'}`}>
      <div className="row revision">
        <strong>Revision {revision.number ?? 'without a number'}</strong>
        <span className="muted grow">
          <Time at={revision.created_at} />
          {revision.based_on !== undefined && ` · based on revision ${revision.based_on}`}
          {revision.requested_again_at && (
            <>
              {' · restored '}
              <Time at={revision.requested_again_at} />
            </>
          )}
        </span>
        {revision.failed && <Status tone="bad">Failed</Status>}
        {revision.current && <Status tone={revision.failed ? 'idle' : 'good'}>Current</Status>}
        {revision.to_return.length > 0 && <RollBack service={service} to={revision} />}
      </div>
      {changed ? <Differences differences={changed} /> : <p className="muted">No previous revision is recorded</p>}
    </li>
  );
}
