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
  /** It is built from the user's own sources, and its ports are not just those of a base image. */
  isOwnProgram?: boolean;
  /** A compose file beside it leaves it out, so the user may have meant to deploy only that file. */
  mayBeUnintended?: boolean;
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
/** Web apps expose these too. */
const sidePorts = new Set([22, 443]);

function portOf({ ports }: GeneratedApp): number {
  const sorted = ports.toSorted((a, b) => a - b);
  const webPort = webPorts.find((port) => ports.includes(port));
  return webPort ?? sorted.find((port) => !sidePorts.has(port)) ?? sorted[0] ?? defaultPort;
}

/**
 * Checks whether an app is evidently meant for visitors: it is the user's own program, or exposes the port of browsers.
 * Any other may be a data store, because those use 3000, 8000 and 8080 too.
 */
export function isWebApp({ dockerfile, isOwnProgram = false, mayBeUnintended, ports }: GeneratedApp): boolean {
  if (mayBeUnintended) return false;
  return dockerfile !== undefined || isOwnProgram || ports.includes(80);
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
  // The base image may be a database, which the user's files only configure.
  if (own.length === 0 && !webPorts.includes(portOf(app))) app.isOwnProgram = false;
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

/** Returns the instruction that writes a file. No line may have a single quote. */
export function writeInstruction(path: string, lines: readonly string[]): string[] {
  return ["RUN printf '%s\\n' \\", ...lines.map((line) => `  '${line}' \\`), `  >${path}`];
}

/** Returns the commands of a Procfile, by the name of their process. */
export function processesOf(texts: Texts): Map<string, string> {
  const lines = [...(texts['Procfile'] ?? '').matchAll(/^([\w-]+):(.+)$/gm)];
  return new Map(lines.flatMap(([, name = '', command = '']) => (command.trim() ? [[name, command.trim()]] : [])));
}

/** Puts the process `release` of a Procfile before the command of a server, which starts only if that succeeds. */
export function afterRelease(texts: Texts, command: string): string {
  const release = processesOf(texts).get('release');
  return release === undefined ? command : `(${release}) || exit; ${command}`;
}
