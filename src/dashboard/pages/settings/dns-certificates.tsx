// The certificates that the cluster orders with a DNS challenge.
import { commandLine } from '#model/core/advice.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Empty, Notice, Section } from '#dashboard/ui/layout.tsx';
import { usePastedVariables } from '#dashboard/ui/pasted-variables.tsx';
import { LoadedTable } from '#dashboard/ui/table.tsx';
import { Paragraph, printable, Status, Time } from '#dashboard/ui/text.tsx';

type Certificate = ResultOf<'listDnsCertificates'>[number];

export function DnsCertificates({ baseDomain }: { baseDomain: string | undefined }) {
  const certificates = useOperation('listDnsCertificates', {}, { watch: ['cluster', 'service'] });
  const add = certificates.data && <AddCertificate baseDomain={baseDomain} certificates={certificates.data} />;
  return (
    <Section title="Wildcard certificates" note="Also for private networks" actions={add}>
      <LoadedTable
        label="wildcard certificates"
        query={certificates}
        keyOf={({ job }) => job}
        textOf={({ domains }) => domains.join(' ')}
        empty={
          <Empty title="No wildcard certificates yet">
            <p>Public names get their certificates without one. Wildcards and private networks need one.</p>
          </Empty>
        }
        columns={[
          { title: 'Domains', cell: ({ domains }) => <strong className="host-names">{domains.join(', ')}</strong> },
          { title: 'Provider', kind: 'detail', cell: ({ provider }) => provider },
          { title: 'State', cell: (certificate) => <State {...certificate} /> },
          { title: 'Expiry', kind: 'detail', cell: ({ issued }) => issued && <Time at={issued.expires_at} /> },
          { title: 'Actions', kind: 'actions', cell: (certificate) => <RemoveCertificate {...certificate} /> },
        ]}
      />
    </Section>
  );
}

function State({ failure, issued }: Certificate) {
  if (!failure && issued?.is_expired) return <Status tone="bad">Expired</Status>;
  if (!failure) return issued ? <Status tone="good">Issued</Status> : <Status tone="idle">Ordering</Status>;
  return (
    <>
      <Status tone="bad">{issued ? 'Renewal failed' : 'Order failed'}</Status>
      <div className="muted long">{printable(failure.problem)}</div>
    </>
  );
}

/** Shows the action that orders a certificate, or replaces the credentials of the one with the same first domain. */
function AddCertificate(props: { baseDomain: string | undefined; certificates: readonly Certificate[] }) {
  const { baseDomain, certificates } = props;
  const { bind, reset, values } = useFields({ domains: '', provider: '' });
  const credentials = usePastedVariables();
  const wildcard = baseDomain === undefined ? '' : `*.${baseDomain}`;
  const domains = (values.domains.trim() || wildcard).toLowerCase().match(/[^\s,]+/g) ?? [];
  const provider = values.provider.trim().toLowerCase();

  const exists = certificates.some((certificate) => certificate.domains[0] === domains[0]);
  const notes = [
    'once it is issued, each domain that it covers uses it, unless its route has tls',
    'the ingress node that orders it gets the credentials, so give them rights only for this zone',
  ];
  return (
    <Action
      label="Add a certificate"
      title="Order a certificate through your DNS provider"
      operation="addDnsCertificate"
      input={{ domains, provider, variables: credentials.variables }}
      isIncomplete={domains.length === 0 || provider === '' || Object.keys(credentials.variables).length === 0}
      changes={[{ subject: `certificate ${domains.join(', ')}`, action: exists ? 'update' : 'create', notes }]}
      command={commandLine('addDnsCertificate', {
        domains: domains.length > 0 ? domains : ['DOMAIN'],
        provider: provider || 'PROVIDER',
        file: 'FILE',
      })}
      onClose={() => {
        reset();
        credentials.reset();
      }}
      showResult={({ warnings }) =>
        warnings.length > 0 && (
          <Notice tone="warn" title="The certificate is requested">
            <Paragraph text={warnings.join('. ')} />
          </Notice>
        )
      }
    >
      <div className="fields">
        <TextField
          label="Domains"
          hint="Separated by spaces"
          placeholder={wildcard || '*.apps.example.org'}
          {...bind('domains')}
        />
        <TextField label="DNS provider" hint="Its code, such as cloudflare or rfc2136" required {...bind('provider')} />
      </div>
      <p>
        Paste the provider's credentials as environment variables.{' '}
        <a href="https://go-acme.github.io/lego/dns/" target="_blank" rel="noreferrer">
          lego's list
        </a>{' '}
        has their names, and the code of each provider.
      </p>
      {credentials.field}
    </Action>
  );
}

function RemoveCertificate({ domains: [domain = ''] }: Certificate) {
  const notes = ['its credentials are deleted; wildcards and private names that use it return to plain HTTP'];
  return (
    <Action
      label="Remove"
      look="danger"
      title={`Remove the certificate ${domain}`}
      operation="deleteDnsCertificate"
      input={{ domain }}
      changes={[{ subject: `certificate ${domain}`, action: 'delete', notes }]}
      command={commandLine('deleteDnsCertificate', { domain })}
    />
  );
}
