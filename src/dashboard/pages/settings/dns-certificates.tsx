// The certificates that the cluster orders with a DNS challenge.
import { commandLine } from '#model/core/advice.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Empty, Section } from '#dashboard/ui/layout.tsx';
import { LoadedTable } from '#dashboard/ui/table.tsx';
import { Command, printable, Status, Time } from '#dashboard/ui/text.tsx';

export function DnsCertificates({ baseDomain = 'apps.example.org' }: { baseDomain: string | undefined }) {
  const certificates = useOperation('listDnsCertificates', {}, { watch: ['cluster', 'service'] });
  const add = commandLine('addDnsCertificate', { domains: [`*.${baseDomain}`], provider: 'PROVIDER', file: 'FILE' });
  return (
    <Section title="Wildcard certificates" note="Also for private networks">
      <LoadedTable
        label="wildcard certificates"
        query={certificates}
        keyOf={({ job }) => job}
        textOf={({ domains }) => domains.join(' ')}
        empty={
          <Empty title="No wildcard certificates yet">
            <p>Public names get their certificates without one. To order one through your DNS provider:</p>
            <Command text={add} />
          </Empty>
        }
        columns={[
          { title: 'Domains', cell: ({ domains }) => <strong className="clipped">{domains.join(', ')}</strong> },
          { title: 'Provider', kind: 'detail', cell: ({ provider }) => provider },
          { title: 'State', cell: (certificate) => <State {...certificate} /> },
          { title: 'Expiry', kind: 'detail', cell: ({ issued }) => issued && <Time at={issued.expires_at} /> },
        ]}
      />
    </Section>
  );
}

function State({ failure, issued }: ResultOf<'listDnsCertificates'>[number]) {
  if (!failure) return issued ? <Status tone="good">Issued</Status> : <Status tone="idle">Ordering</Status>;
  return (
    <>
      <Status tone="bad">{issued ? 'Renewal failed' : 'Order failed'}</Status>
      <div className="muted">{printable(failure.problem)}</div>
    </>
  );
}
