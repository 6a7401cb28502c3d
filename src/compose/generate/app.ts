// An app without a compose file, and the compose file that is written for it. Pure.
// Guarantees: that file has one service, and needs no grant, whatever the app's files contain.
import { stringify } from 'yaml';
import type { ComposeBundle } from '#compose/bundle.ts';

/** The texts of the `decidingFiles` that exist, by relative path. A large or binary file has an empty text. */
export type Texts = Readonly<Record<string, string>>;

export interface GeneratedApp {
  /** What was found, such as `a Django project`. */
  description: string;
  /** Absent if it is built. */
  image?: string;
  /** The generated one. Absent if the app has its own, or is an image. */
  dockerfile?: string;
  /** The names of the variables that its build gets. */
  buildArguments?: string[];
  /** The TCP ports that it exposes. */
  ports: number[];
  /** A web server of ours serves its files, so it gets no variables. */
  isStatic?: boolean;
  /** What the user should know. */
  warnings?: string[];
}

export const composeFileName = 'compose.yaml';
export const generatedService = 'app';
/** Most servers in Node.js listen here if they ignore `PORT`. */
export const defaultPort = 3000;

/** If an image exposes several ports, the first of these is that of its web pages. */
const webPorts = [80, 8080, 3000, 8000, 5000];
/** Those of SSH, mail, DNS, TLS, databases and brokers. Some speak HTTP, but none is meant for visitors. */
const otherPorts = new Set([
  22, 25, 53, 389, 443, 1025, 1433, 1521, 1883, 2181, 2375, 2379, 3050, 3306, 4222, 4444, 5432, 5672, 5984, 6333, 6379,
  7687, 7700, 8086, 8108, 8123, 8428, 8500, 8529, 8812, 8983, 9042, 9092, 9200, 9306, 11_210, 11_211, 11_434, 19_530,
  26_257, 27_017, 28_015,
]);
/** These images keep data too, but have a port that web apps also use. */
const dataImages = new Set([
  'alertmanager',
  'chroma',
  'dgraph',
  'dynamodb-local',
  'libsql-server',
  'loki',
  'minio',
  'prometheus',
  'registry',
  'surrealdb',
  'vault',
  'weaviate',
]);
/** Web apps expose these too. */
const sidePorts = new Set([22, 443]);

function portOf({ ports }: GeneratedApp): number {
  const sorted = ports.toSorted((a, b) => a - b);
  const webPort = webPorts.find((port) => ports.includes(port));
  return webPort ?? sorted.find((port) => !sidePorts.has(port)) ?? sorted[0] ?? defaultPort;
}

/** Checks whether an app serves web pages. An image that exposes no port does not count, and nor does a database. */
export function isWebApp(app: GeneratedApp): boolean {
  if (app.ports.length === 0) return app.image === undefined;
  if (dataImages.has(shortNameOf(app.image ?? ''))) return false;
  return !otherPorts.has(portOf(app)) && app.ports.every((port) => !otherPorts.has(port) || sidePorts.has(port));
}

/**
 * Returns the app and its bundle with the ports that the built image exposes. Those that its Dockerfile names have
 * precedence over those of the base image.
 */
export function withImagePorts(
  unbuilt: GeneratedApp,
  bundle: ComposeBundle,
  imagePorts: readonly number[],
): { app: GeneratedApp; bundle: ComposeBundle } {
  const own = unbuilt.ports.filter((port) => imagePorts.includes(port));
  const app = { ...unbuilt, ports: own.length > 0 ? own : [...imagePorts] };
  const file = { kind: 'file', text: composeTextOf(app) } as const;
  return { app, bundle: { ...bundle, files: { ...bundle.files, [`${bundle.directory}/${composeFileName}`]: file } } };
}

/** `$$` keeps Compose from reading a dollar sign as a variable. */
const literal = (text: string): string => text.split('$').join('$$');

/** Returns the text of the compose file of an app. */
export function composeTextOf(app: GeneratedApp): string {
  const { buildArguments = [], description, dockerfile, image, isStatic } = app;
  const build = {
    context: '.',
    args: buildArguments.length > 0 ? buildArguments : undefined,
    dockerfile_inline: dockerfile && literal(dockerfile),
  };
  const source = image === undefined ? { build } : { image: literal(image) };

  const port = `\${PORT:-${portOf(app)}}`;
  const server = {
    // Without a handler, a first process ignores SIGTERM.
    init: dockerfile === undefined ? undefined : true,
    env_file: [{ path: '.env', required: false }],
    environment: { PORT: port },
    expose: [port],
  };
  const service = { restart: 'unless-stopped', ...(isStatic ? { expose: [defaultPort] } : server), ...source };

  const comment = `# Generated for ${description}. To change it, save it as compose.yaml beside the app's files.`;
  return `${comment}\n${stringify({ services: { [generatedService]: service } }, { lineWidth: 0 })}`;
}

/** Returns the warning for an app that keeps a database in its own files. `library`: what it uses for that. */
export function lostDataWarning(library: string): string {
  return `The app uses ${library}, and the files that it writes are lost at each deployment. Use a database server, or add a compose file with a volume`;
}

/** Joins the lines of a Dockerfile. */
export function dockerfileOf(...lines: readonly (string | readonly string[])[]): string {
  return `${lines.flat().join('\n')}\n`;
}

/** Returns the instruction that starts a shell command. */
export function startInstruction(command: string): string {
  return `CMD ["sh", "-c", ${JSON.stringify(command)}]`;
}

/** Returns the command of the process `web` in a Procfile; undefined if there is none. */
export function procfileCommand(texts: Texts): string | undefined {
  return /^web:(.+)$/m.exec(texts['Procfile'] ?? '')?.[1]?.trim() || undefined;
}

/** Returns the last part of an image's repository, without the tag or the digest. */
function shortNameOf(image: string): string {
  const [name = ''] = image.slice(image.lastIndexOf('/') + 1).split(/[:@]/);
  return name;
}
