// Finds the passwords that a template has in plain text, and replaces those that nothing else depends on.
// Guarantees: each password that it finds is either generated or named.
import type { Template, TemplateTexts } from './template.ts';

const passwordName = /^\w{0,100}(PASSWORD|PASS|SECRET|SECRET_KEY)$/i;
/** Another party has these too: a provider, or a client whose image has the password as its default. */
const sharedName = /sql|postgres|maria|mongo|redis|valkey|surreal|clickhouse|minio|rabbit|db|database|pg|smtp|mail|github|aws|client/i;
const environmentLine = /^( +(?:- )?["']?([A-Z\d_]{1,100})["']?(?:: +|=)["']?)([^\s"'#]{1,200})(?=["']? *$)/gm;

const isPassword = (name: string, value: string): boolean => passwordName.test(name) && !/^(true|false|yes|no|\d?)$|\$/i.test(value);

/** Returns a helper for a value of the same form: the app may require a key of 32 bytes, or each kind of character. */
function helperFor(value: string): string {
  return /^[\w+/-]{43}=$/.test(value) ? '${base64:32}' : `\${password:32}${/[A-Z]/.test(value) ? '-Aa1' : ''}`;
}

/** A template without the passwords that could be replaced. */
export interface Replaced {
  template: Template;
  compose: string;
  /** The names of the passwords that stay. */
  fixed: string[];
}

/** Puts a helper in place of each password in the variables, `.env` and `environment` that the template has only once. */
export function replacePasswords(template: Template, { compose, toml }: TemplateTexts): Replaced {
  const lines = `${compose}\n${toml}`.split('\n').filter((line) => /^\s*[^\s#]/.test(line) && /pass|secret|pwd|:\/\//i.test(line));
  const text = lines.join('\n');
  // A hash or a signed token would no longer fit its password.
  const hasDerived = /\$(argon2|2[aby]\$)|eyJhbGci/.test(compose + toml);
  const fixed = new Set<string>();
  let left = 200;
  const replace = (name: string, value: string, isTaken = false): string => {
    if (!isPassword(name, value)) return value;
    const literal = value.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&');
    const uses = (): number => text.split(new RegExp(String.raw`(?<!\w)${literal}(?![\w}]| *=)`), 3).length - 1;
    if (!hasDerived && !isTaken && !sharedName.test(name) && value.length <= 200 && left-- > 0 && uses() === 1) return helperFor(value);
    fixed.add(name);
    return value;
  };
  const variables = new Map([...template.variables].map(([name, value]) => [name, replace(name, value)]));
  const env = template.env.map((line) => ({ ...line, value: replace(line.name ?? '', line.value) }));
  const replaced = compose.replaceAll(environmentLine, (all, start: string, name: string, value: string) => {
    const helper = replace(name, value, variables.has(name));
    if (helper === value) return all;
    variables.set(name, helper);
    return start + helper.replace(/\w+:32/, () => `generated_${name}`);
  });
  return { template: { ...template, variables, env }, compose: replaced, fixed: [...fixed] };
}
