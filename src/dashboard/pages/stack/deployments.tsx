// The deployments of a stack: their result, their logs, what each changed, and the rollback to one.
import { useState } from 'react';
import { commandLine } from '#model/core/advice.ts';
import { useMay } from '#dashboard/api/current-user.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import { hasFailed, isUnderWay } from '#dashboard/pages/apps.tsx';
import { Lines } from '#dashboard/pages/logs/index.tsx';
import { ServiceLinks } from '#dashboard/pages/subjects.tsx';
import { Action } from '#dashboard/ui/action.tsx';
import { CheckField } from '#dashboard/ui/fields.tsx';
import { Empty, Loaded } from '#dashboard/ui/layout.tsx';
import { Restore } from './backups.tsx';
import { BuildLog } from './build-log.tsx';
import { Compared } from './compared.tsx';
import { type Deployment, DeploymentHead } from './deployment-head.tsx';
import { FailedCommits } from './failed-commits.tsx';
import { PausesCommits } from './pauses-commits.tsx';
import { UndeployedCommit } from './source.tsx';
import { type OfStack, useHistory } from './stack.ts';

const maxServices = 10;

export default function Deployments({ stack, record }: OfStack) {
  const history = useHistory({ stack, record });
  const git = record?.source?.git;
  const list = (found: readonly Deployment[]) => (
    <ol className="card list deployments" aria-label="Deployments">
      {found.map((deployment, at) => (
        <Row key={deployment.number} stack={stack} record={record} deployment={deployment} later={found.slice(0, at)} />
      ))}
    </ol>
  );
  return (
    <>
      {git && !git.paused && <UndeployedCommit stack={stack} git={git} />}
      {history.isEnabled ? <Loaded query={history}>{list}</Loaded> : <Empty title="No deployment yet" />}
      {git && <FailedCommits stack={stack} />}
    </>
  );
}

interface RowProps extends Omit<OfStack, 'services'> {
  deployment: Deployment;
  later: readonly Deployment[];
}

/** Shows one deployment of a stack, with its logs or its changes on request. One that is under way shows its log. */
function Row(props: RowProps) {
  const { stack, deployment, later } = props;
  const { number, origin, state, changed: services = [], version, has_built_images: built } = deployment;
  const [shown, setShown] = useState(isUnderWay(state) ? 'Log' : undefined);
  const isDeployer = useMay('compareDeployments', stack);
  const views = {
    Log: true,
    'Build log': isDeployer && origin.type === 'commit' && built,
    Changes: isDeployer && version !== undefined && !['pull', 'redeploy', 'scale'].includes(origin.type),
  };
  const period = { since: deployment.created_at, until: later.at(-1)?.created_at };
  return (
    <li aria-label={`Deployment ${number}`}>
      <DeploymentHead deployment={deployment}>
        {deployment.is_current && <small className="tag">Current</small>}
      </DeploymentHead>
      <div className="row">
        <span className="muted grow wraps">
          Services: <ServiceLinks names={services.slice(0, maxServices)} />
          {services.length > maxServices && ` and ${services.length - maxServices} more`}
        </span>
        <div className="row">
          {Object.entries(views).map(
            ([label, exists]) =>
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
          {!deployment.is_current && !hasFailed(state) && version !== undefined && <RollBack {...props} />}
          {!deployment.is_current && <RollBackWithData stack={stack} to={number} />}
        </div>
      </div>
      {origin.type === 'files' && built && (
        <p className="muted">Its build log was shown when it was deployed. Only commits list theirs here.</p>
      )}
      {shown === 'Log' && <Lines selection={{ subjects: [`stack/${stack}`], ...period }} prefix={`${stack}-`} />}
      {shown === 'Changes' && <Compared stack={stack} to={number} />}
      {shown === 'Build log' && <BuildLog stack={stack} commit={origin.commit ?? ''} />}
    </li>
  );
}

/** Shows the button that rolls a stack back to this deployment. */
function RollBack({ stack, record, deployment: { number: to }, later }: RowProps) {
  const [restoreAllEnv, setRestore] = useState(false);
  const [prune, setPrune] = useState(false);
  const [noBackup, setNoBackup] = useState(false);
  return (
    <Action
      label="Roll back to this"
      title={`Roll ${stack} back to deployment ${to}`}
      operation="rollbackStack"
      input={{ stack, to, restoreAllEnv, prune, noBackup, basedOn: record?.deployment }}
      stack={stack}
      command={commandLine('rollbackStack', { stack, to, restoreAllEnv, prune, noBackup })}
      // If the files are the same, only the variables can be meant.
      onOpen={() => setRestore(later.every(({ origin }) => origin.type === 'variables' || origin.type === 'overrides'))}
    >
      <p className="muted">
        It restores the files and images. Data stays, and so do the domains and databases that you have added.
      </p>
      <CheckField label="Restore the variables too" checked={restoreAllEnv} onChange={setRestore} />
      <CheckField label="Delete services that it did not have" checked={prune} onChange={setPrune} />
      <CheckField label="Take no backup first" checked={noBackup} onChange={setNoBackup} />
      <PausesCommits record={record} />
    </Action>
  );
}

/** Shows the button that restores the backup from before the update of this deployment, if there is one. */
function RollBackWithData({ stack, to }: { stack: string; to: number }) {
  const options = { watch: ['stack-backup'] } as const;
  const rollbacks = useOperation('listRollbackBackups', { stack }, options);
  const backups = useOperation('listStackBackups', { stack }, options);
  const id = rollbacks.data?.find(({ deployment }) => deployment === to)?.backup_id;
  const backup = backups.data?.find(({ backup_id: candidate }) => candidate === id);
  return backup && <Restore backup={backup} isRollback />;
}
