// The variables of a stack that are set in the cluster.
import { Link } from 'wouter';
import { inheritedName } from '#model/stacks/defaults.ts';
import { call } from '#dashboard/api/client.ts';
import { useMay } from '#dashboard/api/current-user.ts';
import { Inherit, Outdated, Unshare, useDefaults } from '#dashboard/pages/defaults.tsx';
import { type Variable, Variables } from '#dashboard/pages/variables.tsx';
import { ServiceLinks } from '#dashboard/pages/subjects.tsx';
import type { OfStack } from './stack.ts';

/**
 * Shows the variables that are set for a stack in the cluster, and the defaults that it inherits. A name `SERVICE:NAME`
 * is only for that service.
 */
export default function StackVariables({ stack, services, record }: OfStack) {
  const variables = (record?.variables?.names ?? []).map((name): Variable => {
    const [service = '', nameInService] = name.split(':');
    // The service may be deleted, so its own page is not enough to remove one.
    return {
      name,
      allows: 'removal',
      origin:
        nameInService === undefined ? (
          'For the stack'
        ) : (
          <>
            Only for <ServiceLinks names={[service]} />
          </>
        ),
    };
  });
  const { inherits = [] } = record ?? {};
  const inherited = inherits.map((name): Variable => {
    const isReplaced = variables.some((own) => own.name === name);
    return {
      name,
      key: inheritedName(name),
      origin: `Default of the cluster${isReplaced ? ", replaced by the stack's own value" : ''}`,
      ...(!isReplaced && { allows: 'override' }),
      actions: <Unshare stack={stack} name={name} />,
    };
  });
  const { defaults = [], outdated = [] } = useDefaults(useMay('listDefaults')).data ?? {};
  const others = defaults.map(({ name }) => name).filter((name) => !inherits.includes(name));
  return (
    <>
      <Outdated stacks={outdated.filter((name) => name === stack)} />
      <Variables
        version={[record?.variables?.version, ...inherits, ...defaults.map(({ version }) => version)].join()}
        title="Variables"
        note="They are encrypted, and replace those of .env"
        owner={{ stack }}
        variables={[...variables, ...inherited]}
        actions={<Inherit stack={stack} names={others} />}
        reveal={async () => (await call('readStackVariables', { stack })).values}
      />
      <p className="muted">
        An app without a compose file of its own gets all of these, unless it is a static site. Otherwise a service gets
        one if the <Link href={`/stacks/${stack}/edit`}>compose file</Link> uses it, as in <code>{'${NAME}'}</code>, and
        all of them with <code>env_file: .env</code>. To change any environment variable of one service, open its
        settings:{' '}
        {services.slice(0, 10).map(({ service }, at) => (
          <span key={service}>
            {at > 0 && ', '}
            <Link href={`/services/${service}/settings`}>{service}</Link>
          </span>
        ))}
      </p>
    </>
  );
}
