// The domain below which apps get their host names, and the certificates for whole domains.
import { commandLine } from '#model/core/advice.ts';
import { useMay } from '#dashboard/api/current-user.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Empty, Loaded, Section } from '#dashboard/ui/layout.tsx';
import { Paragraph } from '#dashboard/ui/text.tsx';
import { hostOf } from '#dashboard/ui/values.ts';
import { DnsCertificates } from './dns-certificates.tsx';

const routesStay = 'existing apps keep their domains';

export function Domains() {
  const base = useOperation('showBaseDomain', {}, { watch: ['cluster'] });
  const current = base.data?.domain;
  const seesCertificates = useMay('listDnsCertificates');
  const actions = base.data && (
    <>
      {current !== undefined && <UnsetBase current={current} />}
      <SetBase current={current} />
    </>
  );
  return (
    <>
      <Section title="Base domain" actions={actions}>
        <Loaded query={base}>
          {({ domain }) =>
            domain === undefined ? (
              <Empty title="No base domain yet">With one, each new web app gets a host name below it.</Empty>
            ) : (
              <Base domain={domain} />
            )
          }
        </Loaded>
      </Section>
      {seesCertificates && <DnsCertificates baseDomain={current} />}
    </>
  );
}

/** Shows the base domain, and whether its wildcard record leads to the cluster. */
function Base({ domain }: { domain: string }) {
  const check = useOperation('checkDomain', { host: `*.${domain}` }, { watch: [] });
  return (
    <div className="card padded column">
      <p>
        New web apps get <strong>{`NAME.${domain}`}</strong>
      </p>
      <Loaded query={check}>{({ message }) => <Paragraph className="muted" text={message} />}</Loaded>
    </div>
  );
}

function SetBase({ current }: { current: string | undefined }) {
  const { values, bind, reset } = useFields({ domain: '' });
  const domain = hostOf(values.domain);
  const label = current === undefined ? 'Set the base domain' : 'Change the base domain';
  const differences = domain === '' ? [] : [{ path: 'base_domain', before: current, after: domain }];
  return (
    <Action
      label={label}
      look="primary"
      title={label}
      operation="setBaseDomain"
      input={{ domain }}
      isIncomplete={domain === ''}
      changes={[{ subject: 'cluster', action: 'update', differences, notes: [routesStay] }]}
      command={commandLine('setBaseDomain', { domain: domain || 'DOMAIN' })}
      onClose={reset}
    >
      <TextField
        label="Domain"
        placeholder="apps.example.org"
        hint={`Point the DNS record *.${domain || 'apps.example.org'} at your ingress nodes`}
        {...bind('domain')}
      />
    </Action>
  );
}

function UnsetBase({ current }: { current: string }) {
  const difference = { path: 'base_domain', before: current };
  return (
    <Action
      label="Remove"
      look="danger"
      title="Remove the base domain"
      operation="unsetBaseDomain"
      input={{}}
      changes={[{ subject: 'cluster', action: 'update', differences: [difference], notes: [routesStay] }]}
      command={commandLine('unsetBaseDomain')}
    />
  );
}
