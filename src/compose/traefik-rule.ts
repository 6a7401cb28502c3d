// Parses the rule of a Traefik router into host names and path prefixes.
// Guarantees: a rule with any other condition has no result, because a route without that condition would publish more.

/** What a request must match. */
export interface Match {
  host?: string;
  path?: string;
}

/** As many routes as a service can have. */
const maxMatches = 64;
const maxTokens = 512;

/**
 * Returns the alternatives of a rule such as ``Host(`a`) && PathPrefix(`/b`)``; undefined unless each has a host name.
 */
export function parseRule(rule: string): Match[] | undefined {
  const tokens: string[] = rule.match(/`[^`]*`|"[^"]*"|&&|\|\||\w+|\S/g) ?? [];
  const found = tokens.length > maxTokens ? undefined : alternatives(tokens);
  // Parsing consumes the tokens, so any that remain are unsupported.
  return tokens.length === 0 && found?.every(({ host }) => host !== undefined) ? found : undefined;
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

/** Consumes `A || B || …` from the tokens, and returns the matches of all; undefined if one is unsupported. */
function alternatives(tokens: string[]): Match[] | undefined {
  const found: Match[] = [];
  do {
    const next = conjunction(tokens);
    if (!next) return undefined;
    found.push(...next);
  } while (take(tokens, '||'));
  return found;
}

/**
 * Consumes `A && B && …` from the tokens, and returns each combination of their matches. Returns undefined if an
 * operand is unsupported, two set the same field, or there are too many combinations.
 */
function conjunction(tokens: string[]): Match[] | undefined {
  let found: Match[] = [{}];
  do {
    const next = operand(tokens);
    if (!next || found.length * next.length > maxMatches) return undefined;
    if (found.some((match) => next.some((other) => Object.keys(other).some((field) => field in match))))
      return undefined;
    found = found.flatMap((match) => next.map((other) => ({ ...match, ...other })));
  } while (take(tokens, '&&'));
  return found;
}

/**
 * Parses `Host(…)`, `PathPrefix(…)` or a group in parentheses from the tokens of a Traefik rule; undefined for anything
 * else.
 */
function operand(tokens: string[]): Match[] | undefined {
  if (take(tokens, '(')) {
    const inner = alternatives(tokens);
    return take(tokens, ')') ? inner : undefined;
  }
  const name = tokens.shift()?.toLowerCase();
  if ((name !== 'host' && name !== 'pathprefix') || !take(tokens, '(')) return undefined;
  const found: Match[] = [];
  do {
    const value = /^[`"](.+)[`"]$/.exec(tokens.shift() ?? '')?.[1];
    if (value === undefined) return undefined;
    found.push(name === 'host' ? { host: value.toLowerCase() } : { path: value });
  } while (take(tokens, ','));
  return take(tokens, ')') ? found : undefined;
}
