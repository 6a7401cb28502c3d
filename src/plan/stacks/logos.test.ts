import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isLogoUrl, logoUrlOf, maxLogoBytes } from './logos.ts';

test('a builder can pass off no other URL, type or size as a logo', () => {
  const largest = logoUrlOf(Buffer.alloc(maxLogoBytes, 'ffd8ff', 'hex'));
  assert.ok(isLogoUrl(largest));
  const others = [`${largest}AAAA`, 'https://example.org/a.png', 'data:text/html;base64,AAAA', 'data:image/png,<a>', 1];
  assert.deepEqual(others.filter(isLogoUrl), []);
});

const svg = (content: string): string => `<svg xmlns="http://www.w3.org/2000/svg">${content}</svg>`;
const urlOf = (text: string): string => `data:image/svg+xml;base64,${btoa(text)}`;

test("an editor's SVG file is a logo, without the parts that are not drawn", () => {
  const drawn =
    '<sodipodi:namedview/><clipPath id="a"><rect/></clipPath><g clip-path="url(#a)" transform="scale(2)"><path/></g>';
  const file = `<?xml version="1.0"?><!-- (editor) -->${svg(`<title>A (b)</title>${drawn}`)}`;
  assert.equal(logoUrlOf(Buffer.from(file)), urlOf(svg(drawn)));
});

test('an SVG file that may be slow to draw is no logo, even if a builder offers it', () => {
  const slow = [
    '<image href="data:image/png;base64,AAAA"/>',
    '<s:image xmlns:s="http://www.w3.org/2000/svg"/>',
    '<filter><feTurbulence numOctaves="999"/></filter>',
    '<pattern/>',
    '<path stroke-dasharray="0.001"/>',
    '<style>g{mask:url(data:image/png;base64,AAAA)}</style>',
    '<style>g{fil<!-- -->ter:hue-rotate(1deg)}</style>',
    '<style>g{fil<!<!-- -->-- -->ter:hue-rotate(1deg)}</style>',
    String.raw`<style>g{\66ilter:hue-rotate(1deg)}</style>`,
    '<style>g{&#102;ilter:hue-rotate(1deg)}</style>',
    '<style>g:has(g g g){fill:red}</style>',
    '<mask><path/><path/><path/></mask>'.repeat(8),
    `<path d="${'L1 1'.repeat(10_000)}"/>${'<use/>'.repeat(8)}`,
    '<g/>'.repeat(1000),
  ].map(svg);
  assert.deepEqual(
    slow.filter((text) => logoUrlOf(Buffer.from(text)) ?? isLogoUrl(urlOf(text))),
    [],
  );
});

test('the controller accepts each logo that a builder offers, as it refuses the whole answer otherwise', () => {
  const files = ['<title><![CDATA[Shop]]></title>', '<g inkscape:version="0.46"/>'.repeat(2)].map(svg);
  for (const url of files.flatMap((text) => logoUrlOf(Buffer.from(text)) ?? [])) assert.ok(isLogoUrl(url));
});
