// The first tab of a stack: its latest deployment, its backup, its traffic, its domains, its services and its source.
import { lazy, Suspense } from 'react';
import { Link } from 'wouter';
import { shortCommit } from '#model/stacks/origin.ts';
import { BackupStatus, DeploymentStatus, urlsOf, useApps } from '#dashboard/pages/apps.tsx';
import { DomainList } from '#dashboard/pages/service/domains.tsx';
import { ServiceTable } from '#dashboard/pages/subjects.tsx';
import { Loaded, Loading, Section } from '#dashboard/ui/layout.tsx';
import { Time } from '#dashboard/ui/text.tsx';
import { DeploymentHead } from './deployment-head.tsx';
import { type OfStack, useHistory, useServiceRecords } from './stack.ts';

const Source = lazy(() => import('./source.tsx'));
const Traffic = lazy(async () => ({ default: (await import('#dashboard/pages/usage/history.tsx')).Traffic }));

export function Summary({ stack, services, record }: OfStack) {
  const records = useServiceRecords(stack);
  const urls = urlsOf(services);
  const source = record?.source && (
    <Suspense fallback={<Loading />}>
      <Source record={record} />
    </Suspense>
  );
  // A commit may be building, or wait for an approval.
  const isSourceFirst = record?.source?.git !== undefined;
  return (
    <>
      <div className="columns latest">
        <LatestDeployment stack={stack} record={record} />
        <Backup stack={stack} />
      </div>
      {isSourceFirst && source}
      {urls.length > 0 && (
        <Suspense fallback={<Loading />}>
          <Traffic stack={stack} />
        </Suspense>
      )}
      <Section title="Services">
        <ServiceTable services={services} first={10} />
      </Section>
      {services.length > 0 && (
        <Loaded query={records}>
          {(found) => <DomainList services={found.filter(({ kind }) => kind !== 'job')} record={record} urls={urls} />}
        </Loaded>
      )}
      {!isSourceFirst && source}
    </>
  );
}

/** Shows the latest deployment, or a later commit that has not become one, as the overview does. */
function LatestDeployment({ stack, record }: Omit<OfStack, 'services'>) {
  const history = useHistory({ stack, record });
  const attempt = useApps(stack).data?.[0]?.deployment;
  const deployment = history.isEnabled ? (
    <Loaded query={history}>{([latest]) => latest && <DeploymentHead deployment={latest} />}</Loaded>
  ) : (
    <span className="muted">None yet</span>
  );
  return (
    <Section title="Latest deployment" actions={<Link href={`/stacks/${stack}/deployments`}>Show all</Link>}>
      <div className="card padded">
        {attempt?.commit ? (
          <div className="row">
            <span className="grow">
              <strong>Commit {shortCommit(attempt.commit)}</strong>{' '}
              <span className="muted">
                <Time at={attempt.at} />
              </span>
            </span>
            <DeploymentStatus state={attempt.state} />
          </div>
        ) : (
          deployment
        )}
      </div>
    </Section>
  );
}

const backupTexts = {
  saved: 'Each included volume has a backup.',
  local: 'Its latest backup is in a directory of its node. An S3 or SFTP target outlasts that machine.',
  pending: 'The first backup is scheduled.',
  unsaved: 'It has data without a scheduled backup. Its volumes or its database server say why.',
  failed: 'A backup or its check has failed, or is overdue.',
  excluded: 'Its volumes are excluded from backups.',
  no_data: 'Its services have no files of their own so far.',
} as const;

function Backup({ stack }: { stack: string }) {
  const apps = useApps(stack);
  return (
    <Section title="Backup" actions={<Link href={`/stacks/${stack}/data`}>Show volumes</Link>}>
      <div className="card padded field">
        <Loaded query={apps}>
          {([app]) =>
            app && (
              <>
                <p>
                  <BackupStatus backup={app.backup} />
                </p>
                <p className="muted">{backupTexts[app.backup.state]}</p>
              </>
            )
          }
        </Loaded>
      </div>
    </Section>
  );
}
