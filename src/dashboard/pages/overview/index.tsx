// The first page: what is wrong, what is left to set up, then the apps and their machines.
import { Link } from 'wouter';
import { useMay } from '#dashboard/api/current-user.ts';
import { useOperation, useRecords } from '#dashboard/api/queries.ts';
import { ActivitiesUnderWay } from '#dashboard/pages/activities.tsx';
import { Recent } from '#dashboard/pages/events.tsx';
import { Problems } from '#dashboard/pages/subjects.tsx';
import { Loaded, Page, Section } from '#dashboard/ui/layout.tsx';
import { Status } from '#dashboard/ui/text.tsx';
import { AppCards } from './app-cards.tsx';
import { Machines } from './machines.tsx';
import { Setup } from './setup.tsx';

export function Overview() {
  const problems = useOperation('listProblems', {});
  const [cluster] = useRecords('cluster').data ?? [];
  const mayDeploy = useMay('deployStack');
  const isOperator = useMay('addBackupTarget');
  const deploy = (
    <Link href="/deploy" className="button primary">
      Deploy an app
    </Link>
  );
  return (
    <Page
      title="Overview"
      summary={cluster && `Cluster ${[...new Set([cluster.cluster_id, cluster.environment])].join(' · ')}`}
      actions={mayDeploy && deploy}
    >
      <Section
        title="Problems"
        note={problems.data?.length || undefined}
        actions={<Link href="/checks">Check the cluster</Link>}
      >
        <Loaded query={problems}>
          {(found) =>
            found.length > 0 ? (
              <Problems problems={found} />
            ) : (
              <p className="card padded">
                {problems.isError ? (
                  <Status tone="warn">Unknown</Status>
                ) : (
                  <Status tone="good">Nothing needs your attention</Status>
                )}
              </p>
            )
          }
        </Loaded>
      </Section>
      {isOperator && <Setup />}
      <ActivitiesUnderWay />
      <AppCards problems={problems.data} mayDeploy={mayDeploy} />
      <Machines />
      <Recent title="Recent changes" />
    </Page>
  );
}
