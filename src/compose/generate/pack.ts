// Packs the bundle of an app without a compose file. Pure.
import type { ImageBuild } from '#compose/build.ts';
import { type ComposeBundle, packBundle } from '#compose/bundle.ts';
import type { FoundFile } from '#compose/file/load.ts';
import { composeFileNames } from '#model/stacks/app-files.ts';
import { withDefaults } from '#model/stacks/defaults.ts';
import { composeFileName, composeTextOf, type GeneratedApp, type Texts } from './app.ts';
import { type AppFiles, detectApp, textsOf } from './detect.ts';
import { isOmittedByComposeFile } from './development.ts';

export interface AppRequest {
  stack: string | undefined;
  /** The absolute path of the app's files. */
  directory: string;
  files: AppFiles;
  /** Those of the cluster. */
  variables: Readonly<Record<string, string>>;
  /** If the app is an image: what that declares. */
  image?: { image: string; ports: number[]; volumes: string[] } | undefined;
}

/** Servers listen at the address in these variables. A loopback address is only of use on the user's machine. */
const loopbackHost = /^((?:export )?HOST(?:NAME)? ?= ?["']?)(?:localhost|127\.0\.0\.1|::1)(?=["'\s]|$)/gm;

/** Returns the warnings for a compose file that is passed over, and for variables that make the app unreachable. */
function warnOfSettings(texts: Texts, variables: AppRequest['variables']): string[] {
  const unusedFiles = composeFileNames.filter((name) => name in texts).slice(0, 1);
  const hosts = Object.entries(variables).filter(([name, value]) => `${name}=${value}`.search(loopbackHost) === 0);
  return [
    ...unusedFiles.map(
      (name) => `${name} is not used, because it seems to be for development. To deploy it, add -f ${name}`,
    ),
    ...hosts.map(
      ([name]) =>
        `The variable ${name} has a loopback address. If the app listens there, it gets no request: set it to 0.0.0.0`,
    ),
  ];
}

/** Returns the app, its bundle and its builds. Throws as `detectApp`. */
export function packApp({ directory, files, image, stack, variables }: AppRequest): {
  app: GeneratedApp;
  bundle: ComposeBundle;
  builds: ImageBuild[];
} {
  const texts = textsOf(files);
  const allVariables = withDefaults(variables);
  const found: GeneratedApp = image
    ? { description: 'an image', image: image.image, ports: image.ports }
    : detectApp(texts, Object.keys(allVariables));
  const warnings = [...(found.warnings ?? []), ...warnOfSettings(texts, allVariables)];
  const app = { ...found, warnings, mayBeUnintended: isOmittedByComposeFile(texts) };

  const projectTexts = new Map([
    [`${directory}/${composeFileName}`, composeTextOf(app)],
    [`${directory}/.env`, texts['.env']?.replaceAll(loopbackHost, (_, start: string) => `${start}0.0.0.0`)],
  ]);
  const read = (path: string): FoundFile | undefined => {
    const text = projectTexts.get(path);
    return text === undefined ? undefined : { kind: 'file', text };
  };
  const request = { names: [composeFileName], directory, env_files: [], profiles: [] };
  const { builds, bundle } = packBundle(request, { home: '/root', variables: new Map(), read }, stack, variables);

  const imageVolumes = image ? { [image.image]: image.volumes } : {};
  return { app, builds, bundle: { ...bundle, image_volumes: imageVolumes, is_generated: true } };
}
