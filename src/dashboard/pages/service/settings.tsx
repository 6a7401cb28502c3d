// What a service runs, and its environment variables.
import type { ReactNode } from 'react';
import { Link } from 'wouter';
import { linesOf } from '#model/core/in-words.ts';
import { hidden, shownValueOf, withoutPasswords } from '#model/secrets/passwords.ts';
import { call } from '#dashboard/api/client.ts';
import { ServiceLinks } from '#dashboard/pages/subjects.tsx';
import { type Variable, Variables } from '#dashboard/pages/variables.tsx';
import { withoutDigests } from '#dashboard/ui/differences.ts';
import { Facts, Section } from '#dashboard/ui/layout.tsx';
import { Output, printable } from '#dashboard/ui/text.tsx';
import { type OfService, useStackOf } from './service.ts';

const code = (lines: readonly string[]): ReactNode =>
  lines.length > 0 &&
  lines.map((line, at) => (
    <div key={at}>
      <code>{printable(line)}</code>
    </div>
  ));

/** Shows the settings of a service, and its whole record. */
export default function Settings({ service }: OfService) {
  const {
    name,
    stack,
    run,
    ports,
    extra_ports: extra = [],
    after = [],
    mod_revision: _revision,
    ...others
  } = withoutPasswords(service);
  const facts = {
    Image: code(linesOf(run?.image).map(withoutDigests)),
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
          <Output label={`Record of ${name}`} text={linesOf(withoutPasswords(service)).join('\n')} />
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
    ...Object.entries(env).map(([key, value]): Variable => {
      const shown = shownValueOf(key, value);
      const partly = shown === hidden ? undefined : shown;
      return {
        name: key,
        ...(shown === value ? { value } : { partly }),
        origin: 'Its record',
        allows: 'removal',
      };
    }),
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
      reveal={async () => {
        if (stack === undefined) return env;
        const found = await call('stackVariables', { stack, services: [name] });
        return found.find((entry) => entry.service === name)?.variables ?? {};
      }}
    />
  );
}
