// Decides whether the compose file beside an app deploys it, or is only for its developers. Pure.
// Guarantees: a compose file is passed over only if the other files are an app that needs none.
import { parseMount } from '#compose/file/normalize.ts';
import { parseCompose } from '#compose/file/parse.ts';
import { fieldsOf, itemsOf, type Part, plainOf, textOf } from '#compose/file/part.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { composeFileNames } from '#model/stacks/app-files.ts';
import { kindOfImage } from '#plan/volumes/database-detection.ts';
import { type AppFiles, textsOf } from './pack.ts';
import { detectApp } from './detect.ts';

const sourceDirectory = /^(\.|\$PWD|\$\{PWD\})(\/(src|app)?\/?)?$/;
const developmentWord = /\b(dev|development|runserver|nodemon|vite|flask run)\b(?!\/)|--(reload|watch)\b/;

/** Checks whether a service runs the mounted sources with a server for development. */
function isDevelopmentServer(service: Part): boolean {
  const keys = fieldsOf(service);
  const sourceOf = (mount: Part): string =>
    textOf(fieldsOf(mount).get('source')) || (parseMount(textOf(mount)).source ?? '');
  const hasSources = itemsOf(keys.get('volumes')).some((mount) => sourceDirectory.test(sourceOf(mount)));

  const build = fieldsOf(keys.get('build'));
  const settings = [keys.get('command'), keys.get('entrypoint'), build.get('target'), build.get('dockerfile')];
  const words = settings.flatMap((part) => (part ? plainOf(part) : [])).join(' ');
  return hasSources && developmentWord.test(words);
}

function isDatabase(service: Part): boolean {
  return kindOfImage({ image: textOf(fieldsOf(service).get('image')) }) !== undefined;
}

function servicesIn(text: string): Part[] {
  const [document] = parseCompose(
    text,
    { file: '', directory: '/' },
    (value) => value,
    () => undefined,
  );
  return [...fieldsOf(fieldsOf(document).get('services')).values()];
}

/**
 * Returns the name of the compose file that deploys a directory; undefined if it has none, or one for development.
 * `isGenerated`: the app runs without a compose file so far, so only one that builds something may replace it.
 */
export function deployedComposeFile(files: AppFiles, { isGenerated }: { isGenerated: boolean }): string | undefined {
  const texts = textsOf(files);
  const name = composeFileNames.find((candidate) => candidate in texts);
  if (name === undefined) return undefined;

  const app = unlessThrown(() => detectApp(texts, []));
  const services = servicesIn(texts[name] ?? '');
  if (!app || services.length === 0) return name;

  const builds = services.some((service) => fieldsOf(service).has('build'));
  const lacksApp = !builds && (isGenerated || (!app.isStatic && services.every(isDatabase)));
  return lacksApp || services.some(isDevelopmentServer) ? undefined : name;
}
