// The routes of a service, with the DNS and the certificate of each host name.
import { Link } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { useMay } from '#dashboard/api/current-user.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import type { RecordOf, ResultOf } from '#dashboard/api/types.ts';
import { Urls } from '#dashboard/pages/subjects.tsx';
import { Action } from '#dashboard/ui/action.tsx';
import { TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Failure, Loaded, Section } from '#dashboard/ui/layout.tsx';
import { useSettled } from '#dashboard/ui/review.tsx';
import { Paragraph, Status, Time } from '#dashboard/ui/text.tsx';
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

/** Shows the domains of a service with their certificates, and its TCP and UDP routes. */
export function Domains({ service }: OfService) {
  const { name, routes = [] } = service;
  const record = useStackOf(service);
  const { data: states } = useOperation('listServices', { service: name }, { watch: recordsOf(name) });
  const urls = states?.[0]?.urls ?? [];
  const certificates = useOperation(
    'listHostCertificates',
    {},
    { watch: ['ingress', 'tls-report', 'liveness'], enabled: routes.length > 0 },
  );
  const hosts = [...new Set(routes.flatMap(({ host }) => host ?? []))];
  return (
    <Section title="Domains" note={hosts.length === 0 && 'None yet'} actions={<Add service={service} />}>
      {certificates.error && <Failure error={certificates.error} />}
      {routes.length > 0 && (
        <ul className="card list" aria-label="Domains">
          {hosts.map((host) => {
            const hostUrls = urls.filter((url) => url.split(/[/:]+/)[1] === host);
            return (
              <li key={host} aria-label={host}>
                <div className="row">
                  <strong className="grow">{hostUrls.length > 0 ? <Urls urls={hostUrls} /> : host}</strong>
                  <Remove service={service} record={record} host={host} />
                </div>
                <Dns host={host} />
                {certificates.data && states && (
                  <Certificate
                    all={certificates.data.filter((certificate) => certificate.host === host)}
                    isSecure={hostUrls[0]?.startsWith('http:') !== true}
                  />
                )}
              </li>
            );
          })}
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

/** Shows the button that adds a domain to a service. */
function Add({ service: { name, stack } }: OfService) {
  const { values, bind, reset } = useFields({ host: '', port: '' });
  const host = hostOf(values.host);
  const port = Number(values.port) || undefined;
  const debouncedHost = useSettled(host);
  return (
    <Action
      label="Add a domain"
      title={`Add a domain to ${name}`}
      operation="changeService"
      input={{ service: name, domains: { [host]: { port } } }}
      stack={stack}
      isIncomplete={host === ''}
      command={commandLine('addDomain', { service: name, host, port })}
      onOpen={reset}
    >
      <div className="fields">
        <TextField label="Host name" placeholder="shop.example.org" required {...bind('host')} />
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
}: OfService & { record: RecordOf<'stack'> | undefined; host: string }) {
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
