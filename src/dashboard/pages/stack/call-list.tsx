// The calls between the services of a stack, as a map and as a table.
import { lazy, Suspense } from 'react';
import { Link } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { Empty, Loaded, Loading, Section } from '#dashboard/ui/layout.tsx';
import { Table } from '#dashboard/ui/table.tsx';
import { Status } from '#dashboard/ui/text.tsx';
import { type Call, securityOf } from './calls.ts';
import type { OfStack } from './stack.ts';

const CallMap = lazy(() => import('./call-map.tsx'));

/** The layout of more takes seconds, and is no longer readable. */
const maxOnMap = 60;

export default function Calls({ stack, services }: OfStack) {
  const calls = useOperation('listCalls', { stack }, { watch: ['service', 'policy', 'calls', 'cluster', 'instance'] });
  if (services.length === 0) return <Empty title="No services yet" />;
  return (
    <Section title="Calls" note="Declared by services, or reported by nodes">
      <Loaded query={calls}>
        {(known) => (
          <>
            <Suspense fallback={<Loading />}>
              {services.length <= maxOnMap && known.length <= 3 * maxOnMap && (
                <CallMap stack={stack} services={services} calls={known} />
              )}
            </Suspense>
            {known.length > 0 && <CallTable stack={stack} calls={known} />}
          </>
        )}
      </Loaded>
    </Section>
  );
}

/** Lists the calls of a stack's services, with their security. Calls that the user can allow come first. */
function CallTable({ stack, calls }: { stack: string; calls: readonly Call[] }) {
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
  const lines = Object.entries(allowing ?? {}).map(([name, value]) => `${name}: ${JSON.stringify(value)}\n`);
  const text = lines.join('');
  return (
    <Action
      label="Allow"
      title={`Allow calls from ${source} to ${target}`}
      operation="applyDocuments"
      input={{ sources: [{ file: 'policy.yaml', text }] }}
      stack={stack}
      command={`${commandLine('apply', { files: ['-'] })} <<'END'\n${text}END`}
    >
      <p className="muted">Allow it only if you expect this call: a node could report calls that never happened.</p>
    </Action>
  );
}
