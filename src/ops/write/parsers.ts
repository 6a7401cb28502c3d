// The steps that turn a user's text into records. A small text can need any amount of time and memory, so a
// controller runs them in a worker.
// Guarantees: the arguments and the result of a parser are data that `structuredClone` copies.
import type { OpContext } from '#ops/core/context.ts';

/** Loaded on demand: the schema of compose files is large. */
export const parsers = {
  documents: async () => (await import('./manifest.ts')).parseDocuments,
  manifests: async () => (await import('./manifest.ts')).parseManifests,
  compose: async () => (await import('#compose/bundle.ts')).convertPacked,
  comparison: async () => (await import('#compose/compare.ts')).compareBundles,
  export: async () => (await import('#compose/export.ts')).exportBundle,
  repository: async () => (await import('#compose/repository.ts')).packRepository,
  variables: async () => (await import('#compose/file/env-file.ts')).importEnvFile,
  app: async () => (await import('#compose/generate/pack.ts')).packApp,
  composeFile: async () => (await import('#compose/generate/development.ts')).deployedComposeFile,
  template: async () => (await import('#compose/templates/render.ts')).renderTemplate,
};

export type ParserName = keyof typeof parsers;
type Parser<N extends ParserName> = Awaited<ReturnType<(typeof parsers)[N]>>;

/** Runs a parser. In a program that serves others too, throws `too_large` if it needs too much time or memory. */
export async function parse<N extends ParserName>(
  context: Pick<OpContext, 'parse'>,
  name: N,
  ...input: Parameters<Parser<N>>
): Promise<ReturnType<Parser<N>>> {
  if (context.parse) return (await context.parse(name, input)) as ReturnType<Parser<N>>;
  const parser = (await parsers[name]()) as (...input: unknown[]) => unknown;
  return parser(...input) as ReturnType<Parser<N>>;
}
