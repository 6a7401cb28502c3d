// The error rates of a rollout with canaries, and the two ways to end it.
import { commandLine } from '#model/core/advice.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { Loaded, Section } from '#dashboard/ui/layout.tsx';
import { Table } from '#dashboard/ui/table.tsx';
import { RollBack } from './actions.tsx';
import { type OfService, recordsOf } from './service.ts';

const percent = new Intl.NumberFormat('en', { style: 'percent', minimumFractionDigits: 1, roundingMode: 'ceil' });

interface CanaryProps extends OfService {
  revision: string;
  previous: string | undefined;
  nameOf: (revision: string) => string | undefined;
}

/** Compares the canaries with the other instances, and offers to promote them or to roll back. */
export function Canary({ service, revision, previous, nameOf }: CanaryProps) {
  const { name, stack } = service;
  const calls = useOperation('compareCanary', { service: name }, { watch: [`service-status/${name}`], everyMs: 5000 });
  const previousRevision = useOperation('compareRevisions', { service: name }, { watch: recordsOf(name) }).data?.find(
    (revision) => revision.revision === previous,
  );
  const actions = (
    <>
      {previousRevision && <RollBack service={service} to={previousRevision} />}
      <Action
        label="Promote"
        look="primary"
        title={`Promote revision ${nameOf(revision)} of ${name}`}
        operation="promoteRollout"
        input={{ service: name, revision }}
        stack={stack}
        changes={[
          {
            subject: `service/${name}`,
            action: 'update',
            notes: ['the revision of the canaries replaces all instances'],
          },
        ]}
        command={commandLine('promoteRollout', { service: name })}
      />
    </>
  );
  return (
    <Section title="Canary" note="Calls in the last 5 minutes" actions={actions}>
      <Loaded query={calls}>
        {({ revisions, unanswered }) => (
          <>
            <Table
              label="error rates"
              rows={revisions}
              keyOf={(revision) => revision.revision}
              columns={[
                {
                  title: 'Revision',
                  cell: (revision) => (
                    <strong>{`${nameOf(revision.revision)} (${revision.is_canary ? 'canary' : 'old'})`}</strong>
                  ),
                },
                {
                  title: 'Instances',
                  cell: ({ instances, unknown }) => `${instances}${unknown > 0 ? `, ${unknown} without figures` : ''}`,
                },
                {
                  title: 'Most errors',
                  kind: 'detail',
                  cell: ({ worst }) => (worst ? `${worst.instance_id}: ${percent.format(worst.error_rate)}` : '–'),
                },
                {
                  title: 'Calls',
                  kind: 'number',
                  cell: (revision) =>
                    revision.unknown < revision.instances ? revision.calls.toLocaleString('en') : '–',
                },
                {
                  title: 'Error rate',
                  kind: 'number',
                  cell: ({ error_rate: rate }) => (rate === undefined ? '–' : percent.format(rate)),
                },
              ]}
            />
            {unanswered.map(({ node_id: node, message }) => (
              <p key={node} className="muted">
                {message}
              </p>
            ))}
          </>
        )}
      </Loaded>
    </Section>
  );
}
