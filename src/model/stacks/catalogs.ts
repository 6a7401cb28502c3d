// What users see of a catalogue.
import type { Catalog } from '#model/core/generated.ts';

/** The host name with which a template is shown before it is installed. */
export const exampleHost = 'app.example.org';

/** Returns the licence and the copyright notice. `withSource`: after the URL and the commit. */
export function describeTerms({ commit, copyright, license = 'no licence found', url }: Catalog, withSource = false): string {
  const terms = copyright === undefined ? license : `${license}, ${copyright}`;
  return withSource ? `${url} at ${commit.slice(0, 12)} (${terms})` : terms;
}
