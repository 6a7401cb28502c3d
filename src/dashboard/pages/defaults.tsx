// Shares the defaults of the cluster with stacks, and deploys them. The settings and the page of a stack use it.
import { commandLine } from '#model/core/advice.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { nameRule, SelectField, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Notice } from '#dashboard/ui/layout.tsx';

/** Returns the query for the defaults. It fails for a user whose roles are limited to stacks. */
export function useDefaults(enabled = true) {
  return useOperation('listDefaults', {}, { watch: ['secret', 'stack', 'deployment-status'], enabled });
}

/** Shows a notice with a deployment for each stack that does not run with its current defaults. */
export function Outdated({ stacks }: { stacks: readonly string[] }) {
  return stacks.map((stack) => (
    <Notice key={stack} tone="warn" title={`${stack} is not yet deployed with its current defaults`}>
      <div className="row">
        <Action
          label="Deploy"
          title={`Deploy ${stack} with its current defaults`}
          operation="deployDefaults"
          input={{ stack }}
          stack={stack}
          command={commandLine('deployDefaults', { stacks: [stack] })}
        />
      </div>
    </Notice>
  ));
}

/** Returns the part of an `Action` that lets a stack inherit a default. */
function sharingOf(stack: string, name: string) {
  const input = { stack, names: [name] };
  const notes = [`it inherits ${name}, which its deployers can then read`];
  return {
    operation: 'shareDefaults',
    input,
    isIncomplete: stack === '' || name === '',
    changes: stack && name ? [{ subject: `stack/${stack}`, action: 'update', notes } as const] : [],
    command: commandLine('shareDefaults', { stack: stack || 'STACK', names: [name || 'NAME'] }),
  } as const;
}

/** Shows the action that shares one default with a stack, which need not exist yet. */
export function Share({ name, heirs }: { name: string; heirs: readonly string[] }) {
  const { bind, reset, values } = useFields({ stack: '' });
  const all = useOperation('listStacks', {}, { watch: ['stack'] }).data?.map(({ stack }) => stack) ?? [];
  const isNew = values.stack !== '' && !all.includes(values.stack);
  return (
    <Action label="Share" title={`Share ${name} with a stack`} onClose={reset} {...sharingOf(values.stack, name)}>
      <TextField
        label="Stack"
        list="stacks"
        hint={isNew && 'There is no such stack yet. It gets the default with its first deployment'}
        required
        {...nameRule}
        {...bind('stack')}
      />
      <datalist id="stacks">
        {all
          .filter((stack) => !heirs.includes(stack))
          .map((stack) => (
            <option key={stack} value={stack} />
          ))}
      </datalist>
    </Action>
  );
}

/** Shows the action that lets one stack inherit a default, if there is one among `names`. */
export function Inherit({ stack, names }: { stack: string; names: readonly string[] }) {
  const { bind, reset, values } = useFields({ name: '' });
  const name = values.name || names[0];
  if (name === undefined) return null;
  return (
    <Action
      label="Inherit a default"
      title={`Share a default with ${stack}`}
      onClose={reset}
      {...sharingOf(stack, name)}
    >
      <SelectField label="Default of the cluster" options={names} {...bind('name')} value={name} />
    </Action>
  );
}

/** Shows the action that ends the inheritance of a default. */
export function Unshare({ stack, name }: { stack: string; name: string }) {
  const notes = [
    `it no longer inherits ${name}; its services keep the value until you deploy it, which this page then offers`,
    'its deployers can read in its history what it has used, so change a value that they must not know',
  ];
  return (
    <Action
      label="Stop sharing"
      look="danger"
      title={`Stop sharing ${name} with ${stack}`}
      operation="unshareDefaults"
      input={{ stack, names: [name] }}
      changes={[{ subject: `stack/${stack}`, action: 'update', notes }]}
      command={commandLine('unshareDefaults', { stack, names: [name] })}
    />
  );
}
