// The earlier failed commits of a stack. They come from its past problems: a failed build leaves no deployment.
import { useState } from 'react';
import { useMay } from '#dashboard/api/current-user.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Failure, Section } from '#dashboard/ui/layout.tsx';
import { Paragraph, Time } from '#dashboard/ui/text.tsx';
import { BuildLog } from './build-log.tsx';
import { Notes } from './source.tsx';

type PastProblem = ResultOf<'listPastProblems'>[number];

export function FailedCommits({ stack }: { stack: string }) {
  const problems = useOperation('listPastProblems', { subject: `stack/${stack}` }, { watch: ['stack-status'] });
  if (problems.error) return <Failure error={problems.error} />;

  const failures = problems.data?.filter(({ ended_at: end, reason }) => reason === 'commit_failed' && end) ?? [];
  if (failures.length === 0) return null;
  return (
    <Section title="Earlier failed commits">
      <ol className="card list deployments">
        {failures.toReversed().map((problem) => (
          <Row key={`${problem.since} ${problem.message}`} stack={stack} problem={problem} />
        ))}
      </ol>
    </Section>
  );
}

/** Shows one failed commit. On request, a deployer sees its notes and its build log, which may quote secrets. */
function Row({ stack, problem: { commit, message, since } }: { stack: string; problem: PastProblem }) {
  const [isOpen, setOpen] = useState(false);
  const isDeployer = useMay('buildLog', stack);
  const version = commit?.notes_version;
  const hasLog = commit?.has_build_log === true;
  return (
    <li>
      <div className="row">
        <div className="field long grow">
          <Paragraph text={message} />
          <p className="muted">
            <Time at={since} />
          </p>
        </div>
        {isDeployer && (hasLog || version !== undefined) && (
          <button type="button" className="quiet" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
            {hasLog ? 'Build log' : 'Details'}
          </button>
        )}
      </div>
      {isOpen && version !== undefined && <Notes stack={stack} version={version} />}
      {isOpen && hasLog && <BuildLog stack={stack} commit={commit.id} isFailed />}
    </li>
  );
}
