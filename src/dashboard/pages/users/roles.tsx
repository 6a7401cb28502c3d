// Edits the roles of a user.
import { useId } from 'react';
import type { Roles } from '#dashboard/api/current-user.ts';
import { useRecords } from '#dashboard/api/queries.ts';
import { SelectField, TextField } from '#dashboard/ui/fields.tsx';
import { QuietButton } from '#dashboard/ui/text.tsx';
import { type Role, roleNames } from './credentials.tsx';

const hints: Record<Role, string> = {
  viewer: 'Sees services, logs and usage',
  deployer: 'Also deploys, and reads secrets',
  operator: 'Also nodes, host access and terminals',
  admin: 'Also users, if for the whole cluster',
};

/** Returns the roles as arguments of a command. */
export function roleArguments(roles: Roles): string[] {
  return roles.map(({ role, stack }) => (stack ? `${role}:${stack}` : role));
}

export function RoleFields({ roles, onChange }: { roles: Roles; onChange: (roles: Roles) => void }) {
  const { data: stacks } = useRecords('stack');
  const listId = useId();
  const set = (at: number, role: Role, stack = ''): void =>
    onChange(roles.with(at, { role, ...(stack !== '' && { stack }) }));
  return (
    <>
      {roles.map(({ role, stack = '' }, at) => {
        const number = at === 0 ? '' : ` ${at + 1}`;
        return (
          <div key={at} className="fields">
            <SelectField
              label={`Role${number}`}
              hint={hints[role]}
              options={roleNames}
              value={role}
              onChange={({ target }) => set(at, target.value as Role, stack)}
            />
            <TextField
              label={`Stack${number}`}
              placeholder="The whole cluster"
              list={listId}
              value={stack}
              onChange={({ target }) => set(at, role, target.value.trim())}
            />
            {roles.length > 1 && (
              <QuietButton onClick={() => onChange(roles.toSpliced(at, 1))}>Remove role{number}</QuietButton>
            )}
          </div>
        );
      })}
      <datalist id={listId}>
        {stacks?.map(({ stack }) => (
          <option key={stack} value={stack} />
        ))}
      </datalist>
      <div className="row">
        <button type="button" onClick={() => onChange([...roles, { role: 'viewer' }])}>
          Add a role
        </button>
      </div>
    </>
  );
}
