// What blocks a service, what to do about it, and the last output of an instance that failed.
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { severities } from '#dashboard/pages/subjects.tsx';
import { Output, Sentence, Time, wordsOf } from '#dashboard/ui/text.tsx';
import { recordsOf } from './service.ts';

type Obstacle = ResultOf<'explainSubject'>['blocked'][number];

/** Nothing if nothing blocks it. One quiet line if that is no problem, as in a healthy rollout. */
export function Why({ name }: { name: string }) {
  const subject = `service/${name}`;
  const watch = [...recordsOf(name), 'policy', 'calls', 'grant'] as const;
  const { data: why } = useOperation('explainSubject', { subject }, { watch });
  const [first] = why?.blocked ?? [];
  const { data: problems } = useOperation('listProblems', {}, { watch, enabled: first !== undefined });
  const problem = first && problems?.find((one) => !one.subject.startsWith('node/') && one.subject.split(/[/ ]/)[1] === name);
  const { data: failed } = useOperation('readFailedOutput', { service: name }, { watch, enabled: problem !== undefined });
  if (!why || !first) return null;
  // The instances of a service often fail alike.
  const causes = [...Map.groupBy(why.blocked, ({ reason }) => reason)].map(([reason, alike]) => <Cause key={reason} alike={alike} />);
  if (!problem)
    return (
      <details>
        <summary>Waiting: {first.message}</summary>
        <div className="notice why idle">{causes}</div>
      </details>
    );
  const [output] = failed?.outputs ?? [];
  const [next] = why.next;
  return (
    <section className={`notice why ${severities[problem.severity]}`} aria-label="Why">
      {causes}
      {output && (
        <div>
          <small className="muted">Last output of {output.instance_id}</small>
          <Output label="Last output" text={output.lines.join('\n')} />
        </div>
      )}
      {next && (
        <p className="muted">
          Next: {next.action} ({/^\d{4}-/.test(next.when) ? <Time at={next.when} /> : next.when})
        </p>
      )}
    </section>
  );
}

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
      <p>
        <Sentence text={first.advice} />
      </p>
      {others.length > 0 && (
        <details>
          <summary>{others.length} more of this kind</summary>
          <Output label="More of this kind" text={others.map(({ message, subject }) => `${subject}: ${message}`).join('\n')} />
        </details>
      )}
    </div>
  );
}
