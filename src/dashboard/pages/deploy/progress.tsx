// Follows a deployment until its services are ready, or one fails.
import { useQuery } from '@tanstack/react-query';
import { type ReactNode, useRef, useState } from 'react';
import { Link } from 'wouter';
import { call } from '#dashboard/api/client.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ProgressOf, ResultOf } from '#dashboard/api/types.ts';
import { Urls } from '#dashboard/pages/subjects.tsx';
import { Failure, Loading, Notice, Page } from '#dashboard/ui/layout.tsx';
import { Findings, type StackEvent } from '#dashboard/ui/review.tsx';
import { Sentence, Status, wordsOf } from '#dashboard/ui/text.tsx';

interface Deployment {
  stack: string;
  deployed: ResultOf<'deployStack'>;
  events: readonly StackEvent[];
}

type Rows = Extract<ProgressOf<'waitDeployed'>, { type: 'progress' }>['rows'];

const timeoutMs = 3_600_000;
const tones = { waiting: 'busy', done: 'good', failed: 'bad' } as const;
const outcomes = {
  done: ['good', 'Ready'],
  failed: ['bad', 'Failed'],
  timed_out: ['warn', 'Not ready after an hour'],
  interrupted: ['busy', 'Deploying'],
} as const;

/** Returns the callbacks of an `Action` that deploys a stack, and after it the page that follows the deployment. */
export function useProgress(stack: string, backLabel?: string) {
  const [deployment, setDeployment] = useState<Deployment>();
  const events = useRef<StackEvent[]>([]);
  const back = backLabel && (
    <button type="button" onClick={() => setDeployment(undefined)}>
      {backLabel}
    </button>
  );
  return {
    page: deployment && <Progress deployment={deployment} back={back} />,
    callbacks: {
      onOpen: () => (events.current = []),
      onProgress: (event: StackEvent) => events.current.push(event),
      onDone: (deployed: Deployment['deployed']) => setDeployment({ stack, deployed, events: events.current }),
    },
  };
}

/** Follows a deployment, and shows the state of each of its services. */
function Progress({ deployment: { stack, deployed, events }, back }: { deployment: Deployment; back: ReactNode }) {
  const { data: urls } = useOperation('stackUrls', { stack }, { watch: ['service'] });
  const [rows, setRows] = useState<Rows>();
  const onProgress = (event: ProgressOf<'waitDeployed'>) => event.type === 'progress' && setRows(event.rows);
  // A query, so that the wait starts again after a reconnection.
  const { data: result, error } = useQuery({
    queryKey: ['waitDeployed', deployed],
    queryFn: ({ signal }) => call('waitDeployed', { deployed, timeoutMs }, { signal, onProgress }),
    meta: { watch: [] },
    gcTime: 0,
  });
  const [tone, label] = outcomes[result?.outcome ?? 'interrupted'];
  const pageOf = (name: string): string => {
    if (name.startsWith('deployment ')) return `/stacks/${stack}/deployments`;
    return name.startsWith(`${stack}-`) ? `/services/${name}` : '/jobs';
  };
  const actions = (
    <>
      {back}
      <Link href={`/stacks/${stack}`} className="button primary" autoFocus>
        Open the stack
      </Link>
    </>
  );
  return (
    <Page
      title={`Deploy ${stack}`}
      status={
        <span role="status">
          <Status tone={tone}>{label}</Status>
        </span>
      }
      summary={result ? <Urls urls={urls} /> : 'The deployment is stored. It continues if you leave this page.'}
      actions={actions}
    >
      {error && <Failure error={error} />}
      {result?.pending?.advice && (
        <Notice tone={tone} title={<Sentence text={result.pending.advice} actions={result.pending.advice_actions} />} />
      )}
      {rows ? (
        <ul className="card list" aria-label="Progress">
          {rows.map(({ name, state, text }) => (
            <li key={name} className="event">
              <p>
                <Link href={pageOf(name)}>
                  <strong>{name}</strong>
                </Link>{' '}
                <span className="muted">{text}</span>
              </p>
              <Status tone={tones[state]}>{wordsOf(state)}</Status>
            </li>
          ))}
        </ul>
      ) : (
        !error && !result && <Loading />
      )}
      <Findings events={events.filter(({ type }) => type !== 'finding')} />
    </Page>
  );
}
