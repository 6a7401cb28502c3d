// Converts the key `build` to the name of the image, and to the arguments of `docker build`.
import { isWithin } from '#model/core/path.ts';
import { repositoryRoot } from '#model/stacks/git.ts';
import { fieldsOf, isOn, itemsOf, type Part, textOf } from './file/part.ts';
import { bytesOf, type Project, type Rule, type Scope } from './scope.ts';

/** One call of `docker build`. */
export interface ImageBuild {
  /** The name that it gives the image. */
  image: string;
  args: string[];
  /** For its standard input. */
  dockerfile?: string;
}

/** Returns the image name of a service that is built. A service without `image` gets a name that no registry has. */
export function imageOf(service: string, { project }: { project: Pick<Project, 'model' | 'name'> }): string {
  const keys = fieldsOf(fieldsOf(fieldsOf(project.model).get('services')).get(service));
  return textOf(keys.get('image')) || `localhost/${project.name}-${service.toLowerCase()}:latest`;
}

/** Converts Compose's `build` into the name of its image, with a note if nothing will build it. */
export const build: Rule = (part, scope) => {
  const image = imageOf(scope.service, scope);
  // A builder builds the images of a commit.
  if (!scope.project.built.has(image) && !isWithin(part.source.directory, repositoryRoot))
    scope.report(
      'note',
      part,
      'build',
      `to build the image ${image} and send it to the machines, add --build to stack deploy`,
    );
  return { run: { image } };
};

const isRemote = (context: string): boolean => /^([a-z][\w+-]*:\/\/|git@|github\.com\/)/.test(context);

function pathOf(part: Part, { project }: Scope, path = textOf(part)): string {
  return isRemote(path) ? path : project.files.resolve(part.source.directory, path);
}

const servicePrefix = 'service:';

type Flags = (part: Part, scope: Scope) => string[];

const each =
  (flag: string): Flags =>
  (part) =>
    itemsOf(part).map((item) => `${flag}=${textOf(item)}`);

const when =
  (flag: string): Flags =>
  (part) =>
    isOn(part) ? [flag] : [];

/** Returns a rule that renders `FLAG=NAME=VALUE` for each field whose value is not undefined. */
const named =
  (flag: string, valueOf: (part: Part, scope: Scope, name: string) => string | undefined): Flags =>
  (part, scope) =>
    [...fieldsOf(part)].flatMap(([name, argument]) => {
      const value = valueOf(argument, scope, name);
      return value === undefined ? [] : [`${flag}=${name}=${value}`];
    });

/** Returns a `--secret` flag for each build secret, with the file or environment variable of its top-level entry. */
const secrets: Flags = (part, scope) =>
  itemsOf(part).map((item) => {
    const source = textOf(fieldsOf(item).get('source') ?? item);
    const keys = fieldsOf(fieldsOf(fieldsOf(scope.project.model).get('secrets')).get(source));
    const file = keys.get('file');
    const from = file ? `src=${pathOf(file, scope)}` : `env=${textOf(keys.get('environment'))}`;
    return `--secret=id=${textOf(fieldsOf(item).get('target')) || source},${from}`;
  });

/** Keys that are missing here change nothing in the image that a node gets. */
const flags: Readonly<Record<string, Flags>> = {
  args: named('--build-arg', (part, { project }, name) =>
    part.value === null ? project.variables.get(name) : textOf(part),
  ),
  labels: named('--label', textOf),
  target: each('--target'),
  tags: each('--tag'),
  network: each('--network'),
  cache_from: each('--cache-from'),
  cache_to: each('--cache-to'),
  no_cache_filter: each('--no-cache-filter'),
  entitlements: each('--allow'),
  privileged: when('--allow=security.insecure'),
  no_cache: when('--no-cache'),
  pull: when('--pull'),
  shm_size: (part, scope) => [`--shm-size=${bytesOf(part, 'build.shm_size', scope)}`],
  extra_hosts: (part) =>
    [...fieldsOf(part)].flatMap(([name, addresses]) =>
      itemsOf(addresses).map((item) => `--add-host=${name}:${textOf(item)}`),
    ),
  ulimits: named('--ulimit', (part) =>
    ['soft', 'hard'].map((key) => textOf(fieldsOf(part).get(key) ?? part)).join(':'),
  ),
  ssh: (part, scope) => [...fieldsOf(part)].map(([id, key]) => `--ssh=${id}${textOf(key) && `=${pathOf(key, scope)}`}`),
  additional_contexts: named('--build-context', (part, scope) => {
    const text = textOf(part);
    return text.startsWith(servicePrefix)
      ? `docker-image://${imageOf(text.slice(servicePrefix.length), scope)}`
      : pathOf(part, scope);
  }),
  secrets,
};

/** Converts the key `build` to the arguments of `docker build`. */
function buildOf(part: Part, scope: Scope): ImageBuild {
  const keys = fieldsOf(part);
  const image = imageOf(scope.service, scope);
  const contextPart = keys.get('context');
  const context = pathOf(contextPart ?? part, scope, textOf(contextPart) || '.');
  const dockerfileName = textOf(keys.get('dockerfile'));
  const dockerfile = textOf(keys.get('dockerfile_inline'));
  // With `-`, Docker reads the inline Dockerfile from its standard input.
  const file = dockerfile
    ? '-'
    : dockerfileName && (isRemote(context) ? dockerfileName : scope.project.files.resolve(context, dockerfileName));
  // A revision runs one image.
  const platform = textOf(scope.keys.get('platform') ?? itemsOf(keys.get('platforms'))[0]);
  const otherFlags = Object.entries(flags).flatMap(([key, flagsOf]) => {
    const value = keys.get(key);
    return value && value.value !== null && value.value !== '' ? flagsOf(value, scope) : [];
  });
  const args = [
    `--tag=${image}`,
    ...(file ? [`--file=${file}`] : []),
    ...(platform ? [`--platform=${platform}`] : []),
    ...otherFlags,
    context,
  ];
  return { image, args, ...(dockerfile && { dockerfile }) };
}

/** Returns the builds of these services, each after those of the services that it depends on or uses as a context. */
export function buildsOf(scopes: readonly Scope[]): ImageBuild[] {
  const seen = new Set<Scope>();
  const visit = (scope: Scope): ImageBuild[] => {
    if (seen.has(scope)) return [];
    seen.add(scope);
    const part = scope.keys.get('build');
    const contexts = [...fieldsOf(fieldsOf(part).get('additional_contexts')).values()].map(textOf);
    const isEarlier = ({ service }: Scope): boolean =>
      contexts.includes(`${servicePrefix}${service}`) || fieldsOf(scope.keys.get('depends_on')).has(service);
    return [...scopes.filter(isEarlier).flatMap(visit), ...(part ? [buildOf(part, scope)] : [])];
  };
  return scopes.flatMap(visit);
}
