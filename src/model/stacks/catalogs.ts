// What users see of a catalog.
import type { Catalog } from '#model/core/generated.ts';

/** The host name with which a template is shown before it is installed. */
export const exampleHost = 'app.example.org';

/** What a user without a domain can give as the host name of an app. */
export const withoutDns = 'without DNS, NAME.local on a local network, or the IP address of an ingress node';

/** Turns a text into a DNS label of at most 40 characters, as for a catalog or a stack. */
export function labelOf(text: string): string {
  return (text.toLowerCase().match(/[a-z0-9]+/g) ?? []).join('-').slice(0, 40).replace(/-$/, '');
}

/** Returns the licence and the copyright notice. `withSource`: after the URL and the commit. */
export function describeTerms(
  { commit, copyright, license = 'no licence found', url }: Catalog,
  withSource = false,
): string {
  const terms = copyright === undefined ? license : `${license}, ${copyright}`;
  return withSource ? `${url} at ${commit.slice(0, 12)} (${terms})` : terms;
}
