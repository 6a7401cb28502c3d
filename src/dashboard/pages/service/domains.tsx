// The routes of a service or a stack, with the DNS and the certificate of each host name.
import { useState } from 'react';
import { Link } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { isRehearsal } from '#model/stacks/clones.ts';
import { useMay } from '#dashboard/api/current-user.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { RecordOf, ResultOf } from '#dashboard/api/types.ts';
import { Urls } from '#dashboard/pages/subjects.tsx';
import { Action } from '#dashboard/ui/action.tsx';
import { SelectField, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Failure, Loaded, Section } from '#dashboard/ui/layout.tsx';
import { useSettled } from '#dashboard/ui/review.tsx';
import { Paragraph, QuietButton, Status, Time } from '#dashboard/ui/text.tsx';
import { hostOf } from '#dashboard/ui/values.ts';
import { type OfService, recordsOf, useStackOf } from './service.ts';

const dnsStates = {
  cluster: ['good', 'DNS points here'],
  private: ['warn', 'Private address'],
  elsewhere: ['warn', 'DNS points elsewhere'],
  missing: ['warn', 'No DNS record'],
  unknown: ['idle', 'DNS not checked'],
} as const;

const certificateStates = {
  valid: ['good', 'Certificate valid'],
  pending: ['busy', 'Certificate pending'],
  expired: ['bad', 'Certificate expired'],
  failed: ['bad', 'Certificate failed'],
  http_only: ['warn', 'HTTP only'],
  unknown: ['idle', 'Certificate unknown'],
} as const;

type Routed = Pick<RecordOf<'service'>, 'name' | 'routes' | 'stack'>;

interface DomainListProps {
  services: readonly Routed[];
  /** Of their stack. */
  record: RecordOf<'stack'> | undefined;
  /** Undefined while they are unknown. */
  urls: readonly string[] | undefined;
}

/** Each shown domain sends a request for its DNS. */
const firstDomains = 3;

export function Domains({ service }: OfService) {
  const { name } = service;
  const { data: states } = useOperation('listServices', { service: name }, { watch: recordsOf(name) });
  return <DomainList services={[service]} record={useStackOf(service)} urls={states && (states[0]?.urls ?? [])} />;
}

/** Shows the domains of some services with their certificates, and their TCP and UDP routes. */
export function DomainList({ services, record, urls }: DomainListProps) {
  const [limit, setLimit] = useState(firstDomains);
  const routes = services.flatMap((service) => service.routes ?? []);
  const certificates = useOperation(
    'listHostCertificates',
    {},
    { watch: ['ingress', 'tls-report', 'liveness'], enabled: routes.length > 0 },
  );
  if (isRehearsal(record))
    return (
      <Section title="Domains">
        <Paragraph text="A rehearsal is not published." />
      </Section>
    );

  const domains = services.flatMap((service) =>
    [...new Set(service.routes?.flatMap(({ host }) => host ?? []))].map((host) => ({ host, service })),
  );
  const add = services.length > 0 && <Add services={services} />;
  return (
    <Section title="Domains" note={domains.length === 0 && 'None yet'} actions={add}>
      {certificates.error && <Failure error={certificates.error} />}
      {routes.length > 0 && (
        <ul className="card list" aria-label="Domains">
          {domains.slice(0, limit).map(({ host, service }) => {
            const hostUrls = urls?.filter((url) => url.split(/[/:]+/)[1] === host) ?? [];
            return (
              <li key={`${service.name} ${host}`} aria-label={host}>
                <div className="row">
                  <span className="grow wraps">
                    <strong>{hostUrls.length > 0 ? <Urls urls={hostUrls} /> : host}</strong>{' '}
                    {services.length > 1 && <span className="muted unbroken">→ {service.name}</span>}
                  </span>
                  <Remove service={service} record={record} host={host} />
                </div>
                <Dns host={host} />
                {certificates.data && urls && (
                  <Certificate
                    all={certificates.data.filter((certificate) => certificate.host === host)}
                    isSecure={hostUrls[0]?.startsWith('http:') !== true}
                  />
                )}
              </li>
            );
          })}
          {domains.length > limit && (
            <li>
              <QuietButton onClick={() => setLimit(limit + 10)}>Show more ({domains.length - limit})</QuietButton>
            </li>
          )}
          {routes.map(
            ({ listen, protocol = 'tcp' }) =>
              listen && (
                <li key={`${protocol} ${listen}`}>{`${protocol.toUpperCase()} port ${listen} of the ingress nodes`}</li>
              ),
          )}
        </ul>
      )}
    </Section>
  );
}

function Dns({ host }: { host: string }) {
  const check = useOperation('checkDomain', { host }, { watch: [] });
  return (
    <Loaded query={check}>
      {({ message, state }) => (
        <p>
          <Status tone={dnsStates[state][0]}>{dnsStates[state][1]}</Status> <span className="muted">· {message}</span>
        </p>
      )}
    </Loaded>
  );
}

/**
 * Shows the state of a host's certificate. `all` has one for each ingress node; it shows the first that is not valid,
 * if any.
 */
function Certificate({ all, isSecure }: { all: ResultOf<'listHostCertificates'>; isSecure: boolean }) {
  const certificate = all.find(({ state }) => state !== 'valid') ?? all[0];
  if (!certificate)
    return <Status tone="idle">{isSecure ? 'No certificate yet' : 'HTTP only, without a certificate'}</Status>;
  const [tone, label] = certificateStates[certificate.state];
  return (
    <>
      <p>
        <Status tone={tone}>{label}</Status>{' '}
        {certificate.expires_at && (
          <span className="muted">
            · expiry <Time at={certificate.expires_at} />
          </span>
        )}
      </p>
      {certificate.problems.map(
        ({ message, reason }) =>
          reason !== 'host_elsewhere' && <Paragraph key={reason} className="muted" text={message} />,
      )}
    </>
  );
}

/** Shows the button that adds a domain to one of these services. */
function Add({ services }: Pick<DomainListProps, 'services'>) {
  const { values, bind, reset } = useFields({ host: '', port: '', service: '' });
  // Only a service that is public already is chosen for the user: the first one may be a database.
  const suggested = services.length === 1 ? services[0] : services.find(({ routes = [] }) => routes.length > 0);
  const name = values.service || (suggested?.name ?? '');
  const stack = services[0]?.stack;
  const choices = [...(suggested ? [] : [{ value: '', label: 'Choose…' }]), ...services.map((service) => service.name)];
  const hasBase = useOperation('showBaseDomain', {}, { watch: ['cluster'] }).data?.domain !== undefined;
  const suggestion = useOperation(
    'suggestDomain',
    { service: name },
    { watch: ['cluster', 'service'], enabled: hasBase && name !== '' },
  );
  const defaultHost = hasBase ? suggestion.data?.host : undefined;
  const host = hostOf(values.host) || (defaultHost ?? '');
  const port = Number(values.port) || undefined;
  const debouncedHost = useSettled(host);
  return (
    <Action
      label="Add a domain"
      title={`Add a domain to ${name || stack}`}
      operation="changeService"
      input={{ service: name, domains: { [host]: { port } } }}
      stack={stack}
      isIncomplete={host === '' || name === ''}
      command={commandLine('addDomain', { service: name || 'SERVICE', host, port })}
      onOpen={reset}
    >
      <div className="fields">
        <TextField
          label="Host name"
          placeholder={defaultHost ?? 'shop.example.org'}
          hint={defaultHost && `Leave it empty for ${defaultHost}`}
          required={defaultHost === undefined}
          {...bind('host')}
        />
        {services.length > 1 && (
          <SelectField label="Service" options={choices} required {...bind('service')} value={name} />
        )}
        <TextField
          label="Port"
          type="number"
          min={1}
          max={65_535}
          hint="Of the app, if it has several or declares none"
          {...bind('port')}
        />
      </div>
      {debouncedHost === host && /^[a-z0-9*][a-z0-9.-]*\.[a-z0-9]+$/.test(host) && <Dns host={host} />}
    </Action>
  );
}

/**
 * Shows the button that removes a domain. For a domain from the source or the files of a stack, it links to those
 * instead.
 */
function Remove({
  service: { name, stack },
  record,
  host,
}: {
  service: Routed;
  record: RecordOf<'stack'> | undefined;
  host: string;
}) {
  const mayChange = useMay('changeService', stack);
  const { git, template } = record?.source ?? {};
  if (record?.deployment && !record.overrides?.[name]?.routes?.some((route) => route.host === host)) {
    const [href, place] = git?.routes?.some((route) => route.host === host)
      ? [`/deploy?from=repository&stack=${stack}`, 'Change it at the source']
      : template?.hosts.some((candidate) => candidate.host === host)
        ? [`/stacks/${stack}`, 'Change it with an update']
        : [`/stacks/${stack}/edit`, 'Change it in the files'];
    return (
      mayChange && (
        <Link href={href} className="button quiet">
          {place}
        </Link>
      )
    );
  }
  return (
    <Action
      label="Remove"
      look="danger"
      title={`Remove ${host} from ${name}`}
      operation="changeService"
      input={{ service: name, domains: { [host]: null } }}
      stack={stack}
      command={commandLine('removeDomain', { service: name, host })}
    />
  );
}
