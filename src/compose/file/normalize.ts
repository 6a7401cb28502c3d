// Brings the short forms of a service into the long ones, so that values of several files can be merged by name.
import { normalizePath } from '#model/core/path.ts';
import { fieldsOf, isList, itemsOf, type Part, textOf, withFields } from './part.ts';

type Form = (part: Part) => Part;

/** Returns a conversion of `[A=b, C]` to `{A: b, C: null}`. */
const pairs =
  (separator: RegExp): Form =>
  (part) =>
    isList(part)
      ? withFields(
          part,
          part.value.map((item) => {
            const text = textOf(item);
            const at = text.search(separator);
            return at < 0
              ? [text, { ...item, value: null }]
              : [text.slice(0, at), { ...item, value: text.slice(at + 1) }];
          }),
        )
      : part;

/** Returns a conversion of `[a, b]` to `{a: {…}, b: {…}}`. */
const named =
  (value: (item: Part) => Part['value']): Form =>
  (part) =>
    isList(part)
      ? withFields(
          part,
          part.value.map((item) => [textOf(item), { ...item, value: value(item) }]),
        )
      : part;

const listed: Form = (part) => (part.value instanceof Map ? part : { ...part, value: itemsOf(part) });

/** Keeps only the last of several mounts with the same target. */
const lastByTarget: Form = (part) => {
  const targetOf = (item: Part): string => textOf(fieldsOf(item).get('target')) || parseMount(textOf(item)).target;
  return isList(part)
    ? { ...part, value: [...new Map(part.value.map((item) => [normalizePath(targetOf(item)), item])).values()] }
    : part;
};

const buildForms: ReadonlyMap<string, Form> = new Map([
  ...['additional_contexts', 'args', 'labels', 'ssh'].map((key) => [key, pairs(/=/)] as const),
  ['extra_hosts', pairs(/[=:]/)],
]);

const build: Form = (part) =>
  withFields(
    part,
    part.value instanceof Map
      ? [...fieldsOf(part)].map(([key, part]) => [key, buildForms.get(key)?.(part) ?? part])
      : [['context', part]],
  );

const hooks: Form = (part) => {
  const withPairs = (hook: Part): Part => {
    const environment = fieldsOf(hook).get('environment');
    return environment ? withFields(hook, [...fieldsOf(hook), ['environment', pairs(/=/)(environment)]]) : hook;
  };
  return isList(part) ? { ...part, value: part.value.map(withPairs) } : part;
};

const forms: ReadonlyMap<string, Form> = new Map(
  Object.entries({
    annotations: pairs(/=/),
    build,
    depends_on: named((item) => new Map([['condition', { ...item, value: 'service_started' }]])),
    dns: listed,
    dns_opt: listed,
    dns_search: listed,
    env_file: listed,
    environment: pairs(/=/),
    extra_hosts: pairs(/[=:]/),
    label_file: listed,
    labels: pairs(/=/),
    networks: named(() => null),
    post_start: hooks,
    pre_start: hooks,
    sysctls: pairs(/=/),
    tmpfs: listed,
    volumes: lastByTarget,
  }),
);

/** Brings each key of a service into one form, and drops keys without a value. */
export function normalizeService(service: Part): Part {
  if (!(service.value instanceof Map)) return service;
  return withFields(
    service,
    [...fieldsOf(service)].flatMap(([name, part]) =>
      part.value === null && part.tag === undefined
        ? []
        : [[name, { ...part, value: (forms.get(name)?.(part) ?? part).value }] as const],
    ),
  );
}

/** Parses the short form of a mount: `[SOURCE:]TARGET[:MODE,…]`. */
export function parseMount(text: string): { source?: string; target: string; modes: string[] } {
  const [first = '', target, modes = ''] = text.split(':');
  return target === undefined
    ? { target: first, modes: [] }
    : { source: first, target, modes: modes.split(',').filter(Boolean) };
}
