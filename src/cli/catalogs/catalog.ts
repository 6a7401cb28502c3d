// app catalog add|list|update|delete: manages the git repositories from which apps are installed.
import type { Command } from '@commander-js/extra-typings';
import { idArgument } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { printTable, printText, progressContext } from '#cli/output/result.ts';
import { count } from '#model/core/count.ts';
import { asPhotonError, exitCodes } from '#model/core/errors.ts';
import type { Catalog } from '#model/core/generated.ts';
import { describeTerms } from '#model/stacks/catalogs.ts';
import { shortCommit } from '#model/stacks/origin.ts';
import { visible } from '#platform/terminal.ts';

export function addCatalogCommands(app: Command): void {
  const group = app.command('catalog');
  group
    .command('add <url>')
    .option('--name <name>', 'its name in the cluster (default: from the URL)')
    .option('--ref <branch>', 'branch, tag or commit (default: the default branch)')
    .run(async (context, url, { name, ref }) => {
      progressContext(context).terminal.out('waiting for a builder to fetch the repository\n');
      printText(context, await context.ops.addCatalog({ url, name, ref }), (added) => describe(added, 'added'));
    });
  group.command('list').run(async (context) => {
    const rowOf = (catalog: Catalog): string[] => [
      catalog.name,
      `${catalog.templates}`,
      shortCommit(catalog.commit),
      catalog.url,
      describeTerms(catalog),
    ];
    printTable(context, await context.ops.listCatalogs(), ['NAME', 'APPS', 'COMMIT', 'URL', 'LICENCE'], rowOf);
  });
  group
    .command('update')
    .addArgument(idArgument('catalog', '[name]'))
    .run((context, name) => update(context, name));
  group
    .command('delete')
    .addArgument(idArgument('catalog', '<name>'))
    .run(async (context, name) =>
      printText(context, await context.ops.removeCatalog({ name }), (removed) => `catalog/${removed.name} removed\n`),
    );
}

function describe(catalog: Catalog, done: string): string {
  return `catalog/${catalog.name} ${done}: ${count(catalog.templates, 'app')} from ${visible(describeTerms(catalog, true))}\n`;
}

/** Updates each catalog, even after one has failed. Returns the exit code. */
async function update(context: Context, catalogName: string | undefined): Promise<number> {
  const { ops, signal, terminal } = progressContext(context);
  const all = catalogName === undefined ? await ops.listCatalogs() : [{ name: catalogName }];
  const results: { changed: boolean; catalog: Catalog }[] = [];
  for (const { name } of all)
    try {
      terminal.out(`waiting for a builder to fetch ${visible(name)}\n`);
      const result = await ops.updateCatalog({ name });
      terminal.out(describe(result.catalog, result.changed ? 'updated' : 'is up to date'));
      results.push(result);
    } catch (thrown) {
      if (catalogName !== undefined || signal.aborted) throw thrown;
      terminal.err(`could not update catalog/${name}: ${visible(asPhotonError(thrown).explain())}\n`);
    }
  printText(context, results, () => (all.length === 0 ? 'the cluster has no catalog\n' : ''));
  return results.length === all.length ? exitCodes.done : exitCodes.failed;
}
