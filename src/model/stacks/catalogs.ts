// What users see of a catalog.
import type { Catalog } from '#model/core/generated.ts';
import { shortCommit } from './origin.ts';

/** The catalog that a cluster without any is offered. Nothing fetches it before an operator adds it. */
export const publicCatalog = 'https://github.com/Dokploy/templates';

/** In one request. Together they fit into one response of a builder. */
export const maxLogos = 24;

/** The host name with which a template is shown before it is installed. */
export const exampleHost = 'app.example.org';

/** What a user without a domain can give as the host name of an app. */
export const withoutDns = 'without DNS, NAME.local on a local network, or the IP address of an ingress node';

/** Turns a text into a DNS label of at most 40 characters, as for a catalog or a stack. */
export function labelOf(text: string): string {
  return (text.toLowerCase().match(/[a-z0-9]+/g) ?? []).join('-').slice(0, 40).replace(/-$/, '');
}

interface Searched {
  name: string;
  title: string;
  description: string;
  /** In lower case. */
  tags: readonly string[];
}

/** Returns the apps whose name, description or tags have all words; those with a word in their name first. */
export function findApps<App extends Searched>(apps: readonly App[], words: readonly string[]): App[] {
  const terms = words.map((word) => word.toLowerCase());
  const countMatches = (...texts: string[]): number =>
    terms.filter((term) => texts.some((text) => text.toLowerCase().includes(term))).length;
  return apps
    .filter(({ description, name, tags, title }) => countMatches(name, title, description, ...tags) === terms.length)
    .sort((a, b) => countMatches(b.name, b.title) - countMatches(a.name, a.title) || a.title.localeCompare(b.title));
}

/** These say how an app is made or run, and not what it is for. */
const technicalTags = new Set(['self-hosted', 'open-source', 'docker', 'postgres', 'postgresql', 'mysql', 'redis']);
const maxCategories = 16;

/** Returns the tags that the most apps have, in alphabetical order. A template has no other category. */
export function categoriesOf(apps: readonly Pick<Searched, 'tags'>[]): string[] {
  const tags = apps.flatMap((app) => app.tags).filter((tag) => !technicalTags.has(tag));
  return [...Map.groupBy(tags, (tag) => tag)]
    .sort(([, a], [, b]) => b.length - a.length)
    .slice(0, maxCategories)
    .map(([tag]) => tag)
    .sort();
}

/** Returns the licence and the copyright notice. `withSource`: after the URL and the commit. */
export function describeTerms(
  { commit, copyright, license = 'no licence found', url }: Catalog,
  withSource = false,
): string {
  const terms = copyright === undefined ? license : `${license}, ${copyright}`;
  return withSource ? `${url} at ${shortCommit(commit)} (${terms})` : terms;
}
