// A service: why it is not as it should be, then its tabs.
import { type ComponentType, lazy, Suspense } from 'react';
import { Link, useParams } from 'wouter';
import { useOperation, useRecords } from '#dashboard/api/queries.ts';
import { History } from '#dashboard/pages/events.tsx';
import { serviceOf, ServiceStatus, Urls, withProblems } from '#dashboard/pages/subjects.tsx';
import { withoutDigests } from '#dashboard/ui/differences.ts';
import { Empty, Failure, Loaded, Loading, Page, Tabs } from '#dashboard/ui/layout.tsx';
import { ServiceActions } from './actions.tsx';
import { Revisions } from './revisions.tsx';
import { type OfService, recordsOf, rollsOut, useStackRecord } from './service.ts';
import { Summary } from './summary.tsx';
import { Why } from './why.tsx';

const UsageHistory = lazy(() => import('#dashboard/pages/usage/history.tsx'));
const Logs = lazy(async () => ({ default: (await import('#dashboard/pages/logs/index.tsx')).ServiceLogs }));
const Terminal = lazy(async () => ({ default: (await import('./terminal.tsx')).Terminal }));

/** Checks whether a service has a terminal. An existing unit of systemd and a WebAssembly module have none. */
const hasShell: typeof rollsOut = ({ run }) => run !== undefined && run.unit === undefined && run.digest === undefined;

const tabs: readonly { path: string; label: string; content: ComponentType<OfService>; isFor?: typeof rollsOut }[] = [
  { path: '', label: 'Summary', content: Summary },
  { path: '/logs', label: 'Logs', content: Logs },
  { path: '/usage', label: 'Usage', content: ({ service }) => <UsageHistory kind="service" name={service.name} /> },
  { path: '/settings', label: 'Settings', content: lazy(() => import('./settings.tsx')) },
  { path: '/revisions', label: 'Revisions', content: Revisions, isFor: rollsOut },
  { path: '/events', label: 'Events', content: ServiceEvents },
  { path: '/terminal', label: 'Terminal', content: Terminal, isFor: hasShell },
];

/** Shows the page of the service in the address, with its tabs. */
export function Service() {
  const { name = '', tab } = useParams();
  const records = useRecords('service', name);
  const service = records.data?.find((service) => service.name === name);
  const { data: problems, error } = useOperation('listProblems', {});
  const [state] = withProblems(
    useOperation('listServices', { service: name }, { watch: recordsOf(name) }).data,
    problems,
  );
  // Where a setting or a domain comes from depends on the stack.
  const stackRecord = useStackRecord(service?.stack);
  const offered = tabs.filter(({ isFor }) => !service || (isFor?.(service) ?? true));
  const Content = offered.find(({ path }) => path === `/${tab}`)?.content ?? Summary;
  const stack = service?.stack === undefined ? [] : [{ label: service.stack, href: `/stacks/${service.stack}` }];
  return (
    <Page
      title={name}
      parents={[{ label: 'Overview', href: '/' }, ...stack]}
      status={state && <ServiceStatus service={state} />}
      summary={
        state && (
          <>
            <span className="clipped">{withoutDigests(state.image ?? '')}</span>
            <Urls urls={state.urls} />
          </>
        )
      }
      actions={service?.run && (rollsOut(service) || service.schedule) && <ServiceActions service={service} />}
    >
      {error && <Failure error={error} />}
      {problems && (
        <Why name={name} service={service} problem={problems.find((problem) => serviceOf(problem) === name)} />
      )}
      <Loaded query={records}>
        {() =>
          service ? (
            <>
              <Tabs tabs={offered.map(({ label, path }) => ({ label, href: `/services/${name}${path}` }))} />
              <Suspense fallback={<Loading />}>
                {service.stack === undefined ? (
                  <Content service={service} />
                ) : (
                  <Loaded query={stackRecord}>{() => <Content service={service} />}</Loaded>
                )}
              </Suspense>
            </>
          ) : (
            <Empty title={`There is no valid service ${name}`}>
              <Link href="/">Go to the overview</Link>
            </Empty>
          )
        }
      </Loaded>
    </Page>
  );
}

function ServiceEvents({ service: { name } }: OfService) {
  return <History subject={`service/${name}`} />;
}
