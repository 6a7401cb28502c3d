// Decides whether an SVG file is simple enough for a logo: a browser draws it on the thread of its page. Pure.
// Guarantees: allows by list, and checks the text that it returns. A logo has no bitmap, filter, pattern or marker.

/** What a browser does not draw: comments, declarations, the marks of CDATA, and descriptions. */
const undrawn =
  /<!--[^<]*?-->|<(?:\?|!DOCTYPE)[^<>]*>|<!\[CDATA\[|\]\]>|<(?:title|desc)\b[^<>]*>[^<]*<\/(?:title|desc)>/g;

/** It has a parenthesis, which would count as a function. */
const inkscapeVersion = /inkscape:version="[^"]{0,100}"/;

const shapes = 'path rect circle ellipse line polygon polyline text tspan';
const structure = 'svg g defs style use clipPath mask linearGradient radialGradient stop';
const ofEditors = 'title desc metadata rdf:RDF cc:Work dc:format dc:type dc:title dc:source cc:creator';
const ofInkscape = 'sodipodi:namedview sodipodi:guide inkscape:grid inkscape:perspective';
const elements = new Set([shapes, structure, ofEditors, ofInkscape].flatMap((names) => names.split(' ')));

/** A function of CSS that is not listed may load an image, or be slow, as `blur` is. */
const otherFunction = /(?<!url|rgba?|hsla?|color|matrix|translate|scale|rotate|skew[XY]|@media ?)\(|url\((?!["']?#)/;
/** Slow properties, and the escapes that could hide one. */
const slowStyle = /filter|-shadow|dasharray(?!(?:: ?|=")none)|\\|&#/i;

const maxElements = 500;
/** Of the text, with each part as often as a browser may draw it. */
const maxDrawnBytes = 1024 * 1024;

const withoutUndrawn = (text: string): string => text.replaceAll(undrawn, '').replace(inkscapeVersion, '');

/** Returns an SVG image without its undrawn parts; undefined for another text, or an image that may be slow to draw. */
export function plainSvgOf(file: string): string | undefined {
  const text = withoutUndrawn(file);
  // The controller checks the result again, and must get the same.
  if (withoutUndrawn(text) !== text) return undefined;

  const names = [...text.matchAll(/<(?!\/)([^\s/<>]*)/g).take(maxElements + 1)].map(([, name = '']) => name);
  if (names[0] !== 'svg' || names.length > maxElements || !names.every((name) => elements.has(name))) return undefined;
  if (otherFunction.test(text) || slowStyle.test(text)) return undefined;

  // Each `use` can double the shapes. A clip path or a mask can be drawn again for each element.
  const count = (...counted: string[]): number => names.filter((name) => counted.includes(name)).length;
  const copies = 2 ** count('use') * names.length ** count('clipPath', 'mask');
  return text.length * copies <= maxDrawnBytes ? text : undefined;
}
