// The first tab of a stack: its source, its services, and the calls between them.
import { lazy, Suspense } from 'react';
import { Link } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import { ServiceTable } from '#dashboard/pages/subjects.tsx';
import { Action } from '#dashboard/ui/action.tsx';
import { Loaded, Loading, Section } from '#dashboard/ui/layout.tsx';
import { Table } from '#dashboard/ui/table.tsx';
import { Status } from '#dashboard/ui/text.tsx';
import { type Call, securityOf } from './calls.ts';
import type { OfStack } from './stack.ts';

const CallMap = lazy(() => import('./call-map.tsx'));
const Source = lazy(() => import('./source.tsx'));

/** The layout of more takes seconds, and is no longer readable. */
const maxOnMap = 60;

/** Shows a stack's source, its services, and the calls between them. */
export function Summary({ stack, services, record }: OfStack) {
  const calls = useOperation('listCalls', { stack }, { watch: ['service', 'policy', 'calls', 'cluster', 'instance'] });
  return (
    <>
      {record?.source && (
        <Suspense fallback={<Loading />}>
          <Source record={record} />
        </Suspense>
      )}
      <Section title="Services">
        <ServiceTable services={services} first={50} />
      </Section>
      {services.length > 0 && (
        <Section title="Calls" note="Declared by services, or reported by nodes">
          <Loaded query={calls}>
            {(known) => (
              <>
                <Suspense fallback={<Loading />}>
                  {services.length <= maxOnMap && known.length <= 3 * maxOnMap && (
                    <CallMap stack={stack} services={services} calls={known} />
                  )}
                </Suspense>
                {known.length > 0 && <Calls stack={stack} calls={known} />}
              </>
            )}
          </Loaded>
        </Section>
      )}
    </>
  );
}

/** Lists the calls of a stack's services, with their security. Calls that the user can allow come first. */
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
      command={`echo '${text}' | ${commandLine('apply', { files: ['-'] })}`}
    >
      <p className="muted">Allow it only if you expect this call: a node could report calls that never happened.</p>
    </Action>
  );
}
