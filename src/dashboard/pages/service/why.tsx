// What blocks a service, what to do about it, and the last output of an instance that failed.
import { useOperation } from '#dashboard/api/queries.ts';
import { Output, Sentence, Time, wordsOf } from '#dashboard/ui/text.tsx';
import { recordsOf } from './service.ts';

/** Nothing if nothing blocks it. */
export function Why({ name, isFailing }: { name: string; isFailing: boolean }) {
  const watch = recordsOf(name);
  const { data: why } = useOperation('explainSubject', { subject: `service/${name}` }, { watch: [...watch, 'policy', 'calls', 'grant'] });
  const isBlocked = why !== undefined && why.blocked.length > 0;
  const { data: failed } = useOperation('readFailedOutput', { service: name }, { watch, enabled: isBlocked });
  if (!isBlocked) return null;
  // The instances of a service often fail alike.
  const causes = [...Map.groupBy(why.blocked, ({ reason }) => reason).values()];
  const [output] = failed?.outputs ?? [];
  const [next] = why.next;
  return (
    <section className={`notice why ${isFailing ? 'bad' : 'warn'}`} aria-label="Why">
      {causes.map(
        ([first, ...others]) =>
          first && (
            <div key={first.reason}>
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
          ),
      )}
      {output && (
        <div>
          <small className="muted">Last output of {output.instance_id}</small>
          <Output label="Last output" text={output.lines.join('\n')} />
        </div>
      )}
      {next && (
        <p className="muted">
          Next: {next.action}, {/^\d{4}-/.test(next.when) ? <Time at={next.when} /> : next.when}
        </p>
      )}
    </section>
  );
}
