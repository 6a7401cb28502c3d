// A stack: its services, and the calls between them.
import { lazy, Suspense } from 'react';
import { Link, useLocation, useParams } from 'wouter';
import { useOperation } from '#dashboard/api/queries.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { Empty, Failure, Loaded, Loading, Page, Section } from '#dashboard/ui/layout.tsx';
import { Table } from '#dashboard/ui/table.tsx';
import { count, ctl, Status } from '#dashboard/ui/text.tsx';
import { type Call, securityOf } from './calls.ts';
import { byUrgency, Problems, serviceKinds, ServiceStatus, type ServiceSummary, ServiceTable, withProblems } from './subjects.tsx';

const CallMap = lazy(() => import('./call-map.tsx'));

/** The layout of more takes seconds, and is no longer readable. */
const mostOnMap = 60;

export function Stack() {
  const { stack = '' } = useParams();
  const services = useOperation('listServices', { stack }, { watch: serviceKinds });
  const calls = useOperation('listCalls', { stack }, { watch: ['service', 'policy', 'calls', 'cluster', 'instance'] });
  const { data: listed, error } = useOperation('listProblems', {});
  const problems = listed?.filter((one) => one.stack === stack) ?? [];
  const all = withProblems(services.data, problems);
  const [worst] = byUrgency(all);
  return (
    <Page
      title={stack}
      parents={[{ label: 'Overview', href: '/' }]}
      status={worst && <ServiceStatus service={worst} />}
      summary={worst && `Stack of ${count(all.length, 'service')}`}
      actions={worst && <StackActions stack={stack} services={all} />}
    >
      {error && <Failure error={error} />}
      {problems.length > 0 && <Problems problems={problems} />}
      <Loaded query={services}>
        {(found) =>
          found.length === 0 ? (
            <Empty title={`There is no stack ${stack}`}>
              <Link href="/">Go to the overview</Link>
            </Empty>
          ) : (
            <>
              <Section title="Calls" note="Declared by services, or reported by nodes">
                <Loaded query={calls}>
                  {(known) => (
                    <>
                      <Suspense fallback={<Loading />}>
                        {found.length <= mostOnMap && known.length <= 3 * mostOnMap && (
                          <CallMap stack={stack} services={all} calls={known} />
                        )}
                      </Suspense>
                      {known.length > 0 && <Calls stack={stack} calls={known} />}
                    </>
                  )}
                </Loaded>
              </Section>
              <Section title="Services">
                <ServiceTable services={all} first={50} />
              </Section>
            </>
          )
        }
      </Loaded>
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
        changes={services.flatMap((one) => (one.is_job ? [] : { subject: `service/${one.service}`, action: 'update', notes }))}
        command={ctl('stack', 'restart', stack)}
      />
      <Action
        label="Delete"
        look="danger"
        title={`Delete ${stack}`}
        operation="deleteStack"
        input={{ stack, force: true }}
        stack={stack}
        changes={services.map((one) => ({ subject: `service/${one.service}`, action: 'delete' }))}
        command={ctl('stack', 'delete', stack, '--force')}
        onDone={() => navigate('/')}
      >
        <p className="muted">
          Its instances stop. The data in its volumes stays. If it leaves no data, its history and variables are deleted.
        </p>
      </Action>
    </>
  );
}

function Calls({ stack, calls }: { stack: string; calls: readonly Call[] }) {
  return (
    <Table
      label="calls"
      first={10}
      rows={calls.toSorted((a, b) => Number(b.allowing !== undefined) - Number(a.allowing !== undefined))}
      keyOf={({ source, target }) => `${source} ${target}`}
      textOf={({ source, target }) => `${source} ${target}`}
      columns={[
        {
          title: 'Call',
          cell: ({ source, target }) => (
            <>
              <Link href={`/services/${source}`}>{source}</Link> <span className="muted">→</span>{' '}
              <Link href={`/services/${target}`}>{target}</Link>
            </>
          ),
        },
        { title: 'Security', cell: (call) => <Status tone={securityOf(call).tone}>{securityOf(call).label}</Status> },
        { title: 'Decided by', kind: 'detail', cell: ({ rule }) => <span className="muted">{rule}</span> },
        { title: 'Actions', kind: 'actions', cell: (call) => call.allowing && <Allow stack={stack} call={call} /> },
      ]}
    />
  );
}

function Allow({ stack, call: { source, target, allowing } }: { stack: string; call: Call }) {
  const text = JSON.stringify(allowing);
  return (
    <Action
      label="Allow"
      title={`Allow calls from ${source} to ${target}`}
      operation="applyDocuments"
      input={{ sources: [{ file: 'policy.json', text }] }}
      stack={stack}
      command={`echo '${text}' | ${ctl('apply', '-f', '-')}`}
    >
      <p className="muted">Allow it only if you expect this call: a node could report calls that never happened.</p>
    </Action>
  );
}
