// A compose file of a few kilobytes whose variables grow to hundreds of megabytes.
import type { ComposeBundle } from '#compose/bundle.ts';

const doubled = Array.from({ length: 18 }, (_, at) => `V${at + 1}=$V${at}$V${at}`);
const used = Array.from({ length: 400 }, (_, at) => `W${at}=a$V18`);

export const doublingBundle: ComposeBundle = {
  names: ['a.yaml'],
  directory: '/',
  env_files: [],
  profiles: [],
  variables: {},
  files: {
    '/a.yaml': { kind: 'file', text: 'services: {a: {image: a, env_file: b.env}}' },
    '/b.env': { kind: 'file', text: ['V0=€€€', ...doubled, ...used].join('\n') },
  },
};
