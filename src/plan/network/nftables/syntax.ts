// The pieces of a script for `nft -f`. Pure.
import type { Port } from '#plan/core/node/firewall-rules.ts';

export const quoted = (name: string): string => `"${name}"`;

/** Renders the elements of a set, each once and in order. */
export const list = (elements: readonly string[]): string => `{ ${[...new Set(elements)].sort().join(', ')} }`;

/** Renders a named set on one line. `flags` is inserted as it is, such as ` flags interval;`. */
export function set(name: string, type: string, elements: readonly string[], flags = ''): string {
  return `  set ${name} { type ${type};${flags}${elements.length === 0 ? '' : ` elements = ${list(elements)};`} }`;
}

/** Renders a chain. Without `hook`, packets reach it only from other chains. */
export function chain(name: string, hook: string | undefined, rules: readonly string[]): string {
  const lines = hook === undefined ? rules : [`type ${hook}; policy accept;`, ...rules];
  return [`  chain ${name} {`, ...lines.map((line) => `    ${line}`), '  }'].join('\n');
}

/** Renders a script that replaces a whole table in one transaction. */
export function replacement(table: string, body: readonly string[]): string {
  return `add table inet ${table}\ndelete table inet ${table}\ntable inet ${table} {\n${body.join('\n')}\n}\n`;
}

/**
 * Renders a rule twice, for IPv4 and for IPv6. The callback gets the keyword `ip` or `ip6`, and the suffix of the names
 * of that family's sets: empty, or `6`.
 */
export const bothFamilies = (rule: (ip: string, setSuffix: string) => string): string[] => [
  rule('ip', ''),
  rule('ip6', '6'),
];

/** Renders the condition for TCP packets to a port. */
export const toPort = ({ address, port }: Port): string =>
  `${address.includes(':') ? 'ip6' : 'ip'} daddr ${address} tcp dport ${port}`;
