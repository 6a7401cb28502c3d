// What a service runs, and its environment variables.
import type { ReactNode } from 'react';
import { Link } from 'wouter';
import { call } from '#dashboard/api/client.ts';
import { ServiceLinks } from '#dashboard/pages/subjects.tsx';
import { type Variable, Variables } from '#dashboard/pages/variables.tsx';
import { Facts, Section } from '#dashboard/ui/layout.tsx';
import { Output, printable } from '#dashboard/ui/text.tsx';
import { type OfService, useStackOf } from './service.ts';

/** Formats a value as one line for each field, without the punctuation of JSON. */
function linesOf(value: unknown, path = ''): string[] {
  const isPlain = (value: unknown): boolean => typeof value !== 'object' || value === null;
  if (value === undefined) return [];
  if (isPlain(value) || (Array.isArray(value) && value.every(isPlain)))
    return [`${path && `${path}: `}${([value].flat() as (string | number | boolean)[]).join(' ')}`];
  return Object.entries(value as object).flatMap(([name, value]) =>
    linesOf(value, `${path} ${name.replaceAll('_', ' ')}`.trim()),
  );
}

const code = (lines: readonly string[]): ReactNode =>
  lines.length > 0 &&
  lines.map((line, at) => (
    <div key={at}>
      <code>{printable(line)}</code>
    </div>
  ));

/** Shows the settings of a service, and its whole record. */
export default function Settings({ service }: OfService) {
  const { name, stack, run, ports, extra_ports: extra = [], after = [], mod_revision: _revision, ...others } = service;
  const facts = {
    Image: code(linesOf(run?.image)),
    Command: code(linesOf(run?.command)),
    Instances: others.mode === 'global' ? 'One on each node' : others.kind !== 'Job' && run && (others.replicas ?? 1),
    Schedule: code(linesOf(others.schedule)),
    Ports: code([...linesOf(ports), ...extra.map(({ port, protocol = 'tcp' }) => `${protocol}: ${port}`)]),
    Volumes: code(
      run?.volumes?.map(
        ({ read_only: isReadOnly, source, target }) => `${source} → ${target}${isReadOnly ? ' (read-only)' : ''}`,
      ) ?? [],
    ),
    Resources: code(linesOf(others.resources)) || 'No limits',
    'Health check': code(linesOf(others.health)),
    Updates: code(linesOf(others.update)),
    Placement: code(linesOf(others.placement)),
    Backups: code(linesOf(others.backup)),
    'Starts after': after.length > 0 && <ServiceLinks names={after} />,
  };
  const isOfFiles = useStackOf(service)?.deployment !== undefined;
  return (
    <>
      {run && <Environment service={service} />}
      <Section
        title="Settings"
        actions={isOfFiles && <Link href={`/stacks/${stack}/edit`}>Edit the compose file</Link>}
      >
        <div className="card padded wide">
          <Facts facts={facts} />
        </div>
        <details>
          <summary>The whole record</summary>
          <Output label={`Record of ${name}`} text={JSON.stringify(service, undefined, 2)} />
        </details>
      </Section>
    </>
  );
}

/** Shows the environment variables of a service, each with its origin. */
function Environment({ service }: OfService) {
  const { name, stack, run: { env = {}, secrets = [] } = {} } = service;
  const record = useStackOf(service);
  const variables = [
    ...Object.entries(env).map(
      ([key, value]): Variable => ({ name: key, value, origin: 'Its record', allows: 'removal' }),
    ),
    ...secrets.flatMap(({ name: secret, env: single, variables: listed = {} }): Variable[] =>
      single === undefined
        ? Object.keys(listed).map((key) =>
            record?.variables?.names.includes(`${name}:${key}`)
              ? { name: key, origin: 'Set here', allows: 'removal' }
              : { name: key, origin: 'Compose file', allows: 'change' },
          )
        : [
            {
              name: single,
              origin: <Link href={`/secrets/${stack === undefined ? '' : `${stack}/`}${secret}`}>Secret {secret}</Link>,
            },
          ],
    ),
  ];
  return (
    <Variables
      version={secrets.map(({ version }) => version).join()}
      title="Environment variables"
      note={
        record?.deployment && Object.keys(env).length === 0
          ? 'Later deployments keep a change'
          : 'Every viewer can read them'
      }
      owner={{ stack, service: name }}
      variables={variables.sort((a, b) => a.name.localeCompare(b.name))}
      reveal={async () =>
        (await call('stackVariables', { stack: stack ?? '', services: [name] })).find((entry) => entry.service === name)
          ?.variables ?? {}
      }
    />
  );
}
