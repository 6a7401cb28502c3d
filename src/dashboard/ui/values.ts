// Values that several forms send.

/** Returns the host name in a typed text, which is often a pasted URL. */
export const hostOf = (text: string): string =>
  text
    .trim()
    .toLowerCase()
    .replaceAll(/^https?:\/\/|\/$/g, '');

/** Returns the `seed` of an app. With the same one, its dry run and its deployment have the same passwords. */
export const newSeed = (): string =>
  [...crypto.getRandomValues(new Uint8Array(32))].map((byte) => byte.toString(16).padStart(2, '0')).join('');

/** Lets the browser save a file. */
export function saveFile(name: string, content: Blob): void {
  const href = URL.createObjectURL(content);
  Object.assign(document.createElement('a'), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
