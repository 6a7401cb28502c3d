// Writes the Dockerfile of a static site. Pure.
// Guarantees: its image has no dotfile except `.well-known`, no compose file, no symlink that leaves the site, and
// none of the usual files with passwords.
import { defaultPort, dockerfileOf, type GeneratedApp, type Texts, writeInstruction } from './app.ts';

const serverImage = 'caddy:2-alpine';

/** Symlinks go last, so that one to a removed file leads nowhere. A script for a server may have a password. */
const removePrivateFiles = [
  String.raw`RUN find /srv -mindepth 1 \( -name '.*' ! -path /srv/.well-known -o -iname '*compose*.y*ml' \) -prune -exec rm -rf {} +`,
  String.raw`RUN find /srv -type f \( -iname '*.php' -o -name '*.env' \) -exec echo 'Not served:' {} \; -exec rm {} +`,
  String.raw`RUN find /srv -type f \( -name '*.pem' -o -name '*.key' -o -name 'id_*' \) -exec grep -q 'PRIVATE KEY-----' {} \; -exec echo 'Not served:' {} \; -exec rm {} +`,
  `RUN find /srv -type l -exec sh -c 'for link; do case $(realpath "$link") in /srv/*) ;; *) rm "$link" ;; esac; done' sh {} +`,
];

const serverDirectives = [
  'root * /srv',
  'encode gzip',
  // Otherwise browsers guess from the time of a file how long they may keep it.
  'header Cache-Control no-cache',
  '@page {',
  '  not file {path} {path}/',
  '  file {path}.html',
  '}',
  'rewrite @page {path}.html',
  'file_server',
  'handle_errors {',
  '  @custom file /404.html',
  '  handle @custom {',
  '    rewrite * /404.html',
  '    file_server',
  '  }',
  '}',
];

/** A single-page app has its routes in the browser. A site with a page for errors is none. */
const fallbackDirectives = [
  '@route {',
  '  not file {path} {path}/ {path}.html /404.html',
  '  not path_regexp [.]',
  '}',
  'rewrite @route /index.html',
];

/**
 * Returns the stages of a Dockerfile that serve a site. `from`: the source of its files, as `COPY` takes it. With
 * `hasRoutes`, unknown paths get index.html.
 */
export function siteStages(from: string, { hasRoutes }: { hasRoutes: boolean }): string[] {
  const directives = [...serverDirectives, ...(hasRoutes ? fallbackDirectives : [])];
  const caddyfile = [`:${defaultPort} {`, ...directives.map((line) => `  ${line}`), '}'];
  return [
    `FROM ${serverImage} AS site`,
    `COPY ${from} /srv`,
    ...removePrivateFiles,
    '',
    `FROM ${serverImage}`,
    ...writeInstruction('/etc/caddy/Caddyfile', caddyfile),
    'COPY --from=site /srv /srv',
    `EXPOSE ${defaultPort}`,
  ];
}

/** Returns the app for files that are served as they are; undefined without an index.html. */
export function staticSiteOf(texts: Texts): GeneratedApp | undefined {
  if (!('index.html' in texts) && !('public/index.html' in texts)) return undefined;

  const isTop = 'index.html' in texts;
  return {
    description: isTop ? 'a static site' : 'a static site in public',
    dockerfile: dockerfileOf(siteStages(isTop ? '.' : 'public', { hasRoutes: false })),
    ports: [defaultPort],
    isStatic: true,
  };
}
