// A stack: its problems, then its tabs.
import { type ComponentType, lazy, Suspense } from 'react';
import { Link, useLocation, useParams } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { useOperation, useRecords } from '#dashboard/api/queries.ts';
import { History } from '#dashboard/pages/events.tsx';
import {
  byUrgency,
  Problems,
  serviceKinds,
  ServiceStatus,
  type ServiceSummary,
  Urls,
  withProblems,
} from '#dashboard/pages/subjects.tsx';
import { Action } from '#dashboard/ui/action.tsx';
import { Empty, Failure, Loaded, Loading, Page, Tabs } from '#dashboard/ui/layout.tsx';
import { count } from '#dashboard/ui/text.tsx';
import type { OfStack } from './stack.ts';
import { Summary } from './summary.tsx';

const UsageHistory = lazy(() => import('#dashboard/pages/usage/history.tsx'));
const Logs = lazy(async () => ({ default: (await import('#dashboard/pages/logs/index.tsx')).StackLogs }));

const tabs: readonly { path: string; label: string; content: ComponentType<OfStack> }[] = [
  { path: '', label: 'Summary', content: Summary },
  { path: '/deployments', label: 'Deployments', content: lazy(() => import('./deployments.tsx')) },
  { path: '/variables', label: 'Variables', content: lazy(() => import('./variables.tsx')) },
  { path: '/edit', label: 'Files', content: lazy(() => import('./edit.tsx')) },
  { path: '/logs', label: 'Logs', content: Logs },
  { path: '/events', label: 'Events', content: ({ stack }) => <History subject={`stack/${stack}`} /> },
  { path: '/usage', label: 'Usage', content: ({ stack }) => <UsageHistory kind="stack" name={stack} /> },
];

/** Shows the page of the stack in the address, with its problems and tabs. */
export function Stack() {
  const { stack = '', tab } = useParams();
  const services = useOperation('listServices', { stack }, { watch: serviceKinds });
  const records = useRecords('stack', stack);
  const record = records.data?.find((record) => record.stack === stack);
  const { data: listed, error } = useOperation('listProblems', {});
  const problems = listed?.filter((problem) => problem.stack === stack);
  const all = withProblems(services.data, problems);
  const [worst] = byUrgency(all);
  const Content = tabs.find(({ path }) => path === `/${tab}`)?.content ?? Summary;
  const content =
    worst || record ? (
      <>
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
      status={worst && <ServiceStatus service={worst} />}
      summary={
        worst && (
          <>
            Stack of {count(all.length, 'service')} <Urls urls={all.flatMap(({ urls = [] }) => urls)} />
          </>
        )
      }
      actions={(worst || record) && <StackActions stack={stack} services={all} />}
    >
      {error && <Failure error={error} />}
      {problems && problems.length > 0 && <Problems problems={problems} first={2} />}
      <Loaded query={services}>{() => <Loaded query={records}>{() => content}</Loaded>}</Loaded>
    </Page>
  );
}

function StackActions({ stack, services }: { stack: string; services: readonly ServiceSummary[] }) {
  const [, navigate] = useLocation();
  const notes = ['a rollout replaces its instances'];
  return (
    <>
      <Action
        label="Restart"
        title={`Restart ${stack}`}
        operation="restartStack"
        input={{ stack }}
        stack={stack}
        changes={services.flatMap((service) =>
          service.is_job ? [] : { subject: `service/${service.service}`, action: 'update', notes },
        )}
        command={commandLine('restartStack', { stack })}
      />
      <Action
        label="Delete"
        look="danger"
        title={`Delete ${stack}`}
        operation="deleteStack"
        input={{ stack, confirm: true }}
        stack={stack}
        changes={services.map((service) => ({ subject: `service/${service.service}`, action: 'delete' }))}
        command={commandLine('deleteStack', { stack, confirm: true })}
        onDone={() => navigate('/')}
      >
        <p className="muted">
          Its instances stop. The data in its volumes stays. With data, its history, variables, domains and databases
          stay for a later deployment. Otherwise they are deleted.
        </p>
      </Action>
    </>
  );
}
