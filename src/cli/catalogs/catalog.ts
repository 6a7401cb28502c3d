// catalog add|list|update|remove: manages the git repositories from which apps are installed.
import type { Command } from '@commander-js/extra-typings';
import { idArgument } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { printTable, printText, progressContext } from '#cli/output/result.ts';
import { count } from '#model/core/count.ts';
import type { Catalog } from '#model/core/generated.ts';
import { describeTerms } from '#model/stacks/catalogs.ts';
import { visible } from '#platform/terminal.ts';

export function addCatalogCommands(program: Command): void {
  const group = program.command('catalog').description('choose the git repositories with templates of apps');
  group
    .command('add <url>')
    .description("add a public repository with templates in Dokploy's format")
    .option('--name <name>', 'its name in the cluster (default: from the URL)')
    .option('--ref <branch>', 'branch, tag or commit (default: the default branch)')
    .run(async (context, url, { name, ref }) => {
      progressContext(context).terminal.out('waiting for a builder to fetch the repository\n');
      printText(context, await context.ops.addCatalog({ url, name, ref }), (added) => describe(added, 'added'));
    });
  group
    .command('list')
    .description('list the catalogues, with their owners and licences')
    .run(async (context) =>
      printTable(context, await context.ops.listCatalogs(), ['NAME', 'APPS', 'COMMIT', 'URL', 'LICENCE'], (one) => [
        one.name,
        `${one.templates}`,
        one.commit.slice(0, 12),
        one.url,
        describeTerms(one),
      ]),
    );
  group
    .command('update')
    .description('read the newest commit of a catalogue, or of all; no app changes')
    .addArgument(idArgument('catalog', '[name]'))
    .run((context, name) => update(context, name));
  group
    .command('remove')
    .description('remove a catalogue; its apps keep running')
    .addArgument(idArgument('catalog', '<name>'))
    .run(async (context, name) => printText(context, await context.ops.removeCatalog({ name }), (one) => `catalog/${one.name} removed\n`));
}

function describe(catalog: Catalog, done: string): string {
  return `catalog/${catalog.name} ${done}: ${count(catalog.templates, 'app')} from ${visible(describeTerms(catalog, true))}\n`;
}

async function update(context: Context, given: string | undefined): Promise<void> {
  const results: { changed: boolean; catalog: Catalog }[] = [];
  for (const { name } of given === undefined ? await context.ops.listCatalogs() : [{ name: given }]) {
    progressContext(context).terminal.out(`waiting for a builder to fetch ${visible(name)}\n`);
    results.push(await context.ops.updateCatalog({ name }));
  }
  const lines = results.map(({ catalog, changed }) => describe(catalog, changed ? 'updated' : 'is up to date'));
  printText(context, results, () => lines.join('') || 'the cluster has no catalogue\n');
}
