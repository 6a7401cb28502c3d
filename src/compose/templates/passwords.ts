// Finds the passwords that a template has in plain text, and replaces those of which it has all places.
// Guarantees: each password that it finds is either generated or named. An update changes none of them between the two.
import { parseTemplate, type Template, type TemplateTexts } from './template.ts';

const passwordName = /^\w{0,100}(PASSWORD|PASS|SECRET|SECRET_KEY)$/i;
/** Another party has these too: a provider, or a client whose image has the password as its default. */
const sharedName =
  /sql|postgres|maria|mongo|redis|valkey|surreal|clickhouse|minio|rabbit|db|database|pg|smtp|mail|github|aws|client/i;
const environmentLine = /^ +(?:- )?["']?([A-Z\d_]{1,100})["']?(?:: +|=)["']?([^\s"'#]{1,200})["']? *$/gm;
const assignment =
  /(?:PASS(?:WORD|WD)?|[Pp]ass(?:word|wd)?|PWD|pwd|SECRET(?:_KEY)?|secret(?:_key)?)["']? {0,9}[:=] {0,9}["']?/;
const mayHavePassword = /pass|secret|pwd|(auth|token|key)\b|identified|@|[ "']-[ap]/i;
const serverLine = /\b(POSTGRES|MYSQL|MARIADB)(_ROOT)?_PASSWORD["']? ?[:=]/;
const clientLine = /:\/\/|db|database|\bpassword/i;
/** The more clients a database has, the likelier one of them relies on a default. */
const maxPlaces = 4;

/** Returns the passwords of the variables, `.env` and `environment`. */
function passwordsOf({ env, variables }: Template, compose: string): (readonly [name: string, value: string])[] {
  const composeVariables = [...compose.matchAll(environmentLine)].map(
    ([, name = '', value = '']) => [name, value] as const,
  );
  return [...variables, ...env, ...composeVariables].filter(
    ([name, value]) => passwordName.test(name) && !/^(true|false|yes|no|\d?)$|\$/i.test(value),
  );
}

/**
 * Finds where a password occurs in a template's lines. The pattern `place` matches it in an assignment or a URL.
 * `isWhole`: the pattern matches every line that uses it. `isSafe`: no outside party is likely to know it, because it
 * has one use, or only a few by a database server and its clients.
 */
function placesOf(
  name: string,
  value: string,
  lines: readonly string[],
): { place: RegExp; isWhole: boolean; isSafe: boolean } {
  const literal = RegExp.escape(value);
  const place = new RegExp(`(?<=${assignment.source})${literal}(?=["';]| *$| +#)|(?<=:)${literal}(?=@)`, 'gm');
  const word = new RegExp(String.raw`(?<=^|[^\w{-]|-p)${literal}(?![\w}.-]| *=)`);
  const uses = lines.filter((line) => word.test(line));
  const isWhole = uses.every((line) => line.search(place) >= 0);
  const hasBothEnds =
    uses.some((line) => serverLine.test(line)) && uses.some((line) => !serverLine.test(line) && clientLine.test(line));
  return {
    place,
    isWhole,
    isSafe: uses.length <= maxPlaces && (hasBothEnds || (uses.length === 1 && !sharedName.test(name))),
  };
}

/**
 * Parses a template, and replaces each hard-coded password by a generated value if that is safe. `fixed` names those
 * that remain. An installed app's data has its passwords, so one stays generated if `known` has its value, and stays
 * hard-coded if `previous`, the text of the installed files, has it.
 */
export function replacePasswords(
  { compose, toml }: TemplateTexts,
  known: Readonly<Record<string, string>>,
  previous: string,
): { template: Template; compose: string; fixed: string[] } {
  const original = parseTemplate(toml);
  const lines = `${compose}\n${toml}`
    .split('\n')
    .filter((line) => /^\s*[^\s#]/.test(line) && mayHavePassword.test(line));
  // A hash or a signed token would no longer fit its password.
  const hasHashOrToken = /\$(argon2|2[aby]\$)|eyJhbGci/.test(compose + toml);
  const wasGenerated = (name: string): boolean => Object.hasOwn(known, `generated_${name}`);
  // The first name of a password gives its variable the name.
  const passwords = passwordsOf(original, compose).sort(
    ([a], [b]) => Number(wasGenerated(b)) - Number(wasGenerated(a)),
  );
  const generatorByName = new Map<string, string>();
  const partlyReplaced: string[] = [];
  for (const [name, value] of passwords.slice(0, 200)) {
    if (generatorByName.has(name) || (original.variables.get(name) ?? value) !== value || value.length > 200) continue;
    const { isSafe, isWhole, place } = placesOf(name, value, lines);
    // The previous files have the value of a variable without its name.
    const isInUse = original.variables.has(name) ? previous.includes(value) : previous.search(place) >= 0;
    const isComplete = isWhole && !hasHashOrToken;
    if (!(wasGenerated(name) || (isComplete && isSafe && !isInUse)) || `${compose}\n${toml}`.search(place) < 0)
      continue;
    if (!isComplete) partlyReplaced.push(name);
    // The app may require a key of 32 bytes, or each kind of character.
    const helper = /^[\w+/-]{43}=$/.test(value) ? 'base64' : /[A-Z]/.test(value) ? 'mixedPassword' : 'password';
    generatorByName.set(name, `\${${helper}:32}`);
    compose = compose.replaceAll(place, () => `\${generated_${name}}`);
    toml = toml.replaceAll(place, () => `\${${name}}`);
  }
  const replaced = parseTemplate(toml);
  const template = { ...replaced, variables: new Map([...replaced.variables, ...generatorByName]) };
  return {
    template,
    compose,
    fixed: [...new Set([...passwordsOf(template, compose).map(([name]) => name), ...partlyReplaced])],
  };
}
