// A QR code for a phone's camera.
import { encode } from 'uqr';

/** Shows a QR code, black on white in both themes: many scanners can't read the inverse. `width`: in pixels. */
export function QrCode({ label, text, width }: { label: string; text: string; width: number }) {
  const { data, size } = encode(text, { border: 4 });
  const squares = data.flatMap((row, y) => row.map((isDark, x) => (isDark ? `M${x} ${y}h1v1h-1z` : '')));
  return (
    <svg role="img" aria-label={label} viewBox={`0 0 ${size} ${size}`} width={width} height={width}>
      <rect width={size} height={size} fill="#fff" />
      <path d={squares.join('')} fill="#000" shapeRendering="crispEdges" />
    </svg>
  );
}
