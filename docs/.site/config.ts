// The configuration of VitePress. It imports nothing of VitePress, so `make check` works without that package.
import { join } from 'node:path';
import { slug } from 'github-slugger';
import { parts, sidebars } from './navigation.ts';
import { root } from './pages.ts';

interface Renderer {
  renderer: { rules: Record<string, (...args: unknown[]) => string> };
}

/** Vue would evaluate `{{ … }}`, which pages quote from templates. */
function escapeBraces({ renderer: { rules } }: Renderer): void {
  for (const name of ['text', 'code_inline']) {
    const render = rules[name];
    if (render) rules[name] = (...args) => render(...args).replaceAll('{{', '&#123;&#123;');
  }
}

// VitePress sends the source of these functions to the browser, so they can use nothing outside themselves.
const miniSearch = {
  options: {
    /** Keeps a name such as `keep_h` whole, and lets "backup" find "back up". */
    tokenize: (text: string): string[] =>
      text
        .replaceAll(
          /\b(back up|roll back|log in|health check|let's encrypt)/gi,
          (words) => `${words} ${words.replaceAll(/\W/g, '')}`,
        )
        .match(/\w+/g) ?? [],
    /** Ignores the filler words of a question, and the ending of a plural. */
    processTerm: (term: string): string | null =>
      /^(an?|the|to|of|for|with|my|i|how|do|can|is)$/i.test(term)
        ? null
        : term.toLowerCase().replace(/(?<=\w\w[^s_])s$/, ''),
  },
  searchOptions: {
    // A section need not have every word: MiniSearch multiplies its score by the number of words that match.
    combineWith: 'OR',
    // One wrong letter would turn SSO into SSH.
    fuzzy: (term: string): number => (term.length > 5 ? 0.2 : 0),
    /**
     * Guides come before the reference, that before the pages for developers, and the top of a page before its
     * sections.
     */
    boostDocument: (id: string, _term: string, section?: { title?: string; titles?: string[] }): number => {
      if (section?.title === 'Next steps') return 0.1;
      const top = section?.titles?.length === 0 ? 2 : 1;
      if (/^\/(guides|getting-started|concepts)\//.test(id)) return top;
      return top * (/^\/(reference\/(?!api\/)|threat-model|limits|performance)/.test(id) ? 0.4 : 0.1);
    },
  },
};

// On a phone, the last cell of a row with three gets a line of its own.
const style = `
:root:root { --vp-code-color: var(--vp-c-text-1); }
.vp-doc td { vertical-align: top; }
@media (max-width: 640px) {
  .vp-doc table:has(th:nth-child(3):last-child) {
    & :is(thead, tbody) { display: block; }
    & tr { display: flex; flex-wrap: wrap; padding: 6px 0; }
    & :is(th, td) { border: 0; background: none; padding: 2px 8px; overflow-wrap: anywhere; }
    & :is(th, td):last-child { width: 100%; }
  }
}
`;

export default {
  title: 'PhotonCloud',
  description: 'Run compose files, containers and processes on your own Linux machines',
  outDir: join(root, 'dist/docs'),
  // The site works below any path of a web server.
  base: './',
  // Pages name addresses on the reader's own machine.
  ignoreDeadLinks: 'localhostLinks',
  head: [
    ['style', {}, style],
    ['link', { rel: 'icon', href: 'data:,' }],
  ],
  // The extensions of VitePress stay off, so that a page looks as it does in the repository.
  markdown: {
    anchor: { slugify: (text: string) => slug(text) },
    attrs: false,
    emoji: false,
    linkify: false,
    config: escapeBraces,
  },
  themeConfig: {
    nav: parts.filter((text) => text !== 'Development').map((text) => ({ text, link: `/#${slug(text)}` })),
    sidebar: sidebars,
    outline: [2, 3],
    search: { provider: 'local', options: { miniSearch, detailedView: true } },
  },
  // The search index is one file.
  vite: { build: { chunkSizeWarningLimit: 4000 } },
};
