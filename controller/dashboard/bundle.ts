// Builds the files of the dashboard from src/dashboard. build.ts replaces this module with its result, so only a
// controller that runs from its sources loads esbuild.
import { basename, extname, join } from 'node:path';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import type { Metafile } from 'esbuild';

/**
 * The content of each file, gzipped and in base64, by its name. Only the name `index.html` has no digest of the
 * content.
 */
export type DashboardFiles = Record<string, string>;

export async function dashboardFiles(): Promise<DashboardFiles> {
  return (await bundleDashboard()).files;
}

/** Bundles the dashboard with esbuild, and returns its files, compressed with gzip and encoded as base64. */
export async function bundleDashboard(): Promise<{ files: DashboardFiles; metafile: Metafile }> {
  const { build } = await import('esbuild');
  const { metafile, outputFiles } = await build({
    absWorkingDir: join(import.meta.dirname, '../..'),
    entryPoints: ['src/dashboard/main.tsx', 'src/dashboard/icon.svg'],
    entryNames: '[name]-[hash]',
    outdir: 'assets',
    loader: { '.svg': 'copy' },
    bundle: true,
    splitting: true,
    minify: true,
    format: 'esm',
    target: 'es2024',
    legalComments: 'none',
    write: false,
    metafile: true,
    logLevel: 'warning',
  });
  const contents = [
    ...outputFiles.map(({ contents, path }) => [basename(path), contents] as const),
    ['index.html', pageOf(metafile)] as const,
  ];
  const packed = contents.map(
    async ([name, content]) => [name, (await promisify(gzip)(content)).toString('base64')] as const,
  );
  return { files: Object.fromEntries(await Promise.all(packed)), metafile };
}

/** Renders the page. It names all files of the first view, so that a browser loads them together. */
function pageOf({ outputs }: Metafile): string {
  const [script, main] = Object.entries(outputs).find(([, { entryPoint }]) => entryPoint?.endsWith('main.tsx')) ?? [];
  const shared = main?.imports.filter(({ kind }) => kind === 'import-statement') ?? [];
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>PhotonCloud</title>
<link rel="icon" href="/${Object.keys(outputs).find((path) => extname(path) === '.svg')}">
<link rel="stylesheet" href="/${main?.cssBundle}">
${shared.map(({ path }) => `<link rel="modulepreload" href="/${path}">`).join('\n')}
<script type="module" src="/${script}"></script>
<body><noscript>The dashboard needs JavaScript.</noscript></body>
</html>
`;
}
