// What blocks a service, what to do about it, and the last output of an instance that failed.
import { useState } from 'react';
import { Link } from 'wouter';
import { statusOf } from '#dashboard/api/client.ts';
import { useOperation, useRecords } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { type Problem, Problems, severities } from '#dashboard/pages/subjects.tsx';
import { Output, Paragraph, Sentence, Time, wordsOf } from '#dashboard/ui/text.tsx';
import { RollBack } from './actions.tsx';
import { type OfService, recordsOf } from './service.ts';

type Obstacle = ResultOf<'explainSubject'>['blocked'][number];

/**
 * Reads why a service has a problem, with its last output. `previous` is the revision that an unfinished rollout
 * replaces.
 */
function useFindings(name: string, problem: Problem | undefined) {
  const watch = [...recordsOf(name), 'policy', 'calls', 'grant'] as const;
  const enabled = problem !== undefined;
  const { data: why, error } = useOperation('explainSubject', { subject: `service/${name}` }, { watch });
  const [output] = useOperation('readFailedOutput', { service: name }, { watch, enabled }).data?.outputs ?? [];
  const { conditions = [], rollout } = useRecords('service-status', name).data?.[0] ?? {};
  // The previous image must not start on data that a failed update may have changed.
  const offersNoRollback = rollout?.state === 'complete' || conditions.some(({ type }) => type === 'update_failed');
  const from = offersNoRollback ? undefined : rollout?.from_revision;
  const revisions = useOperation(
    'compareRevisions',
    { service: name },
    { watch, enabled: enabled && from !== undefined },
  ).data;
  const previous = revisions?.find(
    (revision) => revision.revision === from && !revision.failed && revision.to_return.length > 0,
  );
  return { problem, error, why: statusOf(error) === 404 ? undefined : why, output, previous };
}

/**
 * Shows what blocks a service, with its last output and a rollback if there is one. If the service only waits and has
 * no problem, as in a healthy rollout, it shows one collapsed line.
 */
export function Why(props: { name: string; service: OfService['service'] | undefined; problem: Problem | undefined }) {
  const { name, service } = props;
  const live = useFindings(name, props.problem);
  // A problem can vanish for a moment while the app restarts, which must not close the dialog.
  const [frozenFindings, setFrozenFindings] = useState<typeof live>();
  const { problem, why, output, previous } = frozenFindings ?? live;
  const [first] = why?.blocked ?? [];
  if (!why || !first) return problem && live.error ? <Problems problems={[problem]} /> : null;
  // The instances of a service often fail alike. The cause of its worst problem comes first.
  const causes = [...Map.groupBy(why.blocked, ({ reason }) => reason)]
    .sort(([a], [b]) => Number(b === problem?.reason) - Number(a === problem?.reason))
    .map(([reason, alike]) => <Cause key={reason} alike={alike} />);
  if (!problem)
    return (
      <details>
        <summary>Waiting: {first.message}</summary>
        <div className="notice why idle">{causes}</div>
      </details>
    );
  return (
    <section className={`notice why ${severities[problem.severity]}`} aria-label="Why">
      {causes}
      {output && (
        <div>
          <small className="muted">Last output of {output.instance_id}</small>
          <Output label="Last output" text={output.lines.join('\n')} />
        </div>
      )}
      <footer className="row">
        {service && previous && (
          <RollBack
            service={service}
            to={previous}
            onOpen={() => setFrozenFindings(live)}
            onClose={() => setFrozenFindings(undefined)}
          />
        )}
        {output && (
          <Link className="button" href={`/services/${name}/logs?instance=${output.instance_id}`}>
            Open its logs
          </Link>
        )}
        {why.next[0] && <Next {...why.next[0]} />}
      </footer>
    </section>
  );
}

/**
 * Shows what the cluster does next, and when. `when` is a timestamp or a phrase; a time within five seconds is "now".
 */
function Next({ action, when }: ResultOf<'explainSubject'>['next'][number]) {
  const isTime = /^\d{4}-/.test(when);
  return (
    <p className="muted">
      Next: {action} ({isTime ? Date.parse(when) > Date.now() + 5000 ? <Time at={when} /> : 'now' : when})
    </p>
  );
}

/** Shows the first of several similar obstacles with its advice, and folds the others. */
function Cause({ alike: [first, ...others] }: { alike: readonly Obstacle[] }) {
  if (!first) return null;
  return (
    <div>
      <small className="row muted">
        <span className="grow">
          {wordsOf(first.reason)} · {first.subject}
        </span>
        {first.since && <Time at={first.since} />}
      </small>
      <h2>
        <Sentence text={first.message} />
      </h2>
      <Paragraph text={first.advice} actions={first.advice_actions} />
      {others.length > 0 && (
        <details>
          <summary>{others.length} more of this kind</summary>
          <Output
            label="More of this kind"
            text={others.map(({ message, subject }) => `${subject}: ${message}`).join('\n')}
          />
        </details>
      )}
    </div>
  );
}
