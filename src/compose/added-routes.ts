// Adds routes that the compose files do not have, such as those of `--host`, as one more compose file.
// Guarantees: the other files stay as they are, and their route for the same host and path has precedence.
import { PhotonError } from '#model/core/errors.ts';
import { normalizePath } from '#model/core/path.ts';
import { routesFile } from '#model/stacks/added-files.ts';
import type { ComposeBundle } from './bundle.ts';
import { routesKey } from './routes.ts';

/** An HTTP route, and the service of the compose files that gets it. */
export interface AddedRoute {
  host: string;
  /** Default: the only service that comes into question. */
  service?: string;
  port?: number;
  path?: string;
  strip_prefix?: boolean;
}

/** A route from a record may have any other key. */
const routeFields = ['host', 'service', 'port', 'path', 'strip_prefix'];

/** Checks whether a text is a host name in lower case, without a wildcard. */
export function isHostName(text: string): boolean {
  return text.length <= 253 && text.split('.').every((label) => /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/.test(label));
}

/** Parses `HOST[=SERVICE[:PORT]]`. Throws `invalid_argument` for any other text. */
export function parseHostFlag(text: string): AddedRoute {
  const [, host = '', service, port] = /^([^=]+)(?:=([\w.-]+)(?::([1-9]\d{0,4}))?)?$/.exec(text) ?? [];
  if (!isHostName(host.toLowerCase()) || Number(port) > 65_535)
    throw new PhotonError('invalid_argument', `--host ${text} is invalid`, {
      expected: 'HOST[=SERVICE[:PORT]], such as shop.example.org or shop.example.org=web:8080',
    });
  return {
    host: host.toLowerCase(),
    ...(service !== undefined && { service }),
    ...(port !== undefined && { port: Number(port) }),
  };
}

/** Returns the bundle with one more compose file, which has these routes. */
export function withRoutes(bundle: ComposeBundle, routes: readonly AddedRoute[]): ComposeBundle {
  if (routes.length === 0) return bundle;
  // `$$` keeps Compose from reading a dollar sign as a variable.
  const lines = routes.map((route) => `  - ${JSON.stringify(route, routeFields).split('$').join('$$')}\n`);
  const file = { kind: 'file', text: `${routesKey}:\n${lines.join('')}` } as const;
  return {
    ...bundle,
    names: [...bundle.names.filter((name) => name !== routesFile), routesFile],
    files: { ...bundle.files, [normalizePath(`${bundle.directory}/${routesFile}`)]: file },
  };
}
