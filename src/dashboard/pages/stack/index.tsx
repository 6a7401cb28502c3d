// A stack: its problems, then its tabs.
import { type ComponentType, lazy, Suspense } from 'react';
import { Link, useParams } from 'wouter';
import { useOperation, useRecords } from '#dashboard/api/queries.ts';
import { AppStatus, urlsOf, useApps } from '#dashboard/pages/apps.tsx';
import { History } from '#dashboard/pages/events.tsx';
import { Problems, serviceKinds, Urls, withProblems } from '#dashboard/pages/subjects.tsx';
import { Empty, Failure, Loaded, Loading, Page, Tabs } from '#dashboard/ui/layout.tsx';
import { CloneNotice, StackActions } from './actions.tsx';
import type { OfStack } from './stack.ts';
import { Summary } from './summary.tsx';
import { TraefikOffer } from './traefik.tsx';

const UsageHistory = lazy(() => import('#dashboard/pages/usage/history.tsx'));
const Logs = lazy(async () => ({ default: (await import('#dashboard/pages/logs/index.tsx')).StackLogs }));

const tabs: readonly { path: string; label: string; content: ComponentType<OfStack> }[] = [
  { path: '', label: 'Summary', content: Summary },
  { path: '/deployments', label: 'Deployments', content: lazy(() => import('./deployments.tsx')) },
  { path: '/logs', label: 'Logs', content: Logs },
  { path: '/data', label: 'Data', content: lazy(() => import('./data.tsx')) },
  { path: '/variables', label: 'Variables', content: lazy(() => import('./variables.tsx')) },
  { path: '/edit', label: 'Files', content: lazy(() => import('./edit.tsx')) },
  { path: '/events', label: 'Events', content: ({ stack }) => <History subject={`stack/${stack}`} /> },
  { path: '/usage', label: 'Usage', content: ({ stack }) => <UsageHistory kind="stack" name={stack} /> },
  { path: '/calls', label: 'Calls', content: lazy(() => import('./call-list.tsx')) },
];

/** Shows the page of the stack in the address, with its problems and tabs. */
export function Stack() {
  const { stack = '', tab } = useParams();
  const services = useOperation('listServices', { stack }, { watch: serviceKinds });
  const records = useRecords('stack', stack);
  const record = records.data?.find((record) => record.stack === stack);
  const deployment = useApps(stack).data?.[0]?.deployment;
  const { data: listed, error } = useOperation('listProblems', {});
  const problems = listed?.filter((problem) => problem.stack === stack);
  const all = withProblems(services.data, problems);
  const exists = all.length > 0 || record !== undefined;
  const urls = urlsOf(all);
  const Content = tabs.find(({ path }) => path === `/${tab}`)?.content ?? Summary;
  const content = exists ? (
    <>
      <CloneNotice record={record} />
      <TraefikOffer stack={stack} record={record} />
      <Tabs tabs={tabs.map(({ label, path }) => ({ label, href: `/stacks/${stack}${path}` }))} />
      <Suspense fallback={<Loading />}>
        <Content stack={stack} services={all} record={record} />
      </Suspense>
    </>
  ) : (
    <Empty title={`There is no stack ${stack}`}>
      <Link href="/">Go to the overview</Link>
    </Empty>
  );
  return (
    <Page
      title={stack}
      parents={[{ label: 'Overview', href: '/' }]}
      status={exists && services.data && <AppStatus services={all} deployment={deployment} />}
      summary={urls.length > 0 && <Urls urls={urls} />}
      actions={exists && services.data && <StackActions stack={stack} services={all} record={record} />}
    >
      {error && <Failure error={error} />}
      {problems && problems.length > 0 && <Problems problems={problems} first={2} />}
      <Loaded query={services}>{() => <Loaded query={records}>{() => content}</Loaded>}</Loaded>
    </Page>
  );
}
