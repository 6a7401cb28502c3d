// Shows and changes the environment variables of a stack, of one service, or the defaults of the cluster.
import { useMutation } from '@tanstack/react-query';
import { type ReactNode, useEffect, useState } from 'react';
import { commandLine } from '#model/core/advice.ts';
import { useMay } from '#dashboard/api/current-user.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { CheckField, TextArea, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Empty, Failure, Section } from '#dashboard/ui/layout.tsx';
import { usePastedVariables } from '#dashboard/ui/pasted-variables.tsx';
import { Table } from '#dashboard/ui/table.tsx';
import { printable, QuietButton } from '#dashboard/ui/text.tsx';

/** The variables of a stack are for its compose files. Without a stack and a service, they are the cluster's defaults. */
interface Owner {
  stack?: string | undefined;
  service?: string;
}

const nameOf = ({ stack, service }: Owner): string => service ?? stack ?? 'the defaults of the cluster';

export interface Variable {
  name: string;
  /** Under which `reveal` returns it. Default: the name. */
  key?: string;
  /** Absent if it is secret. */
  value?: string;
  /** What is shown of a secret value until the user asks for it. */
  partly?: string | undefined;
  origin: ReactNode;
  /** Absent if it is changed elsewhere. `override`: a change gives the owner a value of its own. */
  allows?: 'override' | 'change' | 'removal';
  /** Further buttons of its row. */
  actions?: ReactNode;
}

interface VariablesProps {
  title: string;
  note: string;
  owner: Owner;
  variables: readonly Variable[];
  /** Changes with the secret values. */
  version: string | undefined;
  /** Further buttons above the table. */
  actions?: ReactNode;
  /** Reads them, which is audited. */
  reveal: () => Promise<Partial<Record<string, string>>>;
}

/** Shows a table of environment variables, with actions to change them. Hidden values are read only on request. */
export function Variables({ title, note, owner, variables, version, actions: further, reveal }: VariablesProps) {
  const isCluster = (owner.service ?? owner.stack) === undefined;
  const revealed = useMutation({ mutationFn: reveal, gcTime: 0 });
  const { reset: hide } = revealed;
  useEffect(hide, [hide, version]);
  const hasSecrets =
    useMay(isCluster ? 'readDefaults' : 'stackVariables', owner.stack) &&
    variables.some(({ allows, value }) => allows && value === undefined);
  const valueOf = ({ name, key = name, value }: Variable) =>
    value ?? (revealed.data && Object.hasOwn(revealed.data, key) ? revealed.data[key] : undefined);
  const actions = (
    <div className="row">
      {hasSecrets && (
        <QuietButton onClick={() => (revealed.data ? hide() : revealed.mutate())}>
          {revealed.data ? 'Hide' : 'Show'} the values
        </QuietButton>
      )}
      {further}
      <Paste owner={owner} />
      <Change owner={owner} label="Add a variable" />
    </div>
  );
  return (
    <Section title={title} note={note} actions={actions}>
      {revealed.error && <Failure error={revealed.error} />}
      <Table
        label="variables"
        rows={variables}
        keyOf={({ name, key = name }) => key}
        textOf={({ name }) => name}
        empty={<Empty title="No variables yet" />}
        columns={[
          { title: 'Name', cell: ({ name }) => <code>{name}</code> },
          {
            title: 'Value',
            cell: (variable) =>
              valueOf(variable) === undefined ? (
                <span className="muted long">{printable(variable.partly ?? 'hidden')}</span>
              ) : (
                <code>{printable(valueOf(variable) ?? '')}</code>
              ),
          },
          {
            title: isCluster ? 'Shared with' : 'Origin',
            kind: 'detail',
            cell: ({ origin }) => <span className="muted">{origin}</span>,
          },
          {
            title: 'Actions',
            kind: 'actions',
            cell: (variable) => (
              <>
                {variable.allows && (
                  <Change
                    owner={owner}
                    label={variable.allows === 'override' ? 'Override' : 'Change'}
                    name={variable.name}
                    value={valueOf(variable)}
                  />
                )}
                {variable.actions}
                {variable.allows === 'removal' && (
                  <Action
                    label="Remove"
                    look="danger"
                    title={`Remove ${variable.name}`}
                    {...changeOf(owner, { [variable.name]: null })}
                    command={commandsOf(owner).unset(variable.name)}
                  />
                )}
              </>
            ),
          },
        ]}
      />
    </Section>
  );
}

/** Returns the part of an `Action` that sets variables, or with null removes them. */
function changeOf({ stack, service }: Owner, variables: Record<string, string | null>) {
  if (service !== undefined) return { operation: 'changeService', input: { service, variables }, stack } as const;
  if (stack !== undefined)
    return { operation: 'setStackVariables', input: { stack, setVariables: variables }, stack } as const;

  const notes = ['this page then offers a deployment for each stack that inherits it'];
  const names = Object.keys(variables).join(', ');
  return {
    operation: 'setDefaults',
    input: { values: variables as Record<string, string> },
    changes: names === '' ? [] : [{ subject: `default ${names}`, action: 'update', notes } as const],
  } as const;
}

/** Returns the command lines that change the variables. */
function commandsOf({ stack, service }: Owner) {
  if (service !== undefined)
    return {
      set: (name: string) => commandLine('setServiceVariable', { service, name }),
      unset: (name: string) => commandLine('unsetServiceVariables', { service, names: [name] }),
      import: commandLine('importServiceVariables', { service, file: '.env' }),
    };
  if (stack !== undefined)
    return {
      set: (name: string) => commandLine('setStackVariable', { stack, name }),
      unset: (name: string) => commandLine('unsetStackVariables', { stack, names: [name] }),
      import: commandLine('importStackVariables', { stack, file: '.env' }),
    };
  return {
    set: (name: string) => commandLine('setDefault', { name }),
    unset: (name: string) => commandLine('deleteDefaults', { names: [name] }),
    import: commandLine('importDefaults', { file: '.env' }),
  };
}

/** Shows the action that sets all variables of a pasted `.env` file. */
function Paste({ owner }: { owner: Owner }) {
  const { field, reset, variables } = usePastedVariables();
  return (
    <Action
      label="Import .env"
      title={`Import variables into ${nameOf(owner)}`}
      isIncomplete={Object.keys(variables).length === 0}
      onClose={reset}
      {...changeOf(owner, variables)}
      command={commandsOf(owner).import}
    >
      {field}
    </Action>
  );
}

/** Shows the action that sets an environment variable: a new one, or the one with `name`. */
function Change({
  owner,
  label,
  name,
  value,
}: {
  owner: Owner;
  label: string;
  name?: string;
  value?: string | undefined;
}) {
  const { values, bind, reset } = useFields({ name: name ?? '', value: value ?? '' });
  const [isEmptyMeant, setEmptyMeant] = useState(false);
  const isEmpty = values.value === '';
  return (
    <Action
      label={label}
      title={name === undefined ? `Add a variable to ${nameOf(owner)}` : `Change ${name}`}
      isIncomplete={values.name.trim() === '' || (isEmpty && !isEmptyMeant) || values.value === value}
      onOpen={reset}
      onClose={() => {
        reset();
        setEmptyMeant(false);
      }}
      {...changeOf(owner, { [values.name.trim()]: values.value })}
      command={commandsOf(owner).set(values.name.trim())}
    >
      {name === undefined && <TextField label="Name" required {...bind('name')} />}
      <TextArea
        label="Value"
        rows={2}
        hint={/^\s|\s$/.test(values.value) && 'It begins or ends with a space or a line break, which the app gets too'}
        placeholder={name !== undefined && value === undefined ? 'The new value. The current one is hidden' : undefined}
        {...bind('value')}
      />
      {isEmpty && value !== '' && (
        <CheckField label="Set it to an empty text" checked={isEmptyMeant} onChange={setEmptyMeant} />
      )}
    </Action>
  );
}
