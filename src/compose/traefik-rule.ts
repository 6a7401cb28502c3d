// Parses the rule of a Traefik router into host names and path prefixes.
// Guarantees: the matches of a rule cover each request that it matches. They cover no others only if it `isExact`.

/** What a request must match. */
export interface Match {
  host?: string;
  path?: string;
}

/** A parsed rule. */
export interface Rule {
  /** A request must match one of them. One without `host` may be for any host. */
  matches: Match[];
  /** The rule has no condition but these, and each of them has a host name. */
  isExact: boolean;
}

/** As many routes as a service can have. */
const maxMatches = 64;
const maxTokens = 512;
const anyRequest: Rule = { matches: [{}], isExact: false };

/** Parses a rule such as ``Host(`a`) && PathPrefix(`/b`)``. An invalid one may match any request. */
export function parseRule(text: string): Rule {
  const tokens: string[] = text.match(/`[^`]*`|"[^"]*"|&&|\|\||\w+|\S/g) ?? [];
  const rule = tokens.length > maxTokens ? undefined : alternatives(tokens);
  // Parsing consumes the tokens, so any that remain are invalid.
  if (!rule || tokens.length > 0 || rule.matches.length > maxMatches) return anyRequest;
  return { ...rule, isExact: rule.isExact && rule.matches.every(({ host }) => host !== undefined) };
}

/** Rewrites a rule of Traefik 1, such as `Host:a,b;PathPrefix:/c`, for `parseRule`. */
export function modernRule(rule: string): string {
  const matchers = rule.split(';').map((matcher) => {
    const [name = '', values = ''] = matcher.split(/:(.*)/s);
    return `${name}(${values
      .split(',')
      .map((value) => `"${value.trim()}"`)
      .join()})`;
  });
  return matchers.join('&&');
}

/** Removes the first token if it is `token`, and returns whether it did. */
function take(tokens: string[], token: string): boolean {
  return tokens[0] === token && tokens.shift() !== undefined;
}

/** Consumes `A || B || …` from the tokens, and returns the matches of all; undefined if one is invalid. */
function alternatives(tokens: string[]): Rule | undefined {
  const rule: Rule = { matches: [], isExact: true };
  do {
    const next = conjunction(tokens);
    if (!next) return undefined;
    rule.matches.push(...next.matches);
    rule.isExact &&= next.isExact;
  } while (take(tokens, '||'));
  return rule;
}

/**
 * Consumes `A && B && …` from the tokens, and returns each combination of their matches. Returns undefined if an
 * operand is invalid, or there are too many combinations.
 */
function conjunction(tokens: string[]): Rule | undefined {
  let matches: Match[] = [{}];
  let isExact = true;
  do {
    const next = operand(tokens);
    if (!next || matches.length * next.matches.length > maxMatches) return undefined;
    const fields = new Set(matches.flatMap(Object.keys));
    // Of two conditions on the same field, only the last one stays.
    isExact &&= next.isExact && !next.matches.flatMap(Object.keys).some((field) => fields.has(field));
    matches = matches.flatMap((match) => next.matches.map((other) => ({ ...match, ...other })));
  } while (take(tokens, '&&'));
  return { matches, isExact };
}

/** Consumes a matcher, a negation or a group in parentheses from the tokens; undefined if it is invalid. */
function operand(tokens: string[]): Rule | undefined {
  if (take(tokens, '!')) return operand(tokens) && anyRequest;
  if (take(tokens, '(')) {
    const inner = alternatives(tokens);
    return take(tokens, ')') ? inner : undefined;
  }

  const name = tokens.shift()?.toLowerCase();
  const values = argumentsOf(tokens);
  if (!values) return undefined;
  if (name === 'pathprefix') return { matches: values.map((path) => ({ path })), isExact: true };
  // Traefik ignores a final dot, and has wildcards of its own.
  if (name !== 'host' || values.some((host) => host.endsWith('.') || host.includes('*'))) return anyRequest;
  return { matches: values.map((host) => ({ host: host.toLowerCase() })), isExact: true };
}

/** Consumes `("a", "b")` from the tokens, and returns the texts; undefined if one is empty or invalid. */
function argumentsOf(tokens: string[]): string[] | undefined {
  if (!take(tokens, '(')) return undefined;
  const values: string[] = [];
  do {
    const value = /^[`"](.+)[`"]$/.exec(tokens.shift() ?? '')?.[1];
    if (value === undefined) return undefined;
    values.push(value);
  } while (take(tokens, ','));
  return take(tokens, ')') ? values : undefined;
}
