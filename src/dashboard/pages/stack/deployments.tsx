// The deployments of a stack: their author and origin, what each changed, and the rollback to one.
import { useState } from 'react';
import { commandLine } from '#model/core/advice.ts';
import { useMay } from '#dashboard/api/current-user.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { ServiceLinks } from '#dashboard/pages/subjects.tsx';
import { Action } from '#dashboard/ui/action.tsx';
import { CheckField } from '#dashboard/ui/fields.tsx';
import { Empty, Loaded } from '#dashboard/ui/layout.tsx';
import { printable, Status, Time, wordsOf } from '#dashboard/ui/text.tsx';
import { BuildLog } from './build-log.tsx';
import { Compared } from './compared.tsx';
import { PausesCommits } from './pauses-commits.tsx';
import type { OfStack } from './stack.ts';

type Deployment = ResultOf<'stackHistory'>[number];

const tones: Partial<Record<string, 'bad' | 'good' | 'idle' | 'warn'>> = {
  succeeded: 'good',
  unverified: 'warn',
  paused: 'warn',
  failed: 'bad',
  'rolled back': 'bad',
  applied: 'idle',
  superseded: 'idle',
  cancelled: 'idle',
};
const maxServices = 10;

export default function Deployments({ stack, record }: OfStack) {
  const enabled = (record?.deployment ?? record?.deployments) !== undefined;
  const history = useOperation('stackHistory', { stack }, { watch: [`stack/${stack}`, 'deployment-status'], enabled });
  if (!enabled) return <Empty title="No deployment yet" />;
  return (
    <Loaded query={history}>
      {(found) => (
        <ol className="card list" aria-label="Deployments">
          {found.map((deployment, at) => (
            <Row
              key={deployment.number}
              stack={stack}
              record={record}
              deployment={deployment}
              later={found.slice(0, at)}
            />
          ))}
        </ol>
      )}
    </Loaded>
  );
}

interface RowProps extends Omit<OfStack, 'services'> {
  deployment: Deployment;
  later: readonly Deployment[];
}

/** Shows one deployment of a stack, with its changes or its build log on request. */
function Row(props: RowProps) {
  const { stack, deployment } = props;
  const { number, origin, state, changed: services = [], version, has_built_images: built } = deployment;
  const [shown, setShown] = useState<string>();
  const views = {
    Changes: version !== undefined && origin.type !== 'pull' && origin.type !== 'scale',
    'Build log': origin.type === 'commit' && built,
  };
  const isDeployer = useMay('compareDeployments', stack);
  return (
    <li aria-label={`Deployment ${number}`}>
      <div className="row revision">
        <strong>Deployment {number}</strong>
        <span className="muted grow">
          <Time at={deployment.created_at} /> by{' '}
          {printable(origin.author ? `${origin.author} (${deployment.created_by})` : deployment.created_by)}
        </span>
        <Status tone={tones[state] ?? 'busy'}>{wordsOf(state)}</Status>
        {deployment.is_current && <Status tone="idle">Current</Status>}
      </div>
      <p>{printable(deployment.description.replace(/^./, (first) => first.toUpperCase()))}</p>
      <p className="muted">{printable(deployment.summary)}</p>
      <div className="row">
        <span className="muted grow">
          Services: <ServiceLinks names={services.slice(0, maxServices)} />
          {services.length > maxServices && ` and ${services.length - maxServices} more`}
        </span>
        {Object.entries(views).map(
          ([label, exists]) =>
            isDeployer &&
            exists && (
              <button
                key={label}
                type="button"
                className="quiet"
                aria-expanded={shown === label}
                onClick={() => setShown(shown === label ? undefined : label)}
              >
                {label}
              </button>
            ),
        )}
        {!deployment.is_current && version !== undefined && <RollBack {...props} />}
      </div>
      {origin.type === 'files' && built && (
        <p className="muted">Its images were built on that machine, so the cluster has no build log.</p>
      )}
      {shown === 'Changes' && <Compared stack={stack} to={number} />}
      {shown === 'Build log' && <BuildLog stack={stack} commit={origin.commit ?? ''} />}
    </li>
  );
}

/** Shows the button that rolls a stack back to this deployment. */
function RollBack({ stack, record, deployment: { number: to }, later }: RowProps) {
  const [restoreAllEnv, setRestore] = useState(false);
  const [prune, setPrune] = useState(false);
  return (
    <Action
      label="Roll back to this"
      title={`Roll ${stack} back to deployment ${to}`}
      operation="rollbackStack"
      input={{ stack, to, restoreAllEnv, prune, basedOn: record?.deployment }}
      stack={stack}
      command={commandLine('rollbackStack', { stack, to, restoreAllEnv, prune })}
      // If the files are the same, only the variables can be meant.
      onOpen={() => setRestore(later.every(({ origin }) => origin.type === 'variables' || origin.type === 'overrides'))}
    >
      <p className="muted">
        It restores the files and images. Data stays, and so do the domains and databases that you have added.
      </p>
      <CheckField label="Restore the variables too" checked={restoreAllEnv} onChange={setRestore} />
      <CheckField label="Delete services that it did not have" checked={prune} onChange={setPrune} />
      <PausesCommits record={record} />
    </Action>
  );
}
