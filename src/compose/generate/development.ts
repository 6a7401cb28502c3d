// Decides whether the compose file beside an app deploys it, or is only for its developers. Pure.
// Guarantees: a compose file is passed over only if the other files are an app that needs none.
import { usualFiles } from '#compose/bundle.ts';
import { parseMount } from '#compose/file/normalize.ts';
import { parseCompose } from '#compose/file/parse.ts';
import { fieldsOf, itemsOf, type Part, plainOf, textOf } from '#compose/file/part.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import { kindOfImage } from '#plan/volumes/database-detection.ts';
import type { Texts } from './app.ts';
import { type AppFiles, detectApp, textsOf } from './detect.ts';

const sourceDirectory = /^(\.|\$PWD|\$\{PWD\})(\/(src|app)?\/?)?$/;
const developmentWord = /(?<![\w-])(dev|development|runserver|nodemon|vite|flask run)\b(?!\/)|--(reload|watch)\b/;
/** These have such a word in production too. A variable may replace its default. */
const productionPhrase = /--(omit|without|include)[= ]dev|vite (build|preview)|\$\{\w+:?-[\w:.-]*\}/g;

/** Checks whether a service starts by default, and runs the mounted sources with a server for development. */
function isDevelopmentServer(service: Part): boolean {
  const keys = fieldsOf(service);
  if (keys.has('profiles')) return false;

  const sourceOf = (mount: Part): string =>
    textOf(fieldsOf(mount).get('source')) || (parseMount(textOf(mount)).source ?? '');
  const hasSources = itemsOf(keys.get('volumes')).some((mount) => sourceDirectory.test(sourceOf(mount)));

  const build = fieldsOf(keys.get('build'));
  const settings = [keys.get('command'), keys.get('entrypoint'), build.get('target'), build.get('dockerfile')];
  const words = settings.flatMap((part) => (part ? plainOf(part) : [])).join(' ');
  return hasSources && developmentWord.test(words.replaceAll(productionPhrase, ''));
}

function isDatabase(service: Part): boolean {
  return kindOfImage({ image: textOf(fieldsOf(service).get('image')) }) !== undefined;
}

function servicesOf(document: Part | undefined): Part[] {
  return [...fieldsOf(fieldsOf(document).get('services')).values()];
}

function documentsIn(text: string): Part[] {
  return parseCompose(
    text,
    { file: '', directory: '/' },
    (value) => value,
    () => undefined,
  );
}

/**
 * Returns the name of the compose file that deploys a directory; undefined if it has none, or one for development.
 * `isGenerated`: the app runs without a compose file so far, so only one that builds something may replace it.
 */
export function deployedComposeFile(files: AppFiles, { isGenerated }: { isGenerated: boolean }): string | undefined {
  const texts = textsOf(files);
  const [name, override] = usualFiles((candidate) => candidate in texts) ?? [];
  if (name === undefined) return undefined;

  const app = unlessThrown(() => detectApp(texts, []));
  const [document, ...furtherDocuments] = documentsIn(texts[name] ?? '');
  const services = servicesOf(document);
  if (!app || services.length === 0) return name;

  // Another part may add the app, or change its command.
  const hasOtherParts = override !== undefined || furtherDocuments.length > 0 || fieldsOf(document).has('include');
  if (hasOtherParts && !isGenerated) return name;

  const builds = services.some((service) => fieldsOf(service).has('build'));
  const lacksApp = !builds && (isGenerated || (!app.isStatic && services.every(isDatabase)));
  return lacksApp || services.some(isDevelopmentServer) ? undefined : name;
}

/** Checks whether a generated app has a compose file beside it that does not run this app for development. */
export function isOmittedByComposeFile(texts: Texts): boolean {
  const [name] = usualFiles((candidate) => candidate in texts) ?? [];
  if (name === undefined) return false;

  const [document] = documentsIn(texts[name] ?? '');
  return !servicesOf(document).some(isDevelopmentServer);
}
