// Decides which files of a catalog may be shown as logos. Pure.
// Guarantees: the type follows from the content, never from the name. No image is decoded.
import { plainSvgOf } from './svg-logos.ts';

/** Of one file. */
export const maxLogoBytes = 256 * 1024;

/** Recognizes a bitmap of each type, from a text with one character for each byte. */
const signatures: Readonly<Record<string, (text: string) => boolean>> = {
  'image/png': (text) => text.startsWith('\x89PNG\r\n\x1a\n'),
  'image/jpeg': (text) => text.startsWith('\xff\xd8\xff'),
  'image/webp': (text) => text.startsWith('RIFF') && text.startsWith('WEBP', 8),
  'image/x-icon': (text) => text.startsWith('\0\0\x01\0'),
};

const dataUrlOf = (type: string, content: Buffer): string => `data:${type};base64,${content.toString('base64')}`;

/** Returns a file as a data URL; undefined if it is too large, or no image of an allowed type. */
export function logoUrlOf(content: Buffer): string | undefined {
  if (content.length > maxLogoBytes) return undefined;
  const text = content.toString('latin1');
  const [type] = Object.entries(signatures).find(([, matches]) => matches(text)) ?? [];
  if (type) return dataUrlOf(type, content);

  const svg = plainSvgOf(text);
  return svg && dataUrlOf('image/svg+xml', Buffer.from(svg, 'latin1'));
}

/** Checks whether a value is a result of `logoUrlOf`. */
export function isLogoUrl(value: unknown): value is string {
  if (typeof value !== 'string') return false;
  return logoUrlOf(Buffer.from(value.slice(value.indexOf(',') + 1), 'base64')) === value;
}
