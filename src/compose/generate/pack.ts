// Packs the bundle of an app without a compose file. Pure.
import type { ImageBuild } from '#compose/build.ts';
import { type ComposeBundle, contentOf, packBundle } from '#compose/bundle.ts';
import type { FoundFile } from '#compose/file/load.ts';
import { withDefaults } from '#model/stacks/defaults.ts';
import { composeFileName, composeTextOf, type GeneratedApp, type Texts } from './app.ts';
import { detectApp } from './detect.ts';

export interface AppRequest {
  stack: string | undefined;
  /** The absolute path of the app's files. */
  directory: string;
  /** The `decidingFiles` that exist. A large one has no content. */
  files: Readonly<Record<string, { base64?: string }>>;
  /** Those of the cluster. */
  variables: Readonly<Record<string, string>>;
  /** If the app is an image: what that declares. */
  image?: { image: string; ports: number[]; volumes: string[] } | undefined;
}

/** Returns the app, its bundle and its builds. Throws as `detectApp`. */
export function packApp({ directory, files, image, stack, variables }: AppRequest): {
  app: GeneratedApp;
  bundle: ComposeBundle;
  builds: ImageBuild[];
} {
  const texts: Texts = Object.fromEntries(
    Object.entries(files).map(([name, { base64 = '' }]) => [name, contentOf(Buffer.from(base64, 'base64')).text ?? '']),
  );
  const app = image
    ? { description: 'an image', image: image.image, ports: image.ports }
    : detectApp(texts, Object.keys(withDefaults(variables)));

  const projectTexts = new Map([
    [`${directory}/${composeFileName}`, composeTextOf(app)],
    [`${directory}/.env`, texts['.env']],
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
