// The fields that the forms for a repository, an image and a directory share.
import type { ComponentProps } from 'react';
import { useOperation } from '#dashboard/api/queries.ts';
import { SecretField, TextField } from '#dashboard/ui/fields.tsx';

export type Variables = readonly (readonly [name: string, value: string])[];

/** Suggests the name of a stack: the last part of a path. */
export function stackNameOf(path: string): string {
  const last = path.split(/[/:]/).findLast(Boolean) ?? '';
  const words = last.toLowerCase().match(/[a-z0-9]+/g) ?? [];
  return words.join('-').slice(0, 40).replace(/-$/, '');
}

/** Shows the field for the host name, and says which one a new web app gets without it. */
export function HostField({
  isImage,
  onChoose,
  stack,
  ...input
}: { isImage?: boolean; onChoose?: (host: string) => void; stack: string } & ComponentProps<'input'>) {
  const baseDomain = useOperation('showBaseDomain', {}, { watch: ['cluster'] }).data?.domain;
  const host = `${stack || 'shop'}.${baseDomain ?? 'example.org'}`;
  const app = isImage ? 'only an image that exposes port 80' : 'a new web app without a compose file';
  const hint = baseDomain
    ? `If it is empty, ${app} gets ${host}`
    : 'A web app needs one for its URL. Without a domain, use a name that ends in .local';
  const offersHost = isImage && baseDomain && stack !== '' && input.value !== host;
  return (
    <>
      <TextField label="Host name" placeholder={host} hint={hint} {...input} />
      {offersHost && (
        <div className="row">
          <button type="button" className="long" onClick={() => onChoose?.(host)}>
            Use {host}
          </button>
        </div>
      )}
    </>
  );
}

export function VariableFields({
  variables,
  onChange,
}: {
  variables: Variables;
  onChange: (variables: Variables) => void;
}) {
  return (
    <>
      {variables.map(([name, value], at) => (
        <div key={at} className="fields">
          <TextField
            label={`Variable ${at + 1}`}
            value={name}
            onChange={({ target }) => onChange(variables.with(at, [target.value.trim(), value]))}
          />
          <SecretField
            label={`Value ${at + 1}`}
            value={value}
            onChange={({ target }) => onChange(variables.with(at, [name, target.value]))}
          />
        </div>
      ))}
      <div className="row">
        <button type="button" onClick={() => onChange([...variables, ['', '']])}>
          Add a variable
        </button>
        <small className="muted">In place of .env. The values are encrypted.</small>
      </div>
    </>
  );
}
