// Decides which files of a catalog may be shown as logos. Pure.
// Guarantees: the type follows from the content, never from the name. No image is decoded.

/** Of one file. */
export const maxLogoBytes = 256 * 1024;

/** Recognizes a file of each type, from a text with one character for each byte. */
const signatures: Readonly<Record<string, (text: string) => boolean>> = {
  'image/png': (text) => text.startsWith('\x89PNG\r\n\x1a\n'),
  'image/jpeg': (text) => text.startsWith('\xff\xd8\xff'),
  'image/webp': (text) => text.startsWith('RIFF') && text.startsWith('WEBP', 8),
  'image/x-icon': (text) => text.startsWith('\0\0\x01\0'),
  'image/svg+xml': isPlainSvg,
};

/** Each `use` can multiply the shapes of the others. */
const maxUses = 16;

/** Checks whether a text is an SVG image without entities and with few `use` elements. It may still be slow to draw. */
function isPlainSvg(text: string): boolean {
  const uses = text.match(/[<:]use\b/g)?.length ?? 0;
  return /<svg\s/.test(text) && !/<html|<!ENTITY|\0/i.test(text) && uses <= maxUses;
}

/** Returns a file as a data URL; undefined if it is too large, or no image of an allowed type. */
export function logoUrlOf(content: Buffer): string | undefined {
  if (content.length > maxLogoBytes) return undefined;
  const text = content.toString('latin1');
  const [type] = Object.entries(signatures).find(([, matches]) => matches(text)) ?? [];
  return type && `data:${type};base64,${content.toString('base64')}`;
}

/** Checks whether a value has the form of a result of `logoUrlOf`. It does not read the image. */
export function isLogoUrl(value: unknown): value is string {
  if (typeof value !== 'string') return false;
  const [, type = '', base64 = ''] = /^data:([\w/+-]{1,20});base64,([\w+/=]+)$/.exec(value) ?? [];
  return Object.hasOwn(signatures, type) && base64.length <= 4 * Math.ceil(maxLogoBytes / 3);
}
