// The logo of an app of a catalog, whose author is a stranger.
// Guarantees: a logo is only drawn on a canvas. So it runs no script, loads nothing, does not move, and can't be opened
// as a page.
import { useQuery } from '@tanstack/react-query';
import { call } from '#dashboard/api/client.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { maxLogos } from '#model/stacks/catalogs.ts';

export type App = ResultOf<'searchApps'>[number];

/** Of the canvas, in pixels: enough for a sharp image on a phone. */
const size = 96;
/** A small file can declare a size for which the browser would need gigabytes. */
const maxPixels = 4096 * 4096;

/** The request of each catalog that has not been sent yet. */
const batches = new Map<string, { paths: string[]; logos: Promise<ResultOf<'readLogos'>> }>();

/** Reads a logo, in one request with the others that the page shows at the same time. */
async function readLogo(catalog: string, path: string): Promise<string | undefined> {
  let batch = batches.get(catalog);
  if (!batch || batch.paths.length === maxLogos) {
    const paths: string[] = [];
    const logos = new Promise((resolve) => setTimeout(resolve)).then(() => {
      batches.delete(catalog);
      return call('readLogos', { catalog, paths });
    });
    batch = { paths, logos };
    batches.set(catalog, batch);
  }
  batch.paths.push(path);
  return (await batch.logos)[path];
}

/** Returns the pixels of an image, fitted into a square; null if it is invalid or too large. */
async function pixelsOf(url: string): Promise<ImageData | null> {
  const image = new Image();
  // Unlike `decode`, this reads only the size of a bitmap.
  await new Promise((resolve) => Object.assign(image, { onload: resolve, onerror: resolve, src: url }));
  const { naturalHeight: height, naturalWidth: width } = image;
  const context = new OffscreenCanvas(size, size).getContext('2d');
  if (!context || width * height === 0 || width * height > maxPixels) return null;

  const scale = size / Math.max(width, height);
  context.imageSmoothingQuality = 'high';
  try {
    // Otherwise `drawImage` would decode a bitmap on the thread of the page.
    await image.decode();
    context.drawImage(image, (size - width * scale) / 2, (size - height * scale) / 2, width * scale, height * scale);
    return context.getImageData(0, 0, size, size);
  } catch {
    // The file is damaged.
    return null;
  }
}

/** Checks whether nearly all visible pixels are so light that the image needs a dark background. */
function isLight({ data }: ImageData): boolean {
  let visible = 0;
  let light = 0;
  for (let at = 0; at < data.length; at += 4) {
    const [red = 0, green = 0, blue = 0, alpha = 0] = data.subarray(at, at + 4);
    if (alpha < 128) continue;
    visible++;
    if (0.3 * red + 0.6 * green + 0.1 * blue > 215) light++;
  }
  // An image that fills most of its square has a background of its own.
  return light > 0.6 * visible && visible < 0.7 * size * size;
}

/** Shows the logo of an app, or else its first letter. `commit`: of its catalog. */
export function AppLogo({ app: { catalog, logo, title }, commit }: { app: App; commit: string | undefined }) {
  const { data: pixels } = useQuery({
    queryKey: ['logo', catalog, commit, logo],
    async queryFn() {
      const url = logo && (await readLogo(catalog, logo));
      return url ? pixelsOf(url) : null;
    },
    meta: { watch: [] },
    staleTime: 'static',
    refetchInterval: false,
    structuralSharing: false,
  });
  if (!pixels) return <span className="app-logo" aria-hidden data-letter={Array.from(title)[0]} />;
  return (
    <canvas
      className={isLight(pixels) ? 'app-logo light' : 'app-logo'}
      aria-hidden
      width={size}
      height={size}
      ref={(canvas) => canvas?.getContext('2d')?.putImageData(pixels, 0, 0)}
    />
  );
}
