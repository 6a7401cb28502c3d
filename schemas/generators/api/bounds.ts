// The limits of the input of operations, which their TypeScript types can't express.
// Guarantees: each string, number, list and map has a limit, also those of a new operation.
import { maxDurationMs } from '#model/core/duration.ts';

type Bounds = Readonly<Record<string, unknown>>;

const line = { minLength: 1, maxLength: 4096, pattern: '^[^\\x00-\\x1f\\x7f]*$' };
/** The limit of a request's body is lower. */
const text = { maxLength: 64 * 1024 * 1024 };
/** One part of a key in the store. */
const id = { minLength: 1, maxLength: 253, pattern: '^[!-.0-~]*$' };
const count = { type: 'integer', minimum: 0, maximum: Number.MAX_SAFE_INTEGER };
const duration = { minimum: 0, maximum: maxDurationMs };
const port = { ...count, maximum: 65_535 };

/**
 * By the name of the field; the first match counts. Entries of a list have its name, values of a map `NAME.*`, and its
 * keys `NAME.key`.
 */
const byName: Readonly<Record<'string' | 'number', readonly (readonly [RegExp, Bounds])[]>> = {
  string: [
    [/^(services?|job|stacks?|nodes|dataOn|ignoreDataOn|node_id|instance_id|replicas\.key)$/, id],
    [
      /^(text|value|base64|password|privateKey|certificate|roots|command|entrypoint|grep|match|message|next|notes|.*\.\*)$/,
      text,
    ],
    [/^region$/, { ...line, minLength: 0 }],
    [/./, line],
  ],
  number: [
    [/^sinceMs$/, count],
    [/Ms$/, duration],
    [/^(local|remote|port)$/, port],
    [/./, count],
  ],
};

export function boundsOf(type: 'string' | 'number', field: string): Bounds {
  return { type, ...byName[type].find(([name]) => name.test(field))?.[1] };
}

export const maxEntries = 10_000;
