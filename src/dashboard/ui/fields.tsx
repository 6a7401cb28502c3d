// The parts of forms. A field's label is its whole accessible name, and its hint is its description.
import { type ComponentProps, type ReactNode, useId, useState } from 'react';
import { Command } from './text.tsx';

interface Labelled {
  label: string;
  /** Below the control. */
  hint?: ReactNode;
}

/** Returns the texts of a form. `bind` returns the `value` and `onChange` of one field. */
export function useFields<Values extends Record<string, string>>(blank: Values) {
  const [values, setValues] = useState(blank);
  const set = (changed: Partial<Values>): void => setValues((last) => ({ ...last, ...changed }));
  const bind = (name: keyof Values & string) => ({
    value: values[name],
    onChange: ({ target }: { target: { value: string } }) => set({ [name]: target.value } as Partial<Values>),
  });
  return { values, bind, set, reset: () => setValues(blank) };
}

/** Puts a label and a hint around a form control, which gets the ids that link it to them. */
function Frame({
  label,
  hint,
  children,
}: Labelled & { children: (ids: { id: string; 'aria-describedby'?: string }) => ReactNode }) {
  const id = useId();
  return (
    <div className="field">
      <label htmlFor={id}>{label}</label>
      {children(hint ? { id, 'aria-describedby': `${id}hint` } : { id })}
      {hint && (
        <small id={`${id}hint`} className="muted">
          {hint}
        </small>
      )}
    </div>
  );
}

/** Spread it into the field for the name of a record. */
export const nameRule = {
  pattern: '[a-z0-9]([a-z0-9\\-]*[a-z0-9])?',
  title: 'Lower-case letters, digits and dashes',
} as const;

/** A spell checker may send the text to its vendor. */
const verbatim = { autoComplete: 'off', autoCapitalize: 'off', spellCheck: false } as const;

export function TextField({ label, hint, ...input }: Labelled & ComponentProps<'input'>) {
  return <Frame {...{ label, hint }}>{(ids) => <input {...verbatim} {...input} {...ids} />}</Frame>;
}

export function TextArea({ label, hint, ...input }: Labelled & ComponentProps<'textarea'>) {
  return <Frame {...{ label, hint }}>{(ids) => <textarea rows={4} {...verbatim} {...input} {...ids} />}</Frame>;
}

/** Hides its text. By default, the browser does not fill in the user's own password. */
export function SecretField(props: Labelled & ComponentProps<'input'>) {
  return <TextField type="password" autoComplete="new-password" {...props} />;
}

type Option = string | { value: string; label: string };

export function SelectField({
  label,
  hint,
  options,
  ...select
}: Labelled & { options: readonly Option[] } & ComponentProps<'select'>) {
  const items = options.map((option) => (typeof option === 'string' ? { value: option, label: option } : option));
  return (
    <Frame {...{ label, hint }}>
      {(ids) => (
        <select {...select} {...ids}>
          {items.map((item) => (
            <option key={item.value} value={item.value}>
              {item.label}
            </option>
          ))}
        </select>
      )}
    </Frame>
  );
}

export function CheckField({
  label,
  checked,
  onChange,
}: {
  label: string;
  checked: boolean;
  onChange: (checked: boolean) => void;
}) {
  return (
    <label className="check">
      <input type="checkbox" checked={checked} onChange={({ target }) => onChange(target.checked)} />
      {label}
    </label>
  );
}

/** Shows a value with its name and a button that copies it. */
export function CopyField({ label, hint, text }: Labelled & { text: string }) {
  return (
    <div className="field" role="group" aria-label={label}>
      <span>{label}</span>
      <Command text={text} />
      {hint && <small className="muted">{hint}</small>}
    </div>
  );
}
