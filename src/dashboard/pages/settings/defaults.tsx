// The defaults of the cluster: variables that are set once, and the stacks that inherit them.
import { Link } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { call } from '#dashboard/api/client.ts';
import { Outdated, Share, useDefaults } from '#dashboard/pages/defaults.tsx';
import { type Variable, Variables } from '#dashboard/pages/variables.tsx';
import { Action } from '#dashboard/ui/action.tsx';
import { Loaded } from '#dashboard/ui/layout.tsx';

/** Shows the defaults of the cluster, and the stacks that still need a deployment to get them. */
export function Defaults() {
  const query = useDefaults();
  return (
    <Loaded query={query}>
      {({ defaults, outdated }) => (
        <>
          <Outdated stacks={outdated} />
          <Variables
            title="Defaults of the cluster"
            note="Encrypted, and only for the stacks that you choose"
            owner={{}}
            version={defaults.map(({ version }) => version).join()}
            variables={defaults.map(variableOf)}
            reveal={async () => (await call('readDefaults', { names: defaults.map(({ name }) => name) })).values}
          />
        </>
      )}
    </Loaded>
  );
}

function variableOf({ name, stacks }: { name: string; stacks: readonly string[] }): Variable {
  const links = stacks.map((stack) => (
    <span key={stack}>
      <Link href={`/stacks/${stack}/variables`}>{stack}</Link>{' '}
    </span>
  ));
  return {
    name,
    allows: 'change',
    origin: stacks.length > 0 ? links : 'No stack yet',
    actions: (
      <>
        <Share name={name} heirs={stacks} />
        {stacks.length === 0 && (
          <Action
            label="Remove"
            look="danger"
            title={`Remove ${name}`}
            operation="deleteDefaults"
            input={{ names: [name] }}
            changes={[{ subject: `default ${name}`, action: 'delete' }]}
            command={commandLine('deleteDefaults', { names: [name] })}
          />
        )}
      </>
    ),
  };
}
